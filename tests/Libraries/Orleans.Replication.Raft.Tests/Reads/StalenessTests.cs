using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Reads;

/// <summary>Tests the reported age of a replica's state.</summary>
public sealed class StalenessTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    [Fact]
    public void The_age_of_a_replica_is_the_age_of_the_last_message_that_it_has_fully_applied()
    {
        var clock = new SteppedClock();
        clock.Stop();
        var freshness = new ReplicaFreshness(clock);
        Assert.Null(freshness.AgeAt(100));

        freshness.Heard(freshness.Now, commitIndex: 10, appliedIndex: 0);
        clock.Step(Second);
        Assert.Null(freshness.AgeAt(9));
        Assert.Equal(Second, freshness.AgeAt(10));
        freshness.Heard(freshness.Now, commitIndex: 10, appliedIndex: 10);
        clock.Step(Second);
        Assert.Equal(Second, freshness.AgeAt(10));
    }

    [Fact]
    public void The_age_of_a_replica_that_is_always_behind_is_the_age_of_an_earlier_message()
    {
        var clock = new SteppedClock();
        clock.Stop();
        var freshness = new ReplicaFreshness(clock);
        for (var commit = 1; commit <= 10; commit++)
        {
            freshness.Heard(freshness.Now, commit, appliedIndex: commit - 1);
            clock.Step(Second);
        }

        Assert.Equal(2 * Second, freshness.AgeAt(9));
        Assert.Equal(Second, freshness.AgeAt(10));
    }

    [Fact]
    public async Task The_age_grows_on_a_replica_without_messages_and_on_a_leader_without_answers()
    {
        await using var cluster = new TestCluster(3);
        foreach (var member in cluster.Members)
            member.Time = new SteppedClock();
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        var leader = await cluster.WaitForLeaderAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await Eventually.TrueAsync("all to be up to date", () => cluster.Members.All(member => member.Group.GetStaleness() < 30 * Second));

        foreach (var member in cluster.Members)
            cluster.Network.Isolate(member.Id, cluster.Ids);

        // A message that was being processed may still count, so one step may not be enough.
        await Eventually.TrueAsync("all to be an hour old", () =>
        {
            foreach (var member in cluster.Members)
                ((SteppedClock)member.Time).Step(3600 * Second);
            return cluster.Members.All(member => member.Group.GetStaleness() is not { } age || age >= 3600 * Second);
        });

        cluster.Network.Heal();
        await cluster.WaitForLeaderAsync();
        await Eventually.TrueAsync("all to be up to date again", () => cluster.Members.All(member => member.Group.GetStaleness() < 30 * Second));
    }
}
