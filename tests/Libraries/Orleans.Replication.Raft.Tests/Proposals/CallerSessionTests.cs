using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>The sessions that a member opens for callers without a replica.</summary>
public sealed class CallerSessionTests
{
    [Fact]
    public async Task Writes_continue_after_a_sweep_has_met_a_new_request_for_a_session()
    {
        var clock = new SweepClock();
        await using var cluster = new TestCluster(1);
        var member = cluster.Members[0];
        member.Time = clock;
        await member.StartAsync();
        await cluster.WaitForLeaderAsync();

        // The member needs a session of its own, and no waiting command.
        await member.Group.ProposeAsync(KeyValueTable.Add("n"));
        await Eventually.EndsAsync("the rise of the version", member.Group.Replica!.Upgrading);
        await Eventually.TrueAsync("the last sweep", () => clock.IsIdle);

        clock.HastenNextSweep();
        await Eventually.EndsAsync("the request for a session", Task.Run(() => member.Group.OpenSessionAsync(default)));

        Assert.True(clock.HasHastened);
        Assert.Equal(CommandStatus.Ok, (await member.Group.ProposeAsync(KeyValueTable.Add("n"))).Status);
    }

    /// <summary>Can run the proposer's timer before the thread that has set it continues, as on a busy machine.</summary>
    private sealed class SweepClock : TimeProvider
    {
        private int _unfinished;
        private bool _hastens;

        public bool IsIdle => Volatile.Read(ref _unfinished) == 0;

        public bool HasHastened { get; private set; }

        public void HastenNextSweep() => Volatile.Write(ref _hastens, true);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            return callback.Target is Proposer
                ? new SweepTimer(this, base.CreateTimer(_ => Sweep(), null, dueTime, period), Sweep)
                : base.CreateTimer(callback, state, dueTime, period);

            void Sweep()
            {
                callback(state);
                Interlocked.Decrement(ref _unfinished);
            }
        }

        private sealed class SweepTimer(SweepClock clock, ITimer timer, Action sweep) : ITimer
        {
            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                Interlocked.Increment(ref clock._unfinished);
                if (!Interlocked.Exchange(ref clock._hastens, false))
                    return timer.Change(dueTime, period);
                clock.HasHastened = true;
                sweep();
                return true;
            }

            public void Dispose() => timer.Dispose();

            public ValueTask DisposeAsync() => timer.DisposeAsync();
        }
    }
}
