using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>Real silos with a shard set, which is also the default grain storage. They find each other, so silos can be added and lost. A lost silo is replaced after a few seconds.</summary>
internal sealed class ShardSilos(int count, int replicas, int maxSilos) : IAsyncDisposable
{
    public const string Set = "orders";
    public const string AccessToken = "what the clients of this test share";

    /// <summary>Many silos share the machine with other tests.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(4);

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(maxSilos);
    private readonly List<TestSilo> _silos = [];
    private int _started;

    /// <summary>The running silos.</summary>
    public IReadOnlyList<TestSilo> Silos => _silos;

    /// <summary>The current map, as the first silo knows it.</summary>
    public ShardMap Map => ShardMaps.Find(_silos[0].Group, Set)!.Value.Map;

    /// <summary>Starts new silos.</summary>
    public async Task<TestSilo> StartAsync(int silos)
    {
        var names = string.Join(", ", _ports[..Math.Max(silos, 1)].Select(port => $"localhost:{port}"));
        var added = Enumerable.Range(_started, silos).Select(i => Create(_folder.Sub($"silo{i}"), _ports[i], names)).ToList();
        _started += silos;
        await Task.WhenAll(added.Select(silo => silo.StartAsync()));
        _silos.AddRange(added);
        await WaitUntilAsync("each silo can place grains on all silos", () => _silos.TrueForAll(KnowsAllSilos));
        return added[0];
    }

    /// <summary>Stops a silo for good.</summary>
    public async Task LoseAsync(TestSilo silo)
    {
        _silos.Remove(silo);
        await silo.DisposeAsync();
    }

    /// <summary>Sets long timeouts, so that a busy machine does not cause elections.</summary>
    public static void BePatient(RaftReplicationOptions options)
    {
        (options.MinElectionTimeout, options.MaxElectionTimeout) = (TimeSpan.FromSeconds(3), TimeSpan.FromSeconds(7));
        (options.AppendTimeout, options.ReadTimeout, options.ProposalTimeout) = (TimeSpan.FromSeconds(5), TimeSpan.FromSeconds(20), TimeSpan.FromSeconds(20));
    }

    /// <summary>The shards that a silo has a replica of.</summary>
    public static IEnumerable<RaftGroup> ShardsOn(TestSilo silo) => silo.Replication.Groups.Where(group => group.Name != ReplicationGroups.Default);

    /// <summary>True if all shards are founded, and the balancer does not change the map while these silos run.</summary>
    public static bool IsFinal(ShardMap map, IEnumerable<string> silos) => map.Shards.All(shard => shard.Genesis is not null)
        && ReferenceEquals(map, ShardPlan.Next(map, new()
        {
            Silos = silos.ToDictionary(silo => silo, _ => SiloPresence.Active),
            Groups = [.. map.Shards.Select(shard => shard.Silos.ToDictionary(silo => silo, _ => RaftMemberRole.Voter))],
            Prepared = [.. map.Shards.Select(_ => Enumerable.Empty<FounderReport>())],
            MaxMoves = 1,
        }));

    /// <summary>Waits until the replicas and the leaders are where the map has them, and each silo has an equal share of both. Then no leader moves by itself.</summary>
    public Task WaitUntilEvenAsync() => WaitUntilAsync("the shards are even", IsEven);

