using System.Collections.Concurrent;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.DotNextFaults;
using Orleans.Replication.Raft.Tests.Members;
using Orleans.Replication.Raft.Tests.Wire;

namespace Orleans.Replication.Raft.Tests;

/// <summary>Tests the heartbeats that quiescent groups share. A group with a short election timeout must not wait until the next heartbeat of a group with a long one.</summary>
public sealed class SharedHeartbeatsTests : IAsyncDisposable
{
    private static readonly TimeSpan Long = TimeSpan.FromDays(1);

    private readonly TestNetwork _network = new();
    private readonly PatientClock _clock = new();
    private readonly SharedHeartbeats _heartbeats;

    public SharedHeartbeatsTests() => _heartbeats = new(ScriptedPeer.Connect(_network.Dialler("me", "raft")), () => 1, _clock);

    public ValueTask DisposeAsync() => _heartbeats.DisposeAsync();

    [Fact]
    public async Task A_leader_sends_the_heartbeats_of_an_added_group_at_once()
    {
        var sent = new ConcurrentQueue<string>();
        await using var peer = new ScriptedVoter(_network, "peer", request =>
        {
            foreach (var heartbeat in request.Heartbeats.Groups)
                sent.Enqueue(heartbeat.Group);
            return new();
        });
        _heartbeats.Add(Member("patient", Long));
        await Eventually.TrueAsync("the first heartbeat", () => sent.Contains("patient"));

        _heartbeats.Add(Member("hasty", TimeSpan.FromSeconds(1)));
        await Eventually.TrueAsync("the heartbeat of the added group", () => sent.Contains("hasty"));
    }

    [Fact]
    public async Task A_follower_checks_the_heartbeats_of_an_added_group_in_time()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var engine = (DotNextEngine)cluster.Leader.Group.Replica!.Engine;
        _heartbeats.Watch(new ElectionTimer(engine), Long);
        await Eventually.TrueAsync("the first check", () => !_clock.Timers.IsEmpty);

        _heartbeats.Watch(new ElectionTimer(engine), TimeSpan.FromSeconds(3));
        await Eventually.TrueAsync("an earlier check", () => _clock.Timers.Any(timer => timer <= TimeSpan.FromSeconds(1)));
    }

    private static PeerMember Member(string group, TimeSpan electionTimeout) => new(
        TestMember.Peer("peer"),
        new TestOwner { SharedHeartbeat = new() { Group = group, Term = 1 } },
        new RaftGroupOptions { Name = group, Voters = [], Tables = [], MinElectionTimeout = electionTimeout },
        log: null!,
        snapshots: null!,
        elections: null,
        replication: null,
        TimeProvider.System);

    /// <summary>The real clock, but its long timers never end. So a loop that waits for the next heartbeat of a group with a long election timeout only continues when it is woken.</summary>
    private sealed class PatientClock : TimeProvider
    {
        /// <summary>The times of all timers so far.</summary>
        public ConcurrentQueue<TimeSpan> Timers { get; } = [];

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Timers.Enqueue(dueTime);
            return base.CreateTimer(callback, state, dueTime < TimeSpan.FromSeconds(10) ? dueTime : Timeout.InfiniteTimeSpan, period);
        }
    }
}
