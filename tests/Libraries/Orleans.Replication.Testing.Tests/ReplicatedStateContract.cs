using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>What every <see cref="IReplicatedState{TState}"/> does. Each test has a state of its own.</summary>
public abstract class ReplicatedStateContract
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    private readonly StateReference<Tally> _reference = new(GrainId.Create("tally", Guid.NewGuid().ToString()), "tally");

    private IReplicatedState<Tally> State => field ??= Create(_reference);

    [Fact]
    public async Task A_state_that_was_never_written_is_a_new_object_with_version_0()
    {
        Assert.Equal(new(new Tally(), 0), await State.ReadVersionedAsync());
        Assert.Equal((new Tally(), 0L, _reference), (State.Value, State.Version, State.Reference));
    }

    [Theory]
    [InlineData(ReadConsistency.Linearizable)]
    [InlineData(ReadConsistency.Lease)]
    [InlineData(ReadConsistency.Stale)]
    public async Task Each_operation_uses_the_previous_state_and_later_reads_include_it(ReadConsistency consistency)
    {
        for (var total = 1; total <= 5; total++)
        {
            Assert.Equal(total, await State.ApplyAsync(new Add(1)));
            Assert.Equal(total, State.Value.Total);
            Assert.Equal(total, await State.ReadAsync(tally => tally.Total, consistency));
            Assert.Equal(new(State.Value, State.Version), await State.ReadStaleAsync(Patience));
            Assert.Equal(new(State.Value, State.Version), await State.ReadRecentAsync(Patience));
        }
    }

    [Fact]
    public async Task An_operation_does_not_see_the_request_context_and_its_caller_keeps_it()
    {
        RequestContext.Set("tenant", "acme");

        Assert.False(await State.ApplyAsync(new HasTenant()));
        Assert.Equal("acme", RequestContext.Get("tenant"));
    }

    [Fact]
    public async Task Versions_increase_even_after_a_clear()
    {
        var first = await State.WriteAsync(new() { Total = 1 });
        Assert.Equal(first, State.Version);
        Assert.True(await State.ClearAsync());
        Assert.Equal(new(new Tally(), 0), await State.ReadVersionedAsync());
        Assert.False(await State.ClearAsync());
        Assert.True(await State.WriteAsync(new() { Total = 2 }, expectedVersion: 0) > first);
    }

    [Fact]
    public async Task A_wrong_expected_version_is_refused_and_changes_nothing()
    {
        var missing = await Assert.ThrowsAsync<VersionMismatchException>(async () => await State.WriteAsync(new(), 7));
        var version = await State.WriteAsync(new() { Total = 1 }, expectedVersion: 0);
        var exists = await Assert.ThrowsAsync<VersionMismatchException>(async () => await State.WriteAsync(new(), 0));
        await Assert.ThrowsAsync<VersionMismatchException>(async () => await State.ClearAsync(version + 1));

        Assert.Equal((7L, 0L), (missing.ExpectedVersion, missing.ActualVersion));
        Assert.Equal((0L, version), (exists.ExpectedVersion, exists.ActualVersion));
        Assert.Equal((1L, version), (State.Value.Total, State.Version));
        Assert.True(await State.ClearAsync(version));
    }

    [Fact]
    public async Task An_operation_that_throws_changes_nothing_even_if_it_has_changed_its_object()
    {
        var version = await State.WriteAsync(new() { Total = 1 });

        var rejected = await Assert.ThrowsAsync<OperationRejectedException>(async () => await State.ApplyAsync(new Add(-2)));

        Assert.Equal(("Not enough.", typeof(InvalidOperationException).FullName), (rejected.Message, rejected.ErrorType));
        Assert.True(rejected.IsCausedBy<SystemException>());
        Assert.Equal(new(new Tally { Total = 1 }, version), await State.ReadVersionedAsync());
    }

    [Fact]
    public async Task An_operation_that_returns_the_same_state_does_not_change_the_version()
    {
        await State.ApplyAsync(new Add(0));
        Assert.Equal(0, State.Version);
        var version = await State.WriteAsync(new() { Total = 1 });
        await State.ApplyAsync(new Add(0));
        Assert.Equal(version, State.Version);
    }

    [Fact]
    public async Task A_write_stores_a_copy_and_an_operation_does_not_change_what_was_read()
    {
        var written = new Tally { Total = 1 };
        await State.WriteAsync(written);
        written.Total = 100;
        var read = await State.ReadAsync();

        Assert.Equal(2, await State.ApplyAsync(new Add(1)));
        Assert.Equal(1, read.Total);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task Changing_an_object_that_was_handed_out_changes_no_later_read(int total)
    {
        var written = new Tally { Total = total };
        var version = total == 0 ? 0 : await State.WriteAsync(written);
        Func<ValueTask<Tally>>[] reads =
        [
            () => State.ReadAsync(),
            () => State.ReadAsync(tally => tally, ReadConsistency.Lease),
            async () => (await State.ReadVersionedAsync(ReadConsistency.Stale)).Value,
            async () => (await State.ReadStaleAsync(Patience)).Value,
            async () => version == 0 ? new() : (await State.ReadAtAsync(version)).Value,
            async () => version == 0 ? new() : (await State.WatchAsync(0).FirstAsync()).Value,
        ];
        written.Total = -1;
        foreach (var read in reads)
            (await read()).Total = -2;

        Assert.Equal(total, State.Value.Total);
        State.Value.Total = -3;
        foreach (var read in reads)
            Assert.Equal(total, (await read()).Total);
    }

    [Fact]
    public async Task Value_is_one_object_for_a_version_and_can_be_written()
    {
        for (var total = 1; total <= 2; total++)
        {
            State.Value.Total++;
            await State.ReadAsync();
            await State.WriteAsync(State.Value);
            Assert.Equal(total, (await State.ReadAsync()).Total);
        }
    }

    [Fact]
    public async Task A_changed_initial_state_does_not_return_after_a_clear()
    {
        State.Value.Total++;
        await State.WriteAsync(State.Value);
        await State.ClearAsync();

        Assert.Equal(0, State.Value.Total);
    }

    [Fact]
    public async Task An_operation_gets_its_grain_its_version_and_the_time()
    {
        var (index, time, grain) = await State.ApplyAsync(new Append(1));

        Assert.Equal((State.Version, _reference.Grain), (index, grain));
        Assert.InRange(time, DateTimeOffset.UtcNow - Patience, DateTimeOffset.UtcNow + Patience);
    }

    [Fact]
    public async Task Concurrent_operations_are_each_applied_once()
    {
        var state = State;
        var totals = await Task.WhenAll(Enumerable.Range(0, 200).Select(_ => Task.Run(() => state.ApplyAsync(new Add(1)).AsTask())));

        Assert.Equal(Enumerable.Range(1, 200).Select(total => (long)total), totals.Order());
    }

    [Fact]
    public async Task Invalid_operations_are_refused_with_the_reason()
    {
        var missing = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            async () => await State.ApplyAsync(new WithoutSerializer()));
        var twice = await Assert.ThrowsAsync<OperationRejectedException>(async () => await State.ApplyAsync<int>(new Ambiguous()));

        Assert.Contains("[GenerateSerializer]", missing.Message, StringComparison.Ordinal);
        Assert.Contains("exactly once", twice.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_change_that_is_too_large_is_refused()
    {
        await Assert.ThrowsAsync<ArgumentException>(async () => await State.WriteAsync(new() { Text = new('x', 9 << 20) }));
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await State.ApplyAsync(new Append(9 << 20)));

        Assert.Equal(0, State.Version);
        Assert.Equal(1, await State.ApplyAsync(new Add(1)));
    }

    [Fact]
    public async Task Invalid_arguments_are_refused()
    {
        await Assert.ThrowsAsync<ArgumentNullException>(async () => await State.ApplyAsync<int>(null!));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await State.ReadAsync((ReadConsistency)9));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await State.ReadStaleAsync(TimeSpan.FromTicks(-1)));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await State.ReadRecentAsync(TimeSpan.FromTicks(-1)));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await State.ReadAtAsync(0));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await State.ReadAtAsync(long.MaxValue));
        Assert.Throws<ArgumentOutOfRangeException>(() => State.WatchAsync(-1));
    }

    [Fact]
    public async Task A_cancelled_call_throws()
    {
        var cancelled = new CancellationToken(canceled: true);

        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await State.ApplyAsync(new Add(1), cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await State.ReadAsync(null, cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await State.WatchAsync(0, cancelled).FirstAsync(cancelled));
    }

    [Fact]
    public async Task A_watch_returns_each_change_after_its_version_once()
    {
        var first = await State.WriteAsync(new() { Total = 1 });
        await State.ApplyAsync(new Add(0));
        await State.ClearAsync();
        await State.ApplyAsync(new Add(5));

        var all = await State.WatchAsync(0).Take(3).ToListAsync().AsTask().WaitAsync(Patience);
        var later = await State.WatchAsync(first).Take(2).ToListAsync().AsTask().WaitAsync(Patience);

        Assert.Equal(
            [(StateChangeKind.Written, 1L), (StateChangeKind.Cleared, 0L), (StateChangeKind.Written, 5L)],
            all.Select(change => (change.Kind, change.Value.Total)));
        Assert.Equal((first, State.Version), (all[0].Version, all[2].Version));
        Assert.Equal(all[1..], later);
    }

    [Fact]
    public async Task A_watch_without_a_version_waits_for_the_next_change_until_it_is_cancelled()
    {
        await State.ApplyAsync(new Add(1));
        using var stop = new CancellationTokenSource(Patience);
        await using var watch = State.WatchAsync(null, stop.Token).GetAsyncEnumerator();
        var next = watch.MoveNextAsync();

        await State.ApplyAsync(new Add(1));
        Assert.True(await next);
        Assert.Equal(2, watch.Current.Value.Total);

        var last = watch.MoveNextAsync();
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(last.AsTask);
    }

    [Fact]
    public async Task An_earlier_version_can_be_read()
    {
        var first = await State.WriteAsync(new() { Total = 1 });
        await State.ClearAsync();
        var last = await State.WriteAsync(new() { Total = 2 });

        Assert.Equal(1, (await State.ReadAtAsync(first)).Value.Total);
        Assert.Equal(StateChangeKind.Cleared, (await State.ReadAtAsync(last - 1)).Kind);
        Assert.Equal(2, (await State.ReadAtAsync(last)).Value.Total);
    }

    [Fact]
    public async Task Changes_that_are_no_longer_kept_are_replaced_by_the_current_state()
    {
        var first = await State.WriteAsync(new());
        for (var batch = 0; batch < 21; batch++)
            await Task.WhenAll(Enumerable.Range(0, 500).Select(_ => State.ApplyAsync(new Add(1)).AsTask()));

        var change = await State.WatchAsync(first).FirstAsync();

        Assert.Equal((StateChangeKind.Compacted, 10_500L), (change.Kind, change.Value.Total));
        await Assert.ThrowsAsync<VersionNotKeptException>(async () => await State.ReadAtAsync(first));
    }

    protected abstract IReplicatedState<Tally> Create(StateReference<Tally> reference);
}