    /// <summary>Moves the leadership of each shard to the next silo, and waits until it is there. Each silo must lead as many shards as the others, or the leaders are spread again.</summary>
    public async Task RotateLeadersAsync()
    {
        CommandResult result;
        do
        {
            var (map, version) = ShardMaps.Find(_silos[0].Group, Set)!.Value;
            var next = map with { Shards = [.. map.Shards.Select(shard => shard with { Leader = _silos[(_silos.FindIndex(silo => silo.Replication.PeerId == shard.Leader) + 1) % _silos.Count].Replication.PeerId })] };
            result = await _silos[0].Group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(Set), ShardTable.Encode(next), version), TestContext.Current.CancellationToken);
        }
        while (result.Status == CommandStatus.VersionMismatch);
        Assert.Equal(CommandStatus.Ok, result.Status);

        // A silo that has not followed the new map yet still has its old priority, and gets its leadership back.
        await WaitUntilAsync("all silos have their new priorities", () => Map.Shards.Index().All(shard => _silos.All(silo =>
            silo.Replication.GetGroup($"{Set}.{shard.Index}").LeaderPriority > 0 == (silo.Replication.PeerId == shard.Item.Leader))));
        await WaitUntilEvenAsync();
    }

    /// <summary>Waits for a condition.</summary>
    public async Task WaitUntilAsync(string what, Func<bool> condition)
    {
        for (var begun = Stopwatch.GetTimestamp(); !condition(); await Task.Delay(100, TestContext.Current.CancellationToken))
            Assert.True(Stopwatch.GetElapsedTime(begun) < Patience, $"Waited {Patience} until {what}: {this}");
    }

    public override string ToString() => string.Join(Environment.NewLine, _silos.Select(silo => $"{silo.Replication.PeerId}: {string.Join(", ", ShardsOn(silo).Select(group => group.GetStatus()).Select(status =>
        $"{status.Name} {status.Role} of {string.Join('/', status.Members.Select(member => $"{member.Id[^4..]}{(member.Role == RaftMemberRole.Voter ? "" : "?")}"))}"))}").Append(
        string.Join(", ", Map.Shards.Select(shard => $"{string.Join('/', shard.Silos.Select(silo => silo[^4..]))} led by {(shard.Leader.Length > 0 ? shard.Leader[^4..] : "none")}{(shard.Genesis is null ? ", new" : "")}"))));

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in _silos)
            await silo.DisposeAsync();
        _folder.Dispose();
    }

    private bool KnowsAllSilos(TestSilo silo) => _silos.TrueForAll(other =>
        silo.Services.GetRequiredService<IClusterManifestProvider>().Current.Silos.ContainsKey(other.Address)
        && silo.Services.GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatus(other.Address) == SiloStatus.Active);

    private bool IsEven()
    {
        var map = Map;
        if (!IsFinal(map, _silos.Select(silo => silo.Replication.PeerId)) || !_silos.TrueForAll(silo => Follows(silo, map)))
            return false;
        var shards = map.Shards;
        var places = Math.Min(replicas, _silos.Count) * count;
        var led = _silos.Select(silo => shards.Count(shard => shard.Leader == silo.Replication.PeerId)).ToList();
        return led.Max() - led.Min() <= 2 && _silos.All(silo =>
        {
            var id = silo.Replication.PeerId;
            var here = ShardsOn(silo).ToList();
            return here.Count >= places / _silos.Count && here.Count <= (places + _silos.Count - 1) / _silos.Count
                && here.TrueForAll(group => group.GetStatus() is { WaitsFor: null } status && IsAt(status, shards[ShardOf(group)]) && shards[ShardOf(group)].Silos.Contains(id));
        });

        static bool IsAt(RaftGroupStatus status, Shard shard) => status.Leader == shard.Leader
            && status.Members.All(member => member.Role == RaftMemberRole.Voter) && status.Members.Select(member => member.Id).Order(StringComparer.Ordinal).SequenceEqual(shard.Silos.Order(StringComparer.Ordinal));
    }

    private static bool Follows(TestSilo silo, ShardMap map) => map.Shards.Index().All(shard =>
        silo.Services.GetRequiredService<ShardReplicas>().FindPlacement($"{Set}.{shard.Index}") is { } known
        && known.Leader == shard.Item.Leader && known.Silos.SequenceEqual(shard.Item.Silos));

    private static int ShardOf(RaftGroup group) => int.Parse(group.Name.AsSpan(Set.Length + 1), System.Globalization.CultureInfo.InvariantCulture);

    private TestSilo Create(string folder, int port, string names) => TestSilo.Create(
        silo => silo.UseRaftClustering().AddRaftGrainStorageAsDefault(options => options.Group = Set).AddRaftReplication(options =>
        {
            options.DataDirectory = folder;
            options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{port}"];
            options.AccessToken = AccessToken;
            BePatient(options);
            options.DeadVoterGracePeriod = TimeSpan.FromSeconds(15);
            options.LeaderPriorityCheckInterval = TimeSpan.FromSeconds(1);
            options.Shards[Set] = new() { Count = count, Replicas = replicas };
        }),
        ($"{RaftReplicationOptions.ConfigurationSection}:Discovery", names),
        ($"{RaftReplicationOptions.ConfigurationSection}:Voters", $"{replicas}"),
        ($"{RaftReplicationOptions.ConfigurationSection}:ClusterSecret", "what the silos of this test share"));
}
