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

    private const ulong Several = 0;

    /// <summary>The hash of the value of each row, by the hash of its key.</summary>
    private readonly Dictionary<ulong, ulong> _values = [];

    public static async Task<SharedRows> FindAsync(MovedRows rows, IGrainStorage target, CancellationToken cancellationToken)
    {
        var shared = new SharedRows();
        foreach (var group in rows.Records.Route.All().Where(_ => target.GetType().Name == "AdoNetGrainStorage"))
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

    /// <summary>True if states with different values have the row of this one.</summary>
    public bool IsContested(StateId state) => IsUsed(state) && _values[RowOf(state)] == Several;

    private static ulong RowOf(StateId state) => XxHash3.HashToUInt64(OldKeys.Of(OldKeys.AdoNet, state));

    private void Add(StateId state, ulong value)
    {
        if (value == 0 || state.Grain.Type == MovedRow.Type)
            return;
        var row = RowOf(state);
        if (_values.TryGetValue(row, out var known))
            _values[row] = known == value ? value : Several;
        else if (_values.Count < MaxRows)
            _values[row] = value;
    }
}
