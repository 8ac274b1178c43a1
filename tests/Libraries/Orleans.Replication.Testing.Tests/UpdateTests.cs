using System.Reflection;

namespace Orleans.Replication.Testing.Tests;

public sealed class UpdateTests
{
    private static readonly StateReference<Tally> Reference = new(GrainId.Create("tally", "1"), "tally");

    private readonly InMemoryReplicationGroup _group = new();

    private IReplicatedState<Tally> State => field ??= _group.GetState(Reference);

    /// <summary>The same state, as another activation has it.</summary>
    private IReplicatedState<Tally> Other => field ??= _group.GetState(Reference);

    [Fact]
    public async Task An_update_starts_again_when_another_write_came_first()
    {
        List<long> seen = [];

        var written = await State.UpdateAsync(async tally =>
        {
            seen.Add(tally.Total);
            if (seen.Count < 3)
                await Other.ApplyAsync(new Add(10));
            return tally with { Total = tally.Total + 1 };
        });

        Assert.Equal([0, 10, 20], seen);
        Assert.Equal((21L, 21L), (written.Total, State.Value.Total));
    }

    [Fact]
    public async Task The_result_is_that_of_the_attempt_that_was_written()
    {
        var won = await State.UpdateWithResultAsync(async tally =>
        {
            if (tally.Total > 0)
                return (tally, false);
            Assert.True(await Other.UpdateWithResultAsync(same => (same with { Total = 2 }, same.Total == 0)));
            return (tally with { Total = 1 }, true);
        });

        Assert.Equal((false, 2L), (won, State.Value.Total));
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task A_failed_update_does_not_change_the_object_that_reads_share(bool isInGroup, bool exists)
    {
        var credit = isInGroup
            ? _group.GetState(new StateReference<Credit>(Reference.Grain, "credit"))
            : new InMemoryReplicatedState<Credit>();
        if (exists)
            await credit.OverwriteAsync(new());
        var shared = await credit.ReadAsync();

        await Assert.ThrowsAsync<IOException>(async () => await credit.UpdateAsync(s => s.SpendAndFail()));
        await Assert.ThrowsAsync<IOException>(async () => await credit.UpdateWithResultAsync(s => (s.SpendAndFail(), 1)));

        Assert.Same(shared, await credit.ReadAsync());
        Assert.Equal((0, 0), (shared.Spent, (await credit.UpdateAsync(s => s)).Spent));
    }

    [Fact]
    public async Task Updates_through_one_object_take_turns_so_none_is_repeated()
    {
        var runs = 0;

        await Task.WhenAll(Enumerable.Range(0, 90).Select(_ => State.UpdateAsync(async tally =>
        {
            Interlocked.Increment(ref runs);
            await Task.Yield();
            return tally with { Total = tally.Total + 1 };
        }).AsTask()));

        Assert.Equal((90, 90L), (runs, State.Value.Total));
    }

    [Fact]
    public async Task After_the_time_limit_the_mismatch_is_thrown()
    {
        await Assert.ThrowsAsync<VersionMismatchException>(async () => await State.UpdateAsync(
            async tally => tally with { Total = -await Other.ApplyAsync(new Add(1)) }, timeLimit: TimeSpan.Zero));

        Assert.Equal(1, State.Value.Total);
    }

    [Fact]
    public async Task An_update_that_gets_no_turn_in_time_is_refused()
    {
        await Assert.ThrowsAsync<ReplicationBusyException>(async () => await State.UpdateAsync(
            async _ => await State.UpdateAsync(inner => inner, timeLimit: TimeSpan.Zero)));

        Assert.Equal(0, State.Version);
    }

    [Fact]
    public async Task An_exception_of_the_lambda_is_not_retried_and_frees_the_turn()
    {
        var runs = 0;

        await Assert.ThrowsAsync<VersionMismatchException>(
            async () => await State.UpdateAsync(Tally (_) => throw new VersionMismatchException(++runs, 0)));

        Assert.Equal((1, 0L), (runs, State.Version));
        Assert.Equal(2, (await State.UpdateAsync(tally => tally with { Total = 2 })).Total);
    }

    [Fact]
    public async Task A_cancelled_update_writes_nothing_and_a_waiting_one_does_not_run()
    {
        using var cancel = new CancellationTokenSource();
        var finish = new TaskCompletionSource<Tally>();
        var running = State.UpdateAsync(_ => finish.Task, cancellationToken: cancel.Token).AsTask();
        var waiting =
            State.UpdateAsync(Tally (_) => throw new InvalidOperationException(), cancellationToken: cancel.Token).AsTask();

        await cancel.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        finish.SetResult(new());

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
        Assert.Equal(0, State.Version);
    }

    [Fact]
    public async Task A_write_with_an_unknown_outcome_is_not_repeated()
    {
        var state = DispatchProxy.Create<IReplicatedState<Tally>, LostAnswers>();
        ((LostAnswers)state).Inner = State;

        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(
            async () => await state.UpdateAsync(tally => tally with { Total = tally.Total + 1 }));

        Assert.Equal(1, State.Value.Total);
    }

    [Fact]
    public async Task The_lambda_runs_on_the_scheduler_of_the_caller_as_a_grain_needs_it()
    {
        var scheduler = new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler;

        var seen = await Task.WhenAll(Enumerable.Range(0, 10).Select(
            _ => Task.Factory.StartNew(UpdateAsync, CancellationToken.None, TaskCreationOptions.None, scheduler).Unwrap()));

        Assert.All(seen, one => Assert.Same(scheduler, one));

        async Task<TaskScheduler?> UpdateAsync()
        {
            TaskScheduler? current = null;
            await State.UpdateAsync(async tally =>
            {
                current = TaskScheduler.Current;
                await Task.Yield();
                return tally;
            });
            return current;
        }
    }

    [Fact]
    public async Task A_negative_time_limit_is_refused() =>
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(
            async () => await State.UpdateAsync(tally => tally, TimeSpan.FromSeconds(-1)));

    /// <summary>Each write happens, and then times out.</summary>
    public class LostAnswers : DispatchProxy
    {
        public IReplicatedState<Tally>? Inner { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            var result = targetMethod!.Invoke(Inner, args);
            return targetMethod.Name == nameof(Inner.WriteAsync)
                ? throw new ReplicationOutcomeUnknownException("Timed out.") : result;
        }
    }
}

/// <summary>It has no public setter, so reads share it.</summary>
[GenerateSerializer, Immutable, Alias("Updates.Credit")]
public sealed class Credit
{
    [Id(0)] public int Spent { get; private set; }

    public Credit SpendAndFail() => throw new IOException($"Shipment {++Spent} has failed.");
}
