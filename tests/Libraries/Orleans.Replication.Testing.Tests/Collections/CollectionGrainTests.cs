using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Collections;

[Collection(nameof(CollectionSilo))]
public sealed class CollectionGrainTests(CollectionSilo silo)
{
    private IReplicationGroup Group => silo.Services.GetRequiredService<IReplicationGroup>();

    [Fact]
    public async Task A_grain_takes_collections_in_its_constructor()
    {
        var grain = silo.Client.GetGrain<IBoardGrain>("board");
        await grain.Report("ann", 5);

        Assert.Equal(["bob", "ann"], await grain.Report("bob", 9));
        var reports = silo.Services.GetRequiredKeyedService<IReplicationGroup>(CollectionSilo.Shards)
            .GetLog(new LogReference<string>(grain.GetGrainId(), "reports", CollectionSilo.Shards));
        Assert.Equal(["ann", "bob"], (await reports.ReadAsync(0)).Select(item => item.Value));
    }

    [Fact]
    public async Task Expired_cleared_and_trimmed_items_leave_no_record_without_further_calls()
    {
        var grain = GrainId.Create("owner", "space");
        var items = Enumerable.Range(0, 700).Select(i => KeyValuePair.Create(i, i)).ToList();
        var cleared = Group.GetDictionary(new DictionaryReference<int, int>(grain, "cleared"));
        var deleted = Group.GetLog(new LogReference<int>(grain, "deleted"));
        await cleared.SetManyAsync(items, TimeSpan.FromDays(1));
        await deleted.AppendManyAsync(items.Select(item => item.Key));
        Assert.Equal((3 * 700) + 2, Records());

        await Group.GetDictionary(new DictionaryReference<int, int>(grain, "expired")).SetManyAsync(items, TimeSpan.FromMilliseconds(1));
        await cleared.ClearAsync();
        await deleted.DeleteAsync();

        await CollectionSilo.UntilAsync(() => Task.FromResult(Records() == 0));

        int Records() => silo.Services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default)
            .GetReader("collections").Scan((byte[])[5, .. "owner"u8, 5, .. "space"u8]).Count();
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task After_a_restart_the_leader_finds_what_expires_and_a_queue_continues()
    {
        await using var cluster = new InProcessTestClusterBuilder(1).AddRaftReplication().Build();
        await cluster.DeployAsync();
        var owner = GrainId.Create("owner", "restart");
        var (jobs, expiring) = (new LogReference<int>(owner, "jobs"), new DictionaryReference<int, int>(owner, "expiring"));
        var before = cluster.GetSiloServiceProvider();
        await before.GetRequiredService<IReplicationGroup>()
            .TransactAsync(new GroupTransaction().Enqueue(jobs, 7).Set(expiring, 1, 1, TimeSpan.FromDays(1)));

        // The log is not applied again after a snapshot, so only the search through the headers can find the dictionary.
        await before.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).TakeSnapshotAsync();
        var after = (await cluster.RestartSiloAsync(cluster.Silos[0]))!.ServiceProvider;
        var replica = after.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
        Assert.Equal(5, replica.GetReader("collections").Scan(default).Count());
        await replica.SetTimeAsync(replica.Time.AddDays(2));

        await CollectionSilo.UntilAsync(() => Task.FromResult(replica.GetReader("collections").Scan(default).Count() == 2));
        Assert.Equal(7, await after.GetRequiredService<IReplicationGroup>().GetQueue(jobs).DequeueAsync());
    }
}

[Alias("IBoardGrain")]
public interface IBoardGrain : IGrainWithStringKey
{
    /// <summary>Adds a score, and returns the players from the best on.</summary>
    [Alias("Report")]
    Task<string[]> Report(string player, int score);
}

public sealed class BoardGrain(
    [ReplicatedState("ranks")] IReplicatedDictionary<(Descending<int> Score, string Player), bool> ranks,
    [ReplicatedState("reports", CollectionSilo.Shards)] IReplicatedQueue<string> reports) : Grain, IBoardGrain
{
    public async Task<string[]> Report(string player, int score)
    {
        await reports.EnqueueAsync(player);
        await ranks.SetAsync((new(score), player), true);
        return [.. (await ranks.GetRangeAsync()).Items.Select(item => item.Key.Player)];
    }
}
