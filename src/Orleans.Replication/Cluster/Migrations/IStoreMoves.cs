using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication;

/// <summary>Reports on the moves of states and reminders from and to other stores. A service of every silo.</summary>
public interface IStoreMoves
{
    /// <summary>Returns all moves of the cluster, also those that this silo has no setting for.</summary>
    /// <exception cref="ReplicationUnavailableException">The group <c>default</c> has not answered.</exception>
    Task<IReadOnlyList<StoreMoveStatus>> GetStatusAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Requests a comparison now, and does not wait for it. The move is not <see cref="StoreMovePhase.Complete"/> until a
    /// comparison that began after this call has found all equal.
    /// </summary>
    /// <param name="name">A <see cref="StoreMoveStatus.Name"/>.</param>
    /// <param name="acceptConflicts">
    /// True decides all conflicts for this cluster, and accepts the <see cref="StoreMoveStatus.Unplaced"/> rows that are listed
    /// now. A move in keeps the old values too. A move out overwrites them in the target.
    /// </param>
    /// <exception cref="ArgumentException">No silo runs such a move.</exception>
    /// <exception cref="ReplicationException">The group <c>default</c> has not answered.</exception>
    Task CompareAsync(string name, bool acceptConflicts = false, CancellationToken cancellationToken = default);
}

/// <summary>The state of a move from or to another store.</summary>
public sealed class StoreMoveStatus
{
    internal StoreMoveStatus()
    {
    }

    /// <summary>The direction and the provider, for example <c>move-in/storage/Default</c> or <c>move-out/reminders</c>.</summary>
    public string Name { get; internal init; } = "";

    /// <summary>How far the move is.</summary>
    public StoreMovePhase Phase { get; internal init; }

    /// <summary>What happens now, and what the operator should do.</summary>
    public string Summary { get; internal init; } = "";

    /// <summary>The rows that the running pass has handled. Between two passes: all rows.</summary>
    public long Rows { get; internal init; }

    /// <summary>The rows that comparisons found new or changed, and copied. In a move in, these are writes to the old store.</summary>
    public long LateRows { get; internal init; }

    /// <summary>The rows that differ, and that only an operator can decide.</summary>
    public long Conflicts { get; internal init; }

    /// <summary>The rows that cannot be copied.</summary>
    public long Problems { get; internal init; }

    /// <summary>The rows that are stored here under their old key, and that no grain has read yet.</summary>
    public long WaitingRows { get; internal init; }

    /// <summary>Describes some of the late rows, conflicts and problems of the last pass, and all unplaced rows.</summary>
    public IReadOnlyList<string> Examples { get; internal init; } = [];

    /// <summary>The rows of a move in that no grain will read. The move is not complete until they are accepted.</summary>
    public IReadOnlyList<UnplacedRows> Unplaced { get; internal init; } = [];
}

/// <summary>Rows of an old store that no grain will read, all for the same reason.</summary>
public sealed class UnplacedRows
{
    internal UnplacedRows(ListedRows listed) => Listed = listed;

    /// <summary>The reason, with the grain class or the state name.</summary>
    public string Kind => Listed.Kind;

    /// <summary>The number of rows; 0 if the old store is empty, or if the move cannot count them.</summary>
    public long Rows => Listed.Rows;

    /// <summary>What to change so that grains read the rows.</summary>
    public string Remedy => Listed.Remedy;

    /// <summary>Names some of the rows.</summary>
    public IReadOnlyList<string> Examples => Listed.Examples;

    /// <summary>True if an operator has decided to go on without the rows.</summary>
    public bool IsAccepted => Listed.IsAccepted;

    internal ListedRows Listed { get; }

    /// <summary>Returns all properties in one line.</summary>
    public override string ToString() => $"{(IsAccepted ? "Accepted: " : "")}{Kind}{(Rows > 0 ? $": {Rows} rows" : "")}"
        + $"{(Examples.Count > 0 ? $", such as {string.Join(", ", Examples)}" : "")}. {Remedy}";
}

/// <summary>How far a move from or to another store is.</summary>
public enum StoreMovePhase
{
    /// <summary>The move cannot begin or continue, because of the silos or their settings.</summary>
    Waiting = 0,

    /// <summary>The first pass runs.</summary>
    Copying = 1,

    /// <summary>All rows were copied once. No comparison has found all equal since the last difference.</summary>
    Comparing = 2,

    /// <summary>The other store fails, or there are conflicts, problems, or unplaced rows to accept.</summary>
    NeedsAttention = 3,

    /// <summary>All is equal. After a move in, the old store can go. After a move out, the application can switch.</summary>
    Complete = 4,
}
