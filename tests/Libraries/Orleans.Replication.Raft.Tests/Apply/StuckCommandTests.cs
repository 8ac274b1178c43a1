using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Apply;

/// <summary>If the code of a table never returns, only this command is affected.</summary>
public sealed class StuckCommandTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_command_that_never_ends_is_rejected_and_other_commands_continue()
    {
        using var release = new ManualResetEventSlim();
        await using var cluster = await TestCluster.StartAsync(3, options => options with
        {
            Tables = [new BlockingTable(release.Wait)],

            // A thread that gets no processor looks stuck too. With a short limit, another command would be rejected.
            EvaluationTimeout = TimeSpan.FromSeconds(4),
            ProposalTimeout = TimeSpan.FromSeconds(60),
        });

        // A member can stop only after its commands have ended.
        using var end = new Ending(release.Set);
        foreach (var member in cluster.Members)
        {
            var commands = Enumerable.Range(0, 20).Select(i => member.Group.ProposeAsync(i == 10 ? KeyValueTable.Put("stuck", "") : KeyValueTable.Add("n")).AsTask()).ToList();
            var refused = await Assert.ThrowsAsync<CommandFailedException>(() => commands[10]);
            Assert.Contains("EvaluationTimeout", refused.Message, StringComparison.Ordinal);
            commands.RemoveAt(10);
            await Task.WhenAll(commands);
        }

        // The command is not in the log, so it does not delay a restart either.
        foreach (var member in cluster.Members)
        {
            await member.StopAsync();
            await member.StartAsync();
        }

        await cluster.WaitForLeaderAsync();
        var last = await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Add("n"));
        Assert.Equal(58, BitConverter.ToInt64(last.Payload.Span));
        release.Set();
        await cluster.ReplicasAreEqualAsync();
        Assert.Null(cluster.Members[0].Read("stuck"));
    }

    [Fact]
    public async Task A_pause_of_the_process_gets_no_command_rejected()
    {
        var clock = new PausingClock();
        await using var cluster = await TestCluster.StartAsync(1, options => options with
        {
            Tables = [new BlockingTable(clock.Pause)],
            EvaluationTimeout = PausingClock.Limit,
            ProposalTimeout = 4 * PausingClock.Limit,
        });
        var member = cluster.Members[0];
        await member.StopAsync();
        member.Time = clock;
        await member.StartAsync();
        await cluster.WaitForLeaderAsync();

        for (var i = 0; i < 2; i++)
            Assert.Equal(CommandStatus.Ok, (await member.Group.ProposeAsync(KeyValueTable.Put("stuck", "no"))).Status);
        Assert.Equal(2, clock.Pauses);
    }

    /// <summary>After a pause, the timer of the limit runs before the paused thread continues.</summary>
    private sealed class PausingClock : TimeProvider
    {
        /// <summary>No other timer has this time.</summary>
        public static readonly TimeSpan Limit = TimeSpan.FromSeconds(37);

        private readonly SteppedClock _clock = new();
        private Action? _onLimit;

        public int Pauses { get; private set; }

        public void Pause()
        {
            Pauses++;
            _clock.Step(Limit);
            _onLimit!();
        }

        public override long GetTimestamp() => _clock.GetTimestamp();

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            new WatchedTimer(base.CreateTimer(callback, state, dueTime, period), () => _onLimit = () => callback(state));

        private sealed class WatchedTimer(ITimer timer, Action onSetToLimit) : ITimer
        {
            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                if (dueTime == Limit)
                    onSetToLimit();
                return timer.Change(dueTime, period);
            }

            public void Dispose() => timer.Dispose();

            public ValueTask DisposeAsync() => timer.DisposeAsync();
        }
    }

    private sealed class Ending(Action end) : IDisposable
    {
        public void Dispose() => end();
    }

    /// <summary>A command for the key "stuck" does not return before <paramref name="block"/>.</summary>
    private sealed class BlockingTable(Action block) : IReplicatedTable
    {
        private readonly KeyValueTable _table = new();

        public string Name => _table.Name;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            if (context.Key.SequenceEqual("stuck"u8))
                block();
            return _table.Apply(context, state);
        }
    }
}
