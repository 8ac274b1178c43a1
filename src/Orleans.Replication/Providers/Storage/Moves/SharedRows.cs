using System.IO.Hashing;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>Finds the states that would overwrite each other in Orleans' ADO.NET provider (<see cref="OldKeys.AdoNet"/>).</summary>
internal sealed class SharedRows
{
    /// <summary>Beyond this, and in other targets, a move finds such states because their copies do not last.</summary>
    private const int MaxRows = 2_000_000;

    /// <summary>Whether several states have a row, by the hash of its key.</summary>
    private readonly Dictionary<ulong, bool> _values = [];

    /// <remarks>The class is public, but in a package that this one does not reference.</remarks>
    public static bool AreCommonIn(IGrainStorage target) => target.GetType().Name == "AdoNetGrainStorage";

    public static async Task<SharedRows> FindAsync(MovedRows rows, IGrainStorage target, CancellationToken cancellationToken)
    {
        var shared = new SharedRows();
        foreach (var group in rows.Records.Route.All().Where(_ => AreCommonIn(target)))
        {
            await foreach (var page in group.ScanAsync(new(GrainStorageTable.TableName, [rows.AllRecords]), cancellationToken).ConfigureAwait(false))
            {
                foreach (var record in page.Records)
                    shared.Add(MovedRows.ReadKey(record.Key.Span), MovedRow.HashOf(new StateRecord(record.Value, record.Version)));
            }
        }

        return shared;
    }

    /// <summary>True if a state that is not cleared has the row of this one.</summary>
    public bool IsUsed(StateId state) => _values.Count > 0 && _values.ContainsKey(RowOf(state));

    /// <summary>True if several states have the row of this one. Equal values would differ after the next write.</summary>
    public bool IsContested(StateId state) => IsUsed(state) && _values[RowOf(state)];

    private static ulong RowOf(StateId state) => XxHash3.HashToUInt64(OldKeys.Of(OldKeys.AdoNet, state));

    private void Add(StateId state, ulong value)
    {
        if (value == 0 || state.Grain.Type == MovedRow.Type)
            return;
        var row = RowOf(state);
        if (_values.ContainsKey(row) is var isKnown && (isKnown || _values.Count < MaxRows))
            _values[row] = isKnown;
    }
}
