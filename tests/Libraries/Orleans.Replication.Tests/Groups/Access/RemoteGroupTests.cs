using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Tests.Grains;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>A client uses a group of three silos without a grain call. Each test has states of its own.</summary>
[Trait("Takes", "medium")]
public sealed class RemoteGroupTests(AccessCluster cluster) : IClassFixture<AccessCluster>, IAsyncLifetime
{
    private static int _lastGrain;

    private readonly StateReference<Basket> _a = NewState();
    private readonly StateReference<Basket> _b = NewState();
    private IReplicationGroup _group = null!;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    /// <inheritdoc/>
    public async ValueTask InitializeAsync() => _group = await cluster.ConnectAsync();

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => default;

    [Fact]
    public async Task Silos_read_the_writes_of_a_client_and_the_client_reads_theirs()
    {
        var state = _group.GetState(_a);
        var version = await state.WriteAsync(new Basket { Total = 5 }, 0, Cancelled);
        Assert.Equal(8, await state.ApplyAsync(new Add(3, "apple"), Cancelled));
        for (var silo = 0; silo < 3; silo++)
        {
            var there = cluster.Silos.Services(silo).GetRequiredService<IReplicationGroup>().GetState(_a);
            var read = await there.ReadVersionedAsync(cancellationToken: Cancelled);
            Assert.Equal((8 + silo, true), (read.Value.Total, read.Version > version));
            Assert.Equal(9 + silo, await there.ApplyAsync(new Add(1), Cancelled));
            Assert.Equal(9 + silo, (await state.ReadAsync(cancellationToken: Cancelled)).Total);
            Assert.Equal(9 + silo, await state.ReadAsync(basket => basket.Total, ReadConsistency.Lease, Cancelled));
        }

        Assert.True(await state.ClearAsync(Cancelled));
        Assert.False(await state.ClearAsync(Cancelled));
        var initial = await state.ReadVersionedAsync(cancellationToken: Cancelled);
        Assert.Equal((0L, 0L), (initial.Value.Total, initial.Version));
    }

    [Fact]
    public async Task Value_and_Version_return_the_result_of_the_last_read_or_write_of_the_object()
    {
        var state = _group.GetState(_a);
        Assert.Equal((0L, 0L), (state.Value.Total, state.Version));
        var version = await state.WriteAsync(new Basket { Total = 5 }, null, Cancelled);
        Assert.Equal((5L, version), (state.Value.Total, state.Version));
        await _group.GetState(_a).ApplyAsync(new Add(1), Cancelled);
        Assert.Equal((5L, version), (state.Value.Total, state.Version));
        var read = await state.ReadVersionedAsync(cancellationToken: Cancelled);
        Assert.Equal((6L, read.Version), (state.Value.Total, state.Version));
        Assert.Same(read.Value, await state.ReadAsync(cancellationToken: Cancelled));
        Assert.True(await state.ClearAsync(read.Version, Cancelled));
        Assert.Equal((0L, 0L), (state.Value.Total, state.Version));
    }

    [Fact]
    public async Task Rejections_and_version_mismatches_throw_the_same_exceptions_as_on_a_silo()
    {
        var state = _group.GetState(_a);
        var version = await state.WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        var mismatch = await Assert.ThrowsAsync<VersionMismatchException>(async () => await state.WriteAsync(new Basket(), version + 1, Cancelled));
        Assert.Equal((version + 1, version), (mismatch.ExpectedVersion, mismatch.ActualVersion));
        await Assert.ThrowsAsync<VersionMismatchException>(async () => await state.ClearAsync(version - 1, Cancelled));
        var rejected = await Assert.ThrowsAsync<OperationRejectedException>(async () => await state.ApplyAsync(new Spend(10), Cancelled));
        Assert.Equal(("10 of 1", typeof(InvalidOperationException).FullName), (rejected.Message, rejected.ErrorType));
        Assert.True(rejected.IsCausedBy<SystemException>());
        Assert.False(await state.ApplyAsync(new Take(10), Cancelled));
        Assert.Equal(version, (await state.ReadVersionedAsync(cancellationToken: Cancelled)).Version);
    }

