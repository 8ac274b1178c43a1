using System.Collections.Concurrent;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Log;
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
    private readonly SharedHeartbeats _heartbeats;

    public SharedHeartbeatsTests() => _heartbeats = new(ScriptedPeer.Connect(_network.Dialler("me", "raft")), () => SharedHeartbeats.ManyGroups, TimeProvider.System);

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
        var engine = ((DotNextEngine)cluster.Leader.Group.Replica!.Engine).Context.Cluster;
        _heartbeats.TryPause(new ElectionTimer(engine), new(TimeProvider.System), Long);
        await Task.Delay(100);

        var series = new HeartbeatSeries(TimeProvider.System);
        _heartbeats.TryPause(new ElectionTimer(engine), series, TimeSpan.FromMilliseconds(300));
        await Eventually.TrueAsync("the heartbeats to count as lost", () => !series.TryExtend(series.Last));
    }

    [Fact]
    public async Task A_leader_repeats_a_list_until_a_group_changes()
    {
        var repeats = new ConcurrentQueue<bool>();
        await using var peer = new ScriptedVoter(_network, "peer", request =>
        {
            repeats.Enqueue(request.Heartbeats.Repeat);
            return new() { Result = 1 };
        });
        _heartbeats.Add(Member("group", TimeSpan.FromMilliseconds(600)));
        await Eventually.TrueAsync("a repetition", () => repeats.LastOrDefault());
        repeats.Clear();
        _heartbeats.OnChanged();
        await Eventually.TrueAsync("a list, and then a repetition", () => repeats.Contains(false) && repeats.Last());
    }

    [Fact]
    public async Task S9_A_refused_repetition_does_not_extend_the_lease()
    {
        await using var peer = new ScriptedVoter(_network, "peer", _ => new() { Result = 1, PromiseTicks = 1 });
        var lease = new LeaderLease(new() { Voters = [], Tables = [] }, "me", LeaseClock.Of(TimeProvider.System));
        var voters = Leases.LeaderLeaseTests.Voters("me", "peer");
        var leadership = new LeaderTerm(term: 1, firstIndex: 1);
        _heartbeats.Add(Member("group", TimeSpan.FromMilliseconds(600), lease.Add("peer")));
        await Eventually.TrueAsync("a confirmation", () => lease.SinceConfirmed(leadership, voters) is not null);
        peer.Become(_ => new() { RefusedGroups = { "group" } });
        var refusing = TimeSpan.FromSeconds(1);
        await Task.Delay(refusing * 1.1);
        Assert.True(lease.SinceConfirmed(leadership, voters) >= refusing);
    }

    [Fact]
    public void S9_A_repetition_either_prevents_a_vote_or_is_refused()
    {
        var time = new FakeTimeProvider();
        var promise = new VotePromise(new() { Voters = [], Tables = [] }, time);
        foreach (var arrivesFirst in (bool[])[true, false])
        {
            var series = new HeartbeatSeries(time);
            time.Advance(promise.TryRenew(term: 1, series)!.Value * 2);
            if (arrivesFirst)
                Assert.True(series.TryExtend(series.Now));
            Assert.Equal(arrivesFirst, promise.Binds);
            Assert.False(series.TryExtend(series.Now));
        }
    }

    private static PeerMember Member(string group, TimeSpan electionTimeout, LeaderLease.Voter? lease = null) => new(
        TestMember.Peer("peer"),
        new TestOwner(),
        new TestOwner { SharedHeartbeat = new() { Group = group, Term = 1 } },
        new RaftGroupOptions { Name = group, Voters = [], Tables = [], MinElectionTimeout = electionTimeout },
        log: null!,
        new PeerChannels(Elections: null, Replication: null, Snapshots: null!),
        lease,
        LeaseClock.Of(TimeProvider.System));
}