/// <summary>The contract, on a silo.</summary>
public sealed class RealStateTests(RealStateTests.Silo silo) : ReplicatedStateContract, IClassFixture<RealStateTests.Silo>
{
    protected override IReplicatedState<Tally> Create(StateReference<Tally> reference) =>
        silo.Cluster.GetSiloServiceProvider().GetRequiredService<IReplicationGroup>().GetState(reference);

    public sealed class Silo : IAsyncLifetime
    {
        public InProcessTestCluster Cluster { get; } = new InProcessTestClusterBuilder(1).AddRaftReplication().Build();

        public async ValueTask InitializeAsync() => await Cluster.DeployAsync();

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}

/// <summary>The contract, and what only a state in memory does.</summary>
public sealed class InMemoryStateTests : ReplicatedStateContract
{
    [Fact]
    public async Task A_grain_needs_no_silo_and_states_are_independent()
    {
        var grain = new TallyGrain(new InMemoryReplicatedState<Tally>());

        Assert.Equal(3, await grain.Add(3));
        Assert.Equal(0, new InMemoryReplicatedState<Tally>().Version);
    }

    [Fact]
    public async Task Operations_get_the_time_of_the_clock_which_never_goes_back()
    {
        var clock = new FakeTimeProvider();
        var state = new InMemoryReplicatedState<Tally>(timeProvider: clock);
        clock.Advance(TimeSpan.FromDays(1));
        var now = clock.GetUtcNow();

        Assert.Equal(now, (await state.ApplyAsync(new Append(1))).Item2);
        clock.AdjustTime(now.AddHours(-1));
        Assert.Equal(now, (await state.ApplyAsync(new Append(1))).Item2);
    }

    [Fact]
    public async Task A_state_without_a_serializer_is_refused_with_the_remedy()
    {
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            async () => await new InMemoryReplicatedState<WithoutSerializer>().WriteAsync(new()));

        Assert.Contains("[GenerateSerializer]", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_test_can_configure_the_serializer()
    {
        var isConfigured = false;
        _ = new InMemoryReplicatedState<Tally>(configureSerializer: _ => isConfigured = true);
        Assert.True(isConfigured);
    }

    protected override IReplicatedState<Tally> Create(StateReference<Tally> reference) => new InMemoryReplicatedState<Tally>(reference);
}
