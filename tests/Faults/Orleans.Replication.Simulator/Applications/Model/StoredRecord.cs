using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A record as the disks have it, also one that no listing shows.</summary>
/// <param name="Key">The readable parts of its key, with dots for the other bytes.</param>
internal sealed record StoredRecord(string Table, string Key, ReadOnlyMemory<byte> Value)
{
    /// <summary>Returns the records of all tables and groups whose keys contain a text.</summary>
    public static Task<List<StoredRecord>> FindAsync(Deployment cluster, string text) =>
        cluster.Silos[0].CallAsync(services => FindAsync(services, cluster.Settings, text));

    public override string ToString() => $"{Table} {Key} ({Value.Length} bytes)";

    private static async Task<List<StoredRecord>> FindAsync(IServiceProvider services, Settings settings, string text)
    {
        var routes = services.GetRequiredService<DataRoutes>();
        var tables = services.GetRequiredService<IReplicationHost>().GetGroup(Settings.Group).Tables
            .Select(table => table.Name).Intersect(DataKinds.All.Select(kind => kind.Table));
        var shards = settings.HasShards ? ShardSets.GroupsOf(Settings.Set, 2) : [];
        var found = new List<StoredRecord>();
        foreach (var group in (string[])[ReplicationGroups.Default, Settings.Group, .. shards])
        {
            foreach (var table in tables)
            {
                await foreach (var page in routes.ClientOf(group).ScanAsync(new(table) { PastFences = true }, default))
                    found.AddRange(page.Records.Select(one => new StoredRecord(table, Readable(one.Key.Span), one.Value)));
            }
        }

        return found.FindAll(record => record.Key.Contains(text, StringComparison.Ordinal));
    }

    private static string Readable(ReadOnlySpan<byte> key) =>
        string.Concat(Encoding.Latin1.GetString(key).Select(letter => letter is >= ' ' and <= '~' ? letter : '.'));
}
