using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>Every caller gets a result in limited time, and the result is correct.</summary>
public sealed class ProposalEndsTests
{
    private static RaftGroupOptions Impatient(RaftGroupOptions options) => new()
    {
        Voters = options.Voters,
        Tables = options.Tables,
        ProposalTimeout = TimeSpan.FromSeconds(1),
    };

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Without_a_leader_all_callers_learn_that_nothing_was_written()
    {
        await using var cluster = new TestCluster(3, Impatient);
        var alone = cluster.Members[0];
        await alone.StartAsync();

        // There are too many callers to end them one after the other, each with its own time limit.
        var waiting = Enumerable.Range(0, 300).Select(i => alone.Group.ProposeAsync(KeyValueTable.Put("key", "value")).AsTask()).ToList();
        var all = Task.WhenAll(waiting.Select(one => Assert.ThrowsAsync<GroupUnavailableException>(() => one)));
        await all.WaitAsync(TimeSpan.FromSeconds(10));

        await Task.WhenAll(cluster.Members.Skip(1).Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        Assert.Null(await alone.ReadLinearizableAsync("key"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_isolated_leader_reports_an_unknown_result_for_a_command_in_its_log()
    {
        await using var cluster = await TestCluster.StartAsync(3, Impatient);
        var leader = cluster.Leader;

        // On a busy machine, the first write can miss the short time limit.
        for (var attempt = 0; await Record.ExceptionAsync(() => leader.Group.ProposeAsync(KeyValueTable.Put("warm", "up")).AsTask())
            is { } error; attempt++)
        {
            Assert.True(error is RaftException && attempt < 30, error.ToString());
            leader = cluster.Leader;
        }

        // The member stays the leader until it has missed the others' answers. In this time, it writes the command to its log.
        foreach (var follower in cluster.Followers.ToList())
            cluster.Network.Hang(follower.Id);
        await Assert.ThrowsAsync<OutcomeUnknownException>(() => leader.Group.ProposeAsync(KeyValueTable.Put("key", "value")).AsTask());
        cluster.Network.Resume();
    }

    [Fact]
    public async Task A_cancelled_call_returns_at_once()
    {
        await using var cluster = new TestCluster(3, options => options with { ProposalTimeout = TimeSpan.FromMinutes(5) });
        var alone = cluster.Members[0];
        await alone.StartAsync();
        using var given = new CancellationTokenSource();
        var proposal = alone.Group.ProposeAsync(KeyValueTable.Put("key", "value"), given.Token).AsTask();
        await given.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Eventually.EndsAsync("the cancelled call", proposal));

        var never = alone.Group.ProposeAsync(KeyValueTable.Put("key", "value"), new CancellationToken(canceled: true)).AsTask();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => never);
    }

    [Fact]
    public async Task Stopping_a_member_ends_all_its_calls_including_those_that_wait_for_a_session()
    {
        await using var cluster = new TestCluster(3, options => options with { ProposalTimeout = TimeSpan.FromMinutes(5) });
        var alone = cluster.Members[0];
        await alone.StartAsync();
        var group = alone.Group;
        var waiting = Enumerable.Range(0, 50).Select(i => group.ProposeAsync(KeyValueTable.Put("key-" + i, "value")).AsTask()).ToList();
        await alone.StopAsync();
        foreach (var caller in waiting)
            await Assert.ThrowsAsync<GroupUnavailableException>(() => Eventually.EndsAsync("a waiting call", caller));
        await Assert.ThrowsAsync<GroupUnavailableException>(async () => await group.ProposeAsync(KeyValueTable.Put("late", "value")));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Stopping_a_leader_under_load_ends_all_its_calls()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        var group = leader.Group;
        using var enough = new CancellationTokenSource();
        var crowd = Enumerable.Range(0, 50).Select(i => Task.Run(async () =>
        {
            while (!enough.IsCancellationRequested)
            {
                // A stopped member refuses at once. These loops must not keep all threads of the pool, which other tests share.
                if (await Record.ExceptionAsync(() => group.ProposeAsync(KeyValueTable.Add("n")).AsTask()) is not null)
                    await Task.Delay(1);
            }
        })).ToList();
        await Eventually.TrueAsync("some writes", () => leader.Table.Applied > 100);
        await leader.StopAsync();
        await enough.CancelAsync();
        await Task.WhenAll(crowd).WaitAsync(TimeSpan.FromSeconds(10));
    }

    [Fact]
    public async Task StopAsync_with_a_cancelled_token_still_stops_the_node()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        using var impatient = new CancellationTokenSource();
        await impatient.CancelAsync();
        await leader.StopAsync(impatient.Token);
        await leader.StartAsync();
        await cluster.WaitForLeaderAsync();
    }
}
