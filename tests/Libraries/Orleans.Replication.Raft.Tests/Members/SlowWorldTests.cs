using System.Collections.Concurrent;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Disk;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests elections and leaders with slow disks and links (SAFETY S19, S20), and the silence of members.</summary>
public sealed class SlowWorldTests
{
    private static readonly RaftGroupOptions Options = new() { Voters = [], Tables = [] };
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    [Fact]
    [Trait("Takes", "long")]
    public async Task With_slow_disks_a_leader_stays_and_a_lost_one_is_replaced() =>
        await Task.WhenAll(LeaderStaysAsync(), LostLeaderIsReplacedAsync());

    [Fact]
    public void Election_timeouts_grow_with_round_trips_and_failed_elections_and_return_to_the_settings()
    {
        var pace = new ElectionPace(Options);
        pace.OnLeader(Second);
        Assert.True(pace.Range(default).Min > 2 * Second);
        pace.OnCandidate(Second);
        var first = pace.Range(default).Max;
        pace.OnCandidate(Second);
        Assert.Equal(2 * first, pace.Range(default).Max);
        pace.OnLeader(Second / 1000);
        Assert.Equal((Options.MinElectionTimeout, Options.MaxElectionTimeout), pace.Range(default));

        pace.OnGivingWay(default);
        Assert.True(pace.Range(Second).Min > Options.MaxElectionTimeout);
        Assert.Equal(Options.MinElectionTimeout, pace.Range(100 * Second).Min);
    }

    [Fact]
    public void One_pause_is_not_taken_for_a_far_link()
    {
        var time = new FakeTimeProvider();
        var contact = new PeerContact(Options, time);
        var pause = 11 * Second;

        time.Advance(pause);
        contact.OnAnswer(new(), new(), pause);
        Assert.Equal(Options.MaxElectionTimeout, contact.Measure(pace => pace.RoundTrip));

        // This request was under way at the same time.
        contact.OnAnswer(new(), new(), pause);
        Assert.Equal(Options.MaxElectionTimeout, contact.Measure(pace => pace.RoundTrip));

        time.Advance(pause);
        contact.OnAnswer(new(), new(), pause);
        Assert.Equal(pause, contact.Measure(pace => pace.RoundTrip));
    }

    [Fact]
    public void A_leader_gives_way_only_if_other_voters_could_do_better()
    {
        FollowerFact fast = new(default, false, true), slow = new(2 * Second, false, true), stalled = new(default, true, false);
        Assert.True(GiveWayRule.IsDiskTooSlow(2 * Second, Second, 3, [fast, fast]));
        Assert.False(GiveWayRule.IsDiskTooSlow(2 * Second, Second, 3, [fast, slow]));
        Assert.False(GiveWayRule.IsDiskTooSlow(2 * Second, Second, 3, [fast]));
        Assert.True(GiveWayRule.IsStalled(3, [stalled, stalled]));
        Assert.False(GiveWayRule.IsStalled(3, [stalled, fast]));
        Assert.False(GiveWayRule.IsStalled(3, [stalled]));
        Assert.True(GiveWayRule.IsStalled(3, [stalled with { HasFailedForLong = true }]));
        Assert.True(GiveWayRule.IsStalled(5, [stalled, fast]));
    }

    [Theory]
    [InlineData(false, 12)]
    [InlineData(true, 2)]
    public void A_new_leader_continues_the_silence_of_a_member_unless_a_voter_has_heard_of_it(bool wasHeard, int seconds)
    {
        var time = new FakeTimeProvider();
        var members = GroupConfiguration.Of([TestMember.Peer("dead")]);
        MemberSilence first = new(Options, time), next = new(Options, time);
        next.Learn(Lead(first, term: 1, 10));
        next.Lower(wasHeard ? new Silences() : null);
        Assert.Equal(TimeSpan.Zero, next.Of(2, "dead"));
        Lead(next, term: 2, 2);
        Assert.Equal(seconds * Second, next.Of(2, "dead"));

        Append Lead(MemberSilence leader, long term, int left)
        {
            for (; ; time.Advance(Second))
            {
                var heartbeat = new Append { Term = term };
                leader.Report(heartbeat, members, _ => false);
                if (left-- == 0)
                    return heartbeat;
            }
        }
    }

    /// <summary>All times are long, so that only the disks could cause an election, and not a pause of the process.</summary>
    private static async Task LeaderStaysAsync()
    {
        await using var cluster = new TestCluster(3, options => options with
        {
            MinElectionTimeout = 4 * Second,
            MaxElectionTimeout = 6 * Second,
            AppendTimeout = 13 * Second,
            ProposalTimeout = 60 * Second,
        });
        var disks = await StartAsync(cluster);
        var leader = await cluster.WaitForLeaderAsync();
        var term = leader.Group.GetStatus().Term;

        disks.ForEach(disk => disk.FlushTime = 8 * Second);
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "slow"));
        disks.ForEach(disk => disk.FlushTime = TimeSpan.Zero);

        Assert.Equal((true, term), (leader.IsLeader, leader.Group.GetStatus().Term));
    }

    private static async Task LostLeaderIsReplacedAsync()
    {
        await using var cluster = new TestCluster(3, options => options with { ProposalTimeout = 60 * Second });
        var disks = await StartAsync(cluster);
        disks.ForEach(disk => disk.FlushTime = 1.2 * Second);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "slow"));

        var leader = cluster.Leader;
        cluster.Network.Hang(leader.Id);
        await cluster.Members.First(member => member != leader).Group.ProposeAsync(KeyValueTable.Put("key", "after"));
        disks.ForEach(disk => disk.FlushTime = TimeSpan.Zero);
        cluster.Network.Resume();
    }

    private static async Task<List<FaultyDisk>> StartAsync(TestCluster cluster)
    {
        var disks = new ConcurrentDictionary<TestMember, FaultyDisk>();
        foreach (var member in cluster.Members)
            member.Starting = node => node.Logs.OpenDisk = folder => disks[member] = new FaultyDisk(new LogDisk(folder));
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForSettingsAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "fast"));
        return [.. disks.Values];
    }
}