    [Fact]
    public async Task Stale_reads_respect_the_maximum_staleness()
    {
        var state = _group.GetState(_a);
        var version = await state.WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        var read = await state.ReadStaleAsync(TimeSpan.FromSeconds(10), Cancelled);
        Assert.True(read.Version is 0 || read.Version == version);
        Assert.True((await state.ReadVersionedAsync(ReadConsistency.Stale, Cancelled)).Version <= version);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await state.ReadStaleAsync(TimeSpan.FromTicks(-1), Cancelled));
    }

    [Fact]
    public async Task A_transaction_can_commit_conflict_or_be_rejected_as_on_a_silo()
    {
        var done = await _group.TransactAsync(new GroupTransaction().Require(_a, 0).Write(_a, new Basket { Total = 5 }).Apply(_b, new Add(7), out var added), Cancelled);
        Assert.Equal((true, 7L), (done.Committed, done.ResultOf(added)));
        Assert.Equal(done.Version, (await _group.GetState(_b).ReadVersionedAsync(cancellationToken: Cancelled)).Version);
        var conflict = await _group.TransactAsync(new GroupTransaction().Require(_a, 0).Clear(_a), Cancelled);
        Assert.Equal([new(_a.Grain, "basket", 0, done.Version)], conflict.Conflicts);
        var rejected = await Assert.ThrowsAsync<TransactionRejectedException>(async () =>
            await _group.TransactAsync(new GroupTransaction().Clear(_a).Apply(_b, new Spend(10)), Cancelled));
        Assert.Equal(_b.Grain, rejected.Grain);
        Assert.Equal(5, (await _group.GetState(_a).ReadAsync(cancellationToken: Cancelled)).Total);
        await Assert.ThrowsAsync<ArgumentException>(async () => await _group.TransactAsync(new GroupTransaction(), Cancelled));
    }

    [Fact]
    public async Task A_watch_returns_every_change_of_a_state_in_order_with_its_origin()
    {
        var state = _group.GetState(_a);
        await using var changes = state.WatchAsync(0, Cancelled).GetAsyncEnumerator(Cancelled);
        var next = changes.MoveNextAsync();
        var version = await state.WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        await state.ApplyAsync(new Add(1), Cancelled);
        await state.ClearAsync(Cancelled);
        Assert.True(await next);
        Assert.Equal((StateChangeKind.Written, 1L, version), (changes.Current.Kind, changes.Current.Value.Total, changes.Current.Version));
        Assert.Null(changes.Current.Origin.Grain);
        Assert.DoesNotContain(changes.Current.Origin.PeerId!, cluster.Silos.Peer(0), StringComparison.Ordinal);
        Assert.True(await changes.MoveNextAsync());
        Assert.Equal((StateChangeKind.Written, 2L), (changes.Current.Kind, changes.Current.Value.Total));
        Assert.True(await changes.MoveNextAsync());
        Assert.Equal((StateChangeKind.Cleared, 0L), (changes.Current.Kind, changes.Current.Value.Total));
    }

    [Fact]
    public async Task A_watch_of_the_group_returns_the_changes_of_all_states_and_can_be_resumed_after_each()
    {
        var begun = await _group.GetState(_a).WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        var done = await _group.TransactAsync(new GroupTransaction().Write(_a, new Basket { Total = 2 }).Write(_b, new Basket { Total = 3 }), Cancelled);
        var seen = new List<(GrainId, long, long)>();
        await foreach (var change in _group.WatchAsync(begun, Cancelled))
        {
            if (change.Grain != _a.Grain && change.Grain != _b.Grain)
                continue;
            seen.Add((change.Grain, change.Version, _group.Read<Basket>(change).Value.Total));
            if (seen.Count == 2)
                break;
        }

        Assert.Equal([(_a.Grain, done.Version, 2L), (_b.Grain, done.Version, 3L)], seen);
    }

    [Fact]
    public async Task A_watch_without_a_version_starts_with_the_next_change()
    {
        var state = _group.GetState(_a);
        await state.WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        await using var changes = state.WatchAsync(null, stop.Token).GetAsyncEnumerator(stop.Token);
        var next = changes.MoveNextAsync().AsTask();
        while (!next.IsCompleted)
            await state.ApplyAsync(new Add(1), Cancelled); // Until the watch runs.
        Assert.True(await next);
        Assert.True(changes.Current.Value.Total > 1);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () =>
        {
            while (await changes.MoveNextAsync())
                continue;
        });
    }

    [Fact]
    public async Task Past_versions_of_a_state_can_be_read()
    {
        var state = _group.GetState(_a);
        var first = await state.WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        await state.WriteAsync(new Basket { Total = 2 }, null, Cancelled);
        var past = await state.ReadAtAsync(first, Cancelled);
        Assert.Equal((StateChangeKind.Written, 1L, first), (past.Kind, past.Value.Total, past.Version));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await state.ReadAtAsync(long.MaxValue, Cancelled));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await state.ReadAtAsync(0, Cancelled));
    }

    [Fact]
    public async Task Operations_that_the_leader_cannot_run_are_refused_and_the_replicas_stay_in_service()
    {
        var state = _group.GetState(_a);
        await state.WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await state.ApplyAsync<int>(new Ambiguous(), Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await state.WriteAsync(new Basket { Items = [new string('x', 9 << 20)] }, null, Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await state.WriteAsync(new Basket { Items = [new string('x', 33 << 20)] }, null, Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(async () => await state.WriteAsync(new Basket(), -1, Cancelled));

        // A state of another type.
        var stamped = new StateReference<Guid>(_a.Grain, _a.StateName);
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await _group.GetState(stamped).ApplyAsync(new Stamp(), Cancelled));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await _group.TransactAsync(new GroupTransaction().Write(_b, new Basket { Total = 3 }).Apply(stamped with { Grain = _b.Grain }, new Stamp()), Cancelled));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await _group.GetState(stamped).ReadAsync(cancellationToken: Cancelled));
        Assert.Equal(2, await state.ApplyAsync(new Add(1), Cancelled));
        for (var silo = 0; silo < 3; silo++)
            Assert.Null(cluster.Silos.Services(silo).GetRequiredService<IReplicationHost>().GetGroup("default").GetStatus().Fault);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_large_state_can_be_written_and_read()
    {
        var item = new string('x', 4 << 20);
        await _group.GetState(_a).WriteAsync(new Basket { Items = [item] }, null, Cancelled);
        Assert.Equal(item, (await _group.GetState(_a).ReadAsync(cancellationToken: Cancelled)).Items[0]);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Each_of_many_concurrent_calls_is_answered()
    {
        var state = _group.GetState(_a);
        await Task.WhenAll(Enumerable.Range(0, 300).Select(_ => state.ApplyAsync(new Add(1), Cancelled).AsTask()));
        var reads = await Task.WhenAll(Enumerable.Range(0, 300).Select(_ => state.ReadAsync(cancellationToken: Cancelled).AsTask()));
        Assert.All(reads, read => Assert.Equal(300, read.Total));
    }

    [Fact]
    public async Task Reads_and_Value_share_no_mutable_object_with_the_caller()
    {
        var state = _group.GetState(new StateReference<List<int>>(_a.Grain, "mutable"));
        List<int> written = [1];
        await state.WriteAsync(written, null, Cancelled);
        written.Add(2);
        (await state.ReadAsync(cancellationToken: Cancelled)).Add(3);

        Assert.Equal([1], state.Value);
        state.Value.Add(4);
        Assert.Equal([1], await state.ReadAsync(cancellationToken: Cancelled));
        Assert.Equal([1, 4], state.Value);
    }

    [Fact]
    public async Task Watches_beyond_the_limit_of_a_connection_are_refused()
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var watches = Enumerable.Range(0, Orleans.Replication.Model.WatchLimits.Basic + 1)
            .Select(_ => WatchAsync(_group.GetState(_a), stop.Token)).ToList();
        await Assert.ThrowsAsync<ReplicationBusyException>(() => watches[^1]);
        await _group.GetState(_a).WriteAsync(new Basket { Total = 1 }, null, Cancelled);
        foreach (var watch in watches.SkipLast(1))
            Assert.Equal(1, (await watch).Value.Total);

        // Those that ended made room.
        Assert.Equal(1, (await WatchAsync(_group.GetState(_a), stop.Token)).Value.Total);

        static async Task<StateChange<Basket>> WatchAsync(IReplicatedState<Basket> state, CancellationToken cancellationToken)
        {
            await foreach (var change in state.WatchAsync(0, cancellationToken))
                return change;
            throw new InvalidOperationException("The watch ended.");
        }
    }

    [Fact]
    public async Task A_missing_group_is_reported_without_waiting()
    {
        var services = await cluster.ConnectAsync(options => options.Seeds = [cluster.Silos.Peer(0)]);
        var unknown = services.GetRequiredKeyedService<IReplicationGroup>("precious");
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () =>
            await unknown.GetState(new StateReference<Basket>(_a.Grain, "basket", "precious")).ReadAsync(cancellationToken: Cancelled));
        Assert.Contains("has no replication group 'precious'", error.Message, StringComparison.Ordinal);
        Assert.Throws<ArgumentException>(() => unknown.GetState(_a));
        Assert.Equal("default", services.GetRequiredKeyedService<IReplicationGroup>("default").Name);
    }

    [Fact]
    public async Task A_client_with_a_wrong_token_or_cluster_gets_the_reason_and_nothing_is_written()
    {
        foreach (var (change, reason) in new (Action<Configuration.RaftAccessOptions>, string)[]
        {
            (options => options.AccessToken = "what nobody shares with them", "The caller's AccessToken differs from the one of this silo."),
            (options => options.ClusterId = "another", "The silo belongs to another cluster."),
        })
        {
            var services = await cluster.ConnectAsync(options =>
            {
                options.Seeds = [cluster.Silos.Peer(0), cluster.Silos.Peer(1)];
                change(options);
            });
            var state = services.GetRequiredService<IReplicationGroup>().GetState(_a);
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await state.WriteAsync(new Basket(), null, Cancelled));
            Assert.Contains(reason, error.Message, StringComparison.Ordinal);
            await Assert.ThrowsAsync<ReplicationConfigurationException>(async () =>
            {
                await foreach (var _ in state.WatchAsync(0, Cancelled))
                    continue;
            });
        }

        Assert.Equal(0, (await _group.GetState(_a).ReadVersionedAsync(cancellationToken: Cancelled)).Version);
    }

    [Fact]
    public async Task A_cancelled_call_ends_immediately()
    {
        using var given = new CancellationTokenSource();
        await given.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await _group.GetState(_a).ReadAsync(cancellationToken: given.Token));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await _group.GetState(_a).WriteAsync(new Basket(), null, given.Token));
    }

    private static StateReference<Basket> NewState() => new(GrainId.Create("remote", $"{Interlocked.Increment(ref _lastGrain)}"), "basket");
}
