using System.Text;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Data;

/// <summary>
/// Measures what fills the disks: the records of the cluster by provider and grain type, and the files of this silo.
/// </summary>
internal sealed class DataUsage(StateListing listing, IReplicationHost host, IOptions<RaftReplicationOptions> options)
{
    /// <summary>The largest rows are reported, and one more has the sum of the others.</summary>
    private const int MaxRows = 1000;

    /// <summary>Reads every key of every group once. Keep the result instead of asking often.</summary>
    /// <exception cref="ReplicationException">A group did not answer.</exception>
    public async Task<UsageReply> MeasureAsync(CancellationToken cancellationToken)
    {
        var reader = await listing.OpenAsync(cancellationToken).ConfigureAwait(false);
        var rows = new List<UsageRow>();
        foreach (var (_, place) in reader.Map.Catalog.Entries.Select(entry => DataNames.Split(entry.Name))
            .Where(name => name.Kind == DataNames.Group))
        {
            var groups = DataMap.GroupsOf(reader.Map.Catalog, place);
            foreach (var table in TablesOf(place, groups, reader.Map))
                rows.AddRange(await MeasureAsync(reader, place, groups, table, cancellationToken).ConfigureAwait(false));
        }

        rows.Sort((one, other) => other.Bytes.CompareTo(one.Bytes));
        var reply = new UsageReply { Rows = { rows.Take(MaxRows) }, Silo = host.PeerId };
        if (rows.Skip(MaxRows).ToList() is { Count: > 0 } rest)
            reply.Rows.Add(new UsageRow { Provider = "others", Entries = rest.Sum(row => row.Entries), Bytes = rest.Sum(row => row.Bytes) });
        reply.MovingIn.Add(MigrationMark.UnfinishedIn(reader.Map.Catalog));
        MeasureFiles(options.Value.DataDirectory, reply);
        return reply;
    }

    private static async Task<IEnumerable<UsageRow>> MeasureAsync(
        EntryReader reader, string place, IReadOnlyList<string> groups, (string Name, IGrainTable? Owners) table,
        CancellationToken cancellationToken)
    {
        var layouts = RecordLayout.All.Where(layout => layout.Table == table.Name).ToList();
        var scan = EntryReader.WithoutValues(table.Name, [new(default, null)]) with { PastFences = true };
        var rows = new Dictionary<(RecordLayout? Layout, string? Provider, Runtime.GrainType Type), UsageRow>();
        foreach (var group in groups)
        {
            await foreach (var record in reader.ScanAsync(group, scan, cancellationToken).ConfigureAwait(false))
            {
                var owner = table.Owners?.FindOwner(record.Key.Span);
                var layout = layouts.Find(layout => layout.Has(record.Key.Span));
                var key = (layout, owner?.Provider, owner?.Grain.Type ?? default);
                if (!rows.TryGetValue(key, out var row))
                    rows.Add(key, row = CreateRow(reader.Map, place, table.Name, layout, owner));
                row.Bytes += record.Key.Length + record.Length;
                if (layout is null)
                    row.Entries++;
                else if (!layout.HasParts || layout.ReadHead(row.Provider, record.Key.Span) is not null)
                    _ = layout.IsCleared(record.Value) ? row.Cleared++ : row.Entries++;
            }
        }

        return rows.Values;
    }

    private static UsageRow CreateRow(DataMap map, string place, string table, RecordLayout? layout, RecordOwner? owner)
    {
        var row = new UsageRow
        {
            Place = place,
            GrainType = owner is { } known ? Encoding.UTF8.GetString(known.Grain.Type.AsSpan()) : "",
        };
        if (layout is null || owner is not { Provider: var name })
        {
            row.Provider = $"table {table}";
            return row;
        }

        if (layout.InternalNameOf(owner.Value) is { } internalName)
        {
            row.Provider = internalName;
            return row;
        }

        var provider = map.Providers.FirstOrDefault(provider => provider.Layout == layout && provider.Place == place && layout.Scope switch
        {
            DataScope.Group => true,
            DataScope.Service => name == map.Service,
            _ => provider.Name == DataNames.Of(layout.Kind, name),
        });
        row.Provider = provider?.Name ?? DataNames.Of(layout.Kind, layout.Scope == DataScope.Group ? place : name);
        row.IsUnused = provider is null;
        return row;
    }

    /// <summary>A snapshot shares files with its database. They have the same name there, and count once.</summary>
    private static void MeasureFiles(string folder, UsageReply reply)
    {
        var counted = new HashSet<(string Group, string Name, long Bytes)>();
        var all = new EnumerationOptions { RecurseSubdirectories = true, AttributesToSkip = FileAttributes.ReparsePoint };
        var files =
            from file in new DirectoryInfo(folder).EnumerateFiles("*", all)
            let path = Path.GetRelativePath(folder, file.FullName).Split(Path.DirectorySeparatorChar)
            let kind = KindOf(path)
            orderby kind != "databases"
            select (File: file, Path: path, Kind: kind);
        foreach (var (file, path, kind) in files)
        {
            // A file may be deleted at any time. Exists reads the length too.
            if (file.Exists && (GroupOf(path) is not { } group || file.Extension is not (".sst" or ".blob")
                || counted.Add((group, file.Name, file.Length))))
            {
                reply.Files[kind] = reply.Files.GetValueOrDefault(kind) + file.Length;
            }
        }

        static string? GroupOf(string[] path) => path switch
        {
            ["groups", var group, ..] => group,
            [BackupCopies.FolderName, var copy, ..] => BackupCopies.GroupOf(copy),
            _ => null,
        };

        static string KindOf(string[] path) => path switch
        {
            ["log", _, ..] => "log",
            ["groups", var group, _, ..] when group.Contains(".before-", StringComparison.Ordinal) => "replaced",
            ["groups", _, "state", ..] => "databases",
            ["groups", _, "snapshots", ..] or [BackupCopies.FolderName, ..] => "snapshots",
            ["groups", _, var name, ..] when name.StartsWith("quarantine", StringComparison.Ordinal) => "quarantine",
            _ => "other",
        };
    }

    /// <summary>Without a replica of a set, this silo knows only the tables of the providers.</summary>
    private IEnumerable<(string Name, IGrainTable? Owners)> TablesOf(string place, IReadOnlyList<string> groups, DataMap map) =>
        host.Groups.FirstOrDefault(replica => groups.Contains(replica.Name)) is { } local
            ? local.Tables.Select(table => (table.Name, DataKinds.OwnersOf(table)))
            : map.Providers.Where(provider => provider.Place == place).Select(provider => provider.Layout.Table).Distinct()
                .Select(table => (table, (IGrainTable?)DataKinds.OfTable(table)));
}
