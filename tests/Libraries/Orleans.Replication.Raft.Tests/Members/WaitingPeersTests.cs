using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests the list of processes that wait to join, which has a limited size.</summary>
public sealed class WaitingPeersTests
{
    private static readonly GroupConfiguration Members = GroupConfiguration.Of([TestMember.Peer("member")]);
    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void A_process_waits_from_its_first_request_with_its_last_address_until_it_is_a_member()
    {
        var waiting = new WaitingPeers(_time);
        var since = _time.GetUtcNow();
        Assert.True(waiting.Add(TestMember.Peer("later")));
        _time.Advance(WaitingPeers.Patience);
        Assert.True(waiting.Add(TestMember.Peer("a")));
        Assert.True(waiting.Add(TestMember.Peer("later") with { EndPoint = new System.Net.DnsEndPoint("elsewhere", 7) }));
        var listed = waiting.Except(Members);
        Assert.Equal(["later", "a"], listed.Select(peer => peer.Peer.Id));
        Assert.Equal(since, listed[0].Since);
        Assert.Equal(new System.Net.DnsEndPoint("elsewhere", 7), listed[0].Peer.EndPoint);
        Assert.Equal(["a"], waiting.Except(GroupConfiguration.Of([TestMember.Peer("later")])).Select(peer => peer.Peer.Id));
    }

    [Fact]
    public void A_process_that_stops_asking_is_removed_from_the_list()
    {
        var waiting = new WaitingPeers(_time);
        waiting.Add(TestMember.Peer("stopped"));
        _time.Advance(WaitingPeers.Patience);
        Assert.Single(waiting.Except(Members));
        _time.Advance(TimeSpan.FromMilliseconds(1));
        Assert.Empty(waiting.Except(Members));
    }

    [Fact]
    public void The_list_is_limited_but_waiting_processes_can_repeat_their_request()
    {
        var waiting = new WaitingPeers(_time);
        for (var i = 0; i < WaitingPeers.MaxPeers; i++)
            Assert.True(waiting.Add(TestMember.Peer("peer-" + i)));
        Assert.False(waiting.Add(TestMember.Peer("one-more")));
        Assert.True(waiting.Add(TestMember.Peer("peer-0")));
        Assert.Equal(WaitingPeers.MaxPeers, waiting.Except(Members).Count);
        _time.Advance(WaitingPeers.Patience + TimeSpan.FromMilliseconds(1));
        Assert.True(waiting.Add(TestMember.Peer("one-more")));
        Assert.Single(waiting.Except(Members));
    }
}
