using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>Reads the records of the states of some grains. A grain without a record is left out.</summary>
/// <param name="maxBytes">A larger record is returned with its length, but without its value.</param>
internal delegate Task<Dictionary<GrainId, ScannedRecord>> RecordFetch(
    IReadOnlyList<GrainId> grains, int maxBytes, CancellationToken cancellationToken);

/// <summary>Reads the states of the grains that an index or a feed has named.</summary>
internal static class StateFetch
{
    /// <summary>A page ends before its records exceed this size, unless it would have none.</summary>
    public const int PageBytes = 4 << 20;

    /// <summary>A request of a client is limited, and a key can have kilobytes.</summary>
    private const int MaxKeyBytesInScan = 16 << 10;

    /// <summary>Returns a fetch with one scan of each group that has any of the grains.</summary>
    /// <param name="groups">In the order of their shards.</param>
    /// <param name="versions">The <see cref="RecordScan.ConfirmedVersion"/> of each group.</param>
    public static RecordFetch From(StateSource source, List<IGroupClient> groups, Dictionary<IGroupClient, long> versions) =>
        async (grains, maxBytes, cancellationToken) =>
        {
            var keys = grains.ToLookup(
                grain => groups[groups.Count == 1 ? 0 : ShardKey.GetShard(grain, groups.Count)], grain => source.KeyOf(grain.Key.AsSpan()));
            Dictionary<GrainId, ScannedRecord> records = new(grains.Count);
            await groups.FindAll(keys.Contains).ForEachAsync(ScanAsync, cancellationToken).ConfigureAwait(false);
            return records;

            async Task ScanAsync(IGroupClient group, CancellationToken stop)
            {
                var atOnce = Math.Max(1, MaxKeyBytesInScan / keys[group].Max(key => key.Length));
                foreach (var some in keys[group].Order(ByteKeyComparer.Instance).Chunk(atOnce))
                {
                    var scan = new RecordScan(source.Layout.Table, Array.ConvertAll(some, key => RecordRange.Key(key)))
                    {
                        ValuesAfter = RecordScan.NoValues,
                        SmallBytes = maxBytes,
                        Subject = source.Sample,
                        ConfirmedVersion = versions[group],
                    };
                    await foreach (var page in group.ScanAsync(scan, stop).ConfigureAwait(false))
                    {
                        lock (records)
                        {
                            foreach (var record in page.Records)
                                records[source.GrainOf(record.Key.Span)] = record;
                        }
                    }
                }
            }
        };

    /// <summary>Reads the small records, and the sizes of the others. Then it reads only those large ones that fit into a page.</summary>
    /// <param name="hits">The grains in the order of the page. A grain may be repeated.</param>
    /// <param name="round">Gets the number of the hits that fit, if that is not all. Returns the number to take.</param>
    /// <returns>The records, and the number of hits in the page.</returns>
    public static async Task<(Dictionary<GrainId, ScannedRecord> Records, int Count)> FitAsync(
        RecordFetch fetch, List<GrainId> hits, int maxBytes, Func<int, int> round, CancellationToken cancellationToken)
    {
        if (hits.Count == 0)
            return ([], 0);
        List<GrainId> grains = [.. hits.Distinct()];
        var records = await fetch(grains, maxBytes / grains.Count, cancellationToken).ConfigureAwait(false);
        var bytes = 0L;
        var beyond = grains.FindIndex(grain => (bytes += records.GetValueOrDefault(grain).Length) > maxBytes && grain != grains[0]);
        var count = beyond < 0 ? hits.Count : round(hits.IndexOf(grains[beyond]));
        var large = hits.Take(count).Distinct().Where(grain => records.GetValueOrDefault(grain) is var one && one.Value.Length < one.Length)
            .ToList();
        if (large.Count == 0)
            return (records, count);
        large.ForEach(grain => records.Remove(grain));
        foreach (var (grain, record) in await fetch(large, int.MaxValue, cancellationToken).ConfigureAwait(false))
            records[grain] = record;
        return (records, count);
    }
}
