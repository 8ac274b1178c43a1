using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>The shard sets of this process: those in its options, and those that moves have added to the catalog. Thread-safe.</summary>
internal sealed class KnownSets(IOptions<RaftReplicationOptions> options)
{
    private readonly Lock _lock = new();
    private volatile Dictionary<string, RaftShardSetOptions>? _learned;
    private volatile string[] _removed = [];

    /// <summary>The sets by their names. A set is never removed.</summary>
    public IReadOnlyDictionary<string, RaftShardSetOptions> All => _learned ?? Configured;

    /// <summary>All sets but those that have left the catalog. Silos that have started since then do not know these.</summary>
    public IEnumerable<string> Kept => All.Keys.Except(_removed);

    private IReadOnlyDictionary<string, RaftShardSetOptions> Configured => field ??= options.Value.Shards.AsReadOnly();

    /// <summary>Adds the sets that the catalog keeps, and the options lack.</summary>
    public void Learn(CatalogContent catalog)
    {
        lock (_lock)
        {
            foreach (var entry in catalog.Entries.Where(entry => entry.Replicas > 0))
            {
                var name = DataNames.Split(entry.Name).Name;
                if (!Configured.ContainsKey(name) && !options.Value.Groups.Contains(name)
                    && All.GetValueOrDefault(name)?.Count != catalog.CountOf(name))
                {
                    _learned = new(All) { [name] = new() { Count = catalog.CountOf(name), Replicas = entry.Replicas } };
                }
            }

            _removed = [.. All.Keys.Where(name => !Configured.ContainsKey(name) && catalog.Find(DataNames.Of(DataNames.Group, name)) is null)];
        }
    }

    /// <summary>True for a shard of a set that is not <see cref="Kept"/>. It has no data, and may lose its majority.</summary>
    public bool WasRemoved(string group) => _removed.Contains(SetOf(group));

    public bool IsShard(string group) => SetOf(group) is not null;

    /// <summary>The set that a group belongs to; null for a group that is not a shard.</summary>
    public string? SetOf(string group) =>
        group.LastIndexOf('.') is var end and > 0 && group[..end] is var set && All.ContainsKey(set) ? set : null;

    /// <summary>The number of shards in the set that a group belongs to; 0 for a group that is not a shard.</summary>
    public int CountOf(string group) => SetOf(group) is { } set ? All[set].Count : 0;

    /// <summary>The name of the group that has the data of a grain.</summary>
    /// <param name="name">The name of a group or of a shard set.</param>
    public string GroupOf(string name, GrainId grain) =>
        All.TryGetValue(name, out var set) ? ShardSets.GroupOf(name, ShardKey.GetShard(grain, set.Count)) : name;
}
