using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Proposals;

public sealed class BlockingCallerTests
{
    /// <summary>Grains have schedulers of their own. The member's work must not end up on one of them.</summary>
    [Fact]
    public async Task A_caller_that_blocks_its_scheduler_does_not_stop_the_commands_of_the_member()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var member = cluster.Followers.First();
        await member.Group.ProposeAsync(KeyValueTable.Put("warm", "up"));
        var grain = new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler;

        var areDone = await Task.Factory.StartNew(
            () =>
            {
                var commands = Enumerable.Range(0, 10).Select(i => member.Group.ProposeAsync(KeyValueTable.Put($"key-{i}", "value")).AsTask()).ToArray();
                return Task.WaitAll(commands, TimeSpan.FromSeconds(60));
            },
            CancellationToken.None,
            TaskCreationOptions.None,
            grain);

        Assert.True(areDone);
    }
}
