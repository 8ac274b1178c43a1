using Orleans.Replication.Raft.Tests.Consensus;
using Change = Orleans.Replication.Raft.ConsensusChange<Orleans.Replication.Raft.Tests.Consensus.Counter>;
using OpLog = Orleans.Replication.Raft.OpLogConsensus<
    Orleans.Replication.Raft.Tests.Consensus.Counter, Orleans.Replication.Raft.Tests.Consensus.CounterOperation>;

namespace Orleans.Replication.Raft.Tests.Compatibility;

/// <summary>Actors and subscriptions as programs of the first release wrote them.</summary>
public sealed class ConsensusCompatibilityTests
{
    [Fact]
    public async Task An_actor_with_one_method_sees_and_submits_all_four_changes()
    {
        await using var cluster = await ConsensusCluster<OpLog, Counter>.StartAsync(1, _ => new("counter", new Counter(0)));
        var consensus = cluster.All.Single();
        var (inner, seen) = (consensus.Attach(cluster.Raft.Members[0].Group), new List<Change>());
        consensus.SetActor(new Recorder(new Recorder(inner, []), seen));

        Assert.Equal(5, (await consensus.CommitStateAsync(new Counter(5))).State.Value);
        Assert.Equal(6, (await consensus.CommitOpAsync(new Add(1))).State.Value);
        Assert.Equal(5, (await consensus.RollbackAsync(1)).State.Value);
        Assert.Equal(RevisionKind.Rollback, (await consensus.RollbackToAsync(new Counter(9))).Kind);

        Assert.Equal(
            [new Change.NewState(new(5)), new Change.Operation(new Add(1)), new Change.Rollback(1), new Change.RollbackTo(new(9))],
            seen);
        Assert.NotEqual<Change>(new Change.NewState(new(9)), seen[3]);
        Assert.NotEqual<Change>(new Change.Rollback(2), seen[2]);
    }

    [Fact]
    public async Task A_state_without_a_type_name_is_not_ambiguous()
    {
        IActor<Counter> actor = new Recorder(new InMemoryLog<Counter>(new(0), keptRevisions: 1), []);
        Assert.Equal(3, (await actor.SetStateAsync(new(3))).State.Value);
    }

    [Fact]
    public async Task An_actor_without_a_method_for_a_change_throws_instead_of_recursing()
    {
        IActor<Counter> actor = new Unfinished();
        var error = await Assert.ThrowsAsync<NotSupportedException>(async () => await actor.RollbackAsync(1));
        Assert.Contains("for Rollback", error.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<NotSupportedException>(async () => await actor.SetStateAsync(new Change.NewState(new(1))));
    }

    [Fact]
    public async Task Items_of_a_subscription_can_be_used_as_updates()
    {
        await using var cluster = await ConsensusCluster<OpLog, Counter>.StartAsync(
            1, _ => new("counter", new Counter(0)) { KeptRevisions = 1 });
        var consensus = cluster.All.Single();
        await consensus.CommitOpAsync(new Add(1));
        var last = await consensus.CommitOpAsync(new Add(1));

        var item = await consensus.Subscribe(afterRevision: 0).FirstAsync();
        var (agreed, missed) = item;
        StateUpdate<Counter> update = item;

        Assert.Equal((last, last, 1), (item.Agreed, agreed, missed));
        Assert.Equal(new StateUpdate<Counter>(last, Missed: 1), update);
        Assert.Equal((2, new Counter(2)), (update.Revision, update.State));
        await foreach (StateUpdate<Counter> typed in consensus.Subscribe(afterRevision: 0).Take(1))
            Assert.Equal(update, typed);
    }

    private sealed class Recorder(IActor<Counter> inner, List<Change> seen) : IActor<Counter>
    {
        public bool IsLeader => inner.IsLeader;

        public string? Leader => inner.Leader;

        public ValueTask<AgreedState<Counter>> SetStateAsync(Change change, CancellationToken cancellationToken)
        {
            seen.Add(change);
            return inner.SetStateAsync(change, cancellationToken);
        }
    }

    private sealed class Unfinished : IActor<Counter>
    {
        public bool IsLeader => false;

        public string? Leader => null;
    }
}
