using OpLog = Orleans.Replication.Raft.OpLogConsensus<
    Orleans.Replication.Raft.Tests.Consensus.Counter, Orleans.Replication.Raft.Tests.Consensus.CounterOperation>;

namespace Orleans.Replication.Raft.Tests.Consensus;

/// <summary>What every implementation of the consensus interfaces must do. The tests use two peers of one group.</summary>
public abstract class ConsensusContractTests : IAsyncLifetime
{
    private protected const int KeptRevisions = 3;

    private protected static Counter Initial => new(100);

    private protected IOpLogConsensus<Counter> First { get; set; } = null!;

    private protected IOpLogConsensus<Counter> Second { get; set; } = null!;

    /// <summary>The actor that <see cref="First"/> has at the start.</summary>
    private protected IActor<Counter> Actor { get; set; } = null!;

    public abstract ValueTask InitializeAsync();

    public virtual ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        return default;
    }

    [Fact]
    public async Task The_initial_state_cannot_be_read_and_the_first_operation_changes_it()
    {
        await Assert.ThrowsAsync<NoStateException>(async () => await First.GetLogHeadAsync());
        await Assert.ThrowsAsync<NoStateException>(async () => await Whole(Second).GetCurrentStateAsync());
        Assert.Equal((1, 105, RevisionKind.Operation), Parts(await First.CommitOpAsync(new Add(5))));
    }

    [Fact]
    public async Task Another_peer_reads_a_committed_state_at_once()
    {
        var committed = await Whole(First).CommitStateAsync(new Counter(7));
        Assert.Equal((1, 7, RevisionKind.State), Parts(committed));
        Assert.Equal(committed, await Whole(Second).GetCurrentStateAsync());
        Assert.Equal(committed, await Second.GetLogHeadAsync());
        Assert.NotSame(committed.State, (await First.GetLogHeadAsync()).State);
    }

    [Fact]
    public async Task Concurrent_operations_are_applied_once_and_each_returns_its_own_state()
    {
        var agreed = await Task.WhenAll(Enumerable.Range(0, 40)
            .Select(i => Task.Run(async () => await (i % 2 == 0 ? First : Second).CommitOpAsync(new Add(1)))));
        Assert.Equal(Enumerable.Range(1, 40).Select(i => ((long)i, 100L + i, RevisionKind.Operation)), agreed.Select(Parts).Order());
    }

    [Fact]
    public async Task A_rollback_creates_a_new_revision_if_the_old_one_is_kept()
    {
        for (var i = 0; i < 5; i++)
            await First.CommitOpAsync(new Add(1));
        var error = await Assert.ThrowsAsync<RevisionNotKeptException>(async () => await Second.RollbackAsync(2));
        Assert.Equal((2, 3), (error.Revision, error.OldestRevision));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await Second.RollbackAsync(-1));
        Assert.Equal((6, 103, RevisionKind.Rollback), Parts(await Second.RollbackAsync(3)));
    }

    [Fact]
    public async Task A_failed_operation_blocks_all_peers_until_a_rollback()
    {
        await First.CommitOpAsync(new Add(1));
        var error = await Assert.ThrowsAsync<InconsistentConsensusException>(async () => await First.CommitOpAsync(new Fail()));
        Assert.Equal((1, "System.InvalidOperationException: This must not happen."), (error.Revision, error.Failure));
        await Assert.ThrowsAsync<InconsistentConsensusException>(async () => await Second.GetLogHeadAsync());
        await Assert.ThrowsAsync<InconsistentConsensusException>(async () => await Second.CommitOpAsync(new Add(1)));
        await Assert.ThrowsAsync<InconsistentConsensusException>(async () => await Whole(Second).CommitStateAsync(new Counter(1)));

        Assert.Equal((2, 9, RevisionKind.Rollback), Parts(await Second.RollbackToAsync(new Counter(9))));
        Assert.Equal((3, 10, RevisionKind.Operation), Parts(await First.CommitOpAsync(new Add(1))));
    }

    [Fact]
    public async Task A_peer_without_an_actor_can_only_read()
    {
        First.SetActor(null);
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await First.CommitOpAsync(new Add(1)));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await Whole(First).CommitStateAsync(new Counter(1)));
        Assert.Equal(await Second.CommitOpAsync(new Add(1)), await First.GetLogHeadAsync());

        First.SetActor(Actor);
        Assert.Equal((2, 102, RevisionKind.Operation), Parts(await First.CommitOpAsync(new Add(1))));
    }

    private static IConsensus<Counter> Whole(IOpLogConsensus<Counter> peer) => (IConsensus<Counter>)peer;

    private static (long, long, RevisionKind) Parts(AgreedState<Counter> agreed) => (agreed.Revision, agreed.State.Value, agreed.Kind);
}

public sealed class RaftConsensusContractTests : ConsensusContractTests
{
    private ConsensusCluster<OpLog, Counter> _cluster = null!;

    public override async ValueTask InitializeAsync()
    {
        _cluster = await ConsensusCluster<OpLog, Counter>.StartAsync(3, _ => new("counter", Initial) { KeptRevisions = KeptRevisions });
        var (first, second) = (_cluster.Raft.Members[0], _cluster.Raft.Members[1]);
        (First, Second, Actor) = (_cluster.Of(first), _cluster.Of(second), _cluster.Of(first).Attach(first.Group));
    }

    public override async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        await base.DisposeAsync();
    }
}

public sealed class InMemoryConsensusContractTests : ConsensusContractTests
{
    public override ValueTask InitializeAsync()
    {
        var log = new InMemoryLog<Counter>(Initial, KeptRevisions);
        (First, Second, Actor) = (new InMemoryConsensus<Counter>(log), new InMemoryConsensus<Counter>(log), log);
        return default;
    }
}
