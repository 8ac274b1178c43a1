using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.DotNextFaults;

namespace Orleans.Replication.Raft.Tests.Wire;

/// <summary>
/// The engine may call a member for a short time after its removal, when its connections are closed already. Regression: an unexpected exception ended the engine's heartbeats, and
/// the leader lost its followers without noticing.
/// </summary>
public sealed class ClosedChannelTests
{
    private readonly TestNetwork _network = new();

    [Fact]
    public async Task A_closed_RaftChannel_reports_the_peer_as_unavailable()
    {
        var channel = new RaftChannel(ScriptedPeer.Channel(_network.Dialler("me", "raft")));
        await channel.DisposeAsync();
        await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(new RaftRequest { Vote = new Vote() }, TimeSpan.FromSeconds(30), CancellationToken.None).AsTask());
    }

    [Fact]
    public async Task A_closed_GroupChannel_reports_the_peer_as_unavailable()
    {
        var channel = new GroupChannel(ScriptedPeer.Channel(_network.Dialler("me", "group")));
        await channel.DisposeAsync();
        var error = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(new GroupRequest(), TimeSpan.FromSeconds(30), CancellationToken.None));
        Assert.True(error.NothingSent);
    }

    /// <summary>Regression: a wait for a disposed semaphore never ends, in spite of its time limit. So the engine waited forever for a removed member.</summary>
    [Fact]
    public async Task A_call_that_waits_for_a_closed_channel_fails()
    {
        await using var peer = new ScriptedVoter(_network, ScriptedPeer.Id, ScriptedVoter.Ignore);
        var channel = new RaftChannel(ScriptedPeer.Channel(_network.Dialler("me", "raft")));
        var calls = Enumerable.Range(0, 3).Select(_ => channel.CallAsync(new RaftRequest { Append = new Append() }, TimeSpan.FromMinutes(10), CancellationToken.None).AsTask()).ToArray();
        await channel.DisposeAsync();
        foreach (var call in calls)
            await Assert.ThrowsAsync<PeerUnavailableException>(() => call.WaitAsync(TimeSpan.FromSeconds(30)));
    }
}
