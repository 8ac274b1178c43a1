using System.Runtime.CompilerServices;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Data;

/// <summary>
/// Reads the entries in a backup file. Verifies and unpacks only the groups that are read.
/// </summary>
/// <param name="scratch">The folder in which the groups get a <see cref="ScratchSpace"/>; null for the temporary one.</param>
internal sealed class BackupData(BackupArchive archive, string? scratch) : IDisposable
{
    private readonly ScratchSpace _scratch = new(scratch);
    private readonly Dictionary<string, PinnedState> _open = [];

    /// <summary>True for a caller that looks keys up in any order. Otherwise only one group is open at a time.</summary>
    public bool KeepsGroupsOpen { get; init; }

    /// <summary>After <see cref="OpenAsync"/>: the moves in whose old store the backup needs.</summary>
    public IReadOnlyList<string> NeededMoves { get; private set; } = [];

    /// <summary>False if the file has only one group of its cluster.</summary>
    public bool IsWhole => archive.Manifest is not null;

    /// <exception cref="RaftStorageException">The backup is damaged.</exception>
    public async Task<EntryReader> OpenAsync(CancellationToken cancellationToken)
    {
        var group = IsWhole ? ReplicationGroups.Default : archive.Groups[0];
        var state = await UnpackAsync(group, cancellationToken).ConfigureAwait(false);
        var catalog = CatalogTable.Read(state.Table(CatalogTable.TableName));
        var map = DataMap.Of(catalog);
        NeededMoves = OldStoreNeed.Find(catalog, move => MigrationTable.Read(state.Table(MigrationTable.TableName), move));
        if (IsWhole)
            return new(map, ScanAsync);

        // A provider that moves in may have no keys yet.
        var arriving = map.Providers.Where(provider => provider.Place == group
            && MigrationMark.IsCopying(catalog.Find(DataNames.Of(DataNames.MoveIn, provider.Name))));
        return new(new(catalog, map.Service, [.. ProvidersIn(state, group).UnionBy(arriving, provider => provider.Name)]), ScanAsync);
    }

    public void Dispose()
    {
        CloseAll();
        _scratch.Dispose();
    }

    /// <summary>The backup of one group may have no catalog, so the providers are taken from its keys.</summary>
    private static IEnumerable<DataProvider> ProvidersIn(PinnedState state, string only)
    {
        var place = only.LastIndexOf('.') is > 0 and var end && only[(end + 1)..].All(char.IsAsciiDigit) ? only[..end] : only;
        return
            from layout in RecordLayout.All
            from name in layout.Scope switch
            {
                DataScope.Group => [place],
                DataScope.Service => [""],
                _ => NamesIn(state.Table(layout.Table)),
            }
            select new DataProvider(DataNames.Of(layout.Kind, name), layout, place, [only]);
    }

    private static IEnumerable<string> NamesIn(IStateReader table) =>
        DataRange.FieldsAfter([], table).Select(name => System.Text.Encoding.UTF8.GetString(name));

    private async IAsyncEnumerable<RecordPage> ScanAsync(
        string group, RecordScan scan, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var page in scan.Read(await UnpackAsync(group, cancellationToken).ConfigureAwait(false)))
        {
            cancellationToken.ThrowIfCancellationRequested();
            yield return page;
        }
    }

    private async ValueTask<PinnedState> UnpackAsync(string group, CancellationToken cancellationToken)
    {
        if (_open.TryGetValue(group, out var open))
            return open;
        if (!KeepsGroupsOpen)
            CloseAll();
        var folder = Path.Combine(_scratch.Location, group);
        if (!Directory.Exists(folder))
        {
            PrivateFile.CreateFolder(folder);
            var found = (await archive.UnpackAsync(group, folder, cancellationToken).ConfigureAwait(false)).Verification;
            if (!found.IsWhole)
                throw new RaftStorageException($"The backup of group '{group}' is damaged: {string.Join(' ', found.Problems)}");
        }

        return _open[group] = PinnedState.Open(folder);
    }

    private void CloseAll()
    {
        foreach (var state in _open.Values)
            state.Dispose();
        _open.Clear();
    }
}
