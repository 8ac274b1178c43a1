using System.IO.Hashing;
using System.Text;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// Finds the states that would overwrite each other in Orleans' providers for ADO.NET (<see cref="OldKeys.AdoNet"/>)
/// and for Azure Table Storage. The latter writes <c>_</c> for each of <c>/ \ # ?</c>, so <c>eu/7</c> has the row of
/// <c>eu_7</c>.
/// </summary>
internal sealed class SharedRows(IGrainStorage target)
{
    /// <summary>Beyond this, and in other targets, a move finds such states because their copies do not last.</summary>
    private const int MaxRows = 2_000_000;

    private const string AzureTable = "AzureTableGrainStorage";

    /// <summary>Whether several states have a row, by the hash of its key.</summary>
    private readonly Dictionary<ulong, bool> _values = [];

    /// <remarks>The classes are public, but in packages that this one does not reference.</remarks>
    public static bool AreCommonIn(IGrainStorage target) => target.GetType().Name is "AdoNetGrainStorage" or AzureTable;

    /// <summary>Names the row of a state, for a message.</summary>
    public static string Describe(IGrainStorage target, StateId state) => target.GetType().Name == AzureTable
        ? $"row '{InTable($"{state.Grain}")}|{InTable(state.Name)}' (Azure Table Storage writes _ for each of / \\ # ?)"
        : OldRow.Describe(OldKeys.Of(OldKeys.AdoNet, state));

    public static async Task<SharedRows> FindAsync(MigratedRows rows, IGrainStorage target, CancellationToken cancellationToken)
    {
        var shared = new SharedRows(target);
        foreach (var group in rows.Records.Route.All().Where(_ => AreCommonIn(target)))
        {
            await foreach (var page in group.ScanAsync(new(GrainStorageTable.TableName, [rows.AllRecords]), cancellationToken).ConfigureAwait(false))
            {
                foreach (var record in page.Records)
                    shared.Add(MigratedRows.ReadKey(record.Key.Span), MigratedRow.HashOf(new StateRecord(record.Value, record.Version)));
            }
        }

        return shared;
    }

    /// <summary>True if a state that is not cleared has the row of this one.</summary>
    public bool IsUsed(StateId state) => _values.Count > 0 && _values.ContainsKey(RowOf(state));

    /// <summary>True if several states have the row of this one. Equal values would differ after the next write.</summary>
    public bool IsContested(StateId state) => IsUsed(state) && _values[RowOf(state)];

    private static string InTable(string key) =>
        key.Replace('/', '_').Replace('\\', '_').Replace('#', '_').Replace('?', '_');

    private ulong RowOf(StateId state) => XxHash3.HashToUInt64(target.GetType().Name == AzureTable
        ? Encoding.UTF8.GetBytes($"{InTable($"{state.Grain}")}/{InTable(state.Name)}")
        : OldKeys.Of(OldKeys.AdoNet, state));

    private void Add(StateId state, ulong value)
    {
        if (value == 0 || state.Grain.Type == MigratedRow.Type)
            return;
        var row = RowOf(state);
        if (_values.ContainsKey(row) is var isKnown && (isKnown || _values.Count < MaxRows))
            _values[row] = isKnown;
    }
}
