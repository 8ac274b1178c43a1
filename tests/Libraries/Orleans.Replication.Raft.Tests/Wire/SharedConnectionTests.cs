using System.Collections.Concurrent;
using Google.Protobuf;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Wire;

/// <summary>Tests that groups share their connections, and do not disturb each other.</summary>
public sealed class SharedConnectionTests
{
    private static readonly TimeSpan Short = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan Long = TimeSpan.FromSeconds(20);

    private readonly TestNetwork _network = new();

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_number_of_connections_does_not_depend_on_the_number_of_groups()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var groups = await Task.WhenAll(
            from number in Enumerable.Range(0, 8)
            from member in cluster.Members
            select member.Node.AddGroupAsync(new() { Name = $"group{number}", Voters = [.. cluster.Ids.Select(TestMember.Peer)], Tables = [new KeyValueTable()] }));
        await Eventually.TrueAsync("all leaders", () => groups.All(group => group.GetStatus().Leader is not null));
        foreach (var group in groups)
            await group.ProposeAsync(KeyValueTable.Put("key", "value"));

        await Eventually.TrueAsync("at most three connections from each member to each other one", () => cluster.Network.Connections <= 3 * 3 * 2);
    }

    /// <summary>Software of version 2 accepts every channel, and states no version.</summary>
    [Fact]
    public async Task The_answers_of_an_older_peer_do_not_count()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
                await connection.EchoAsync(request);
        });
        var connections = ScriptedPeer.Connect(peer.Dialler);
        await using var channel = new RaftChannel(
            connections.CreateChannel(ScriptedPeer.Peer, Purpose.Election, () => new(), () => ClusterVersions.Oldest));
        var vote = new RaftRequest { Vote = new() { Term = 7 } };

        foreach (var _ in (string[])["on the first channel", "on a new channel"])
        {
            var error = await Assert.ThrowsAsync<PeerUnavailableException>(async () => await channel.CallAsync(vote, Long, CancellationToken.None));
            Assert.Contains("take a backup, stop all silos", error.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_channel_that_is_reset_or_disposed_does_not_end_the_requests_of_others()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            var first = await connection.ReadAsync();
            while (await connection.ReadAsync() is { } request)
            {
                if (request.Raft.Vote.Term != 3)
                    continue;
                await connection.EchoAsync(first!);
                await connection.EchoAsync(request);
            }
        });
        var connections = ScriptedPeer.Connect(peer.Dialler);
        await using RaftChannel patient = Channel(connections), hasty = Channel(connections), last = Channel(connections);
        var waiting = CallAsync(patient, 1, Long);
        await Assert.ThrowsAsync<PeerUnavailableException>(() => CallAsync(hasty, 2, Short));
        await hasty.DisposeAsync();
        await Task.Delay(SharedConnection.ProbeTimeout * 1.5);

        Assert.Equal((3, 1), (await CallAsync(last, 3, Long), await waiting));
        Assert.Equal(1, peer.Connections);
    }

    [Fact]
    public async Task A_connection_without_any_answer_is_replaced()
    {
        await using var peer = new ScriptedPeer(_network, async (number, connection) =>
        {
            if (number == 1)
                await Task.Delay(Timeout.Infinite, connection.Stopping);
            while (await connection.ReadAsync() is { } request)
                await connection.EchoAsync(request);
        });
        await using var channel = new RaftChannel(ScriptedPeer.Channel(peer.Dialler));
        for (var attempt = 0; attempt < 200 && peer.Connections < 2; attempt++)
            await Record.ExceptionAsync(() => CallAsync(channel, 1, Short));
        Assert.Equal(2, await CallAsync(channel, 2, Long));
    }

    [Fact]
    public async Task A_channel_that_the_peer_has_closed_opens_again_without_a_failure()
    {
        var opens = new ConcurrentQueue<bool>();
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
            {
                opens.Enqueue(request.Open is not null);
                await (request.Open is null ? connection.AnswerAsync(request, Handshake.Refuse(ServedChannel.IsClosed)) : connection.EchoAsync(request));
            }
        });
        await using var channel = new RaftChannel(ScriptedPeer.Channel(peer.Dialler));
        Assert.Equal((1, 2), (await CallAsync(channel, 1, Long), await CallAsync(channel, 2, Long)));
        Assert.Equal([true, false, true], opens);
    }

    [Fact]
    public async Task Votes_do_not_wait_behind_entries_or_snapshots()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            if (await connection.ReadAsync() is { Open.Purpose: Purpose.Election } request)
                await connection.EchoAsync(request);
            await Task.Delay(Timeout.Infinite, connection.Stopping);
        });
        var connections = ScriptedPeer.Connect(peer.Dialler);
        await using RaftChannel entries = Channel(connections, Purpose.Replication), snapshots = Channel(connections, Purpose.Snapshot), votes = Channel(connections);
        var blocked = Task.WhenAny(CallAsync(entries, 1, Long), CallAsync(snapshots, 2, Long));
        Assert.Equal(3, await CallAsync(votes, 3, Long));
        Assert.False(blocked.IsCompleted);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Large_requests_of_many_groups_on_a_slow_link_all_succeed_and_let_small_ones_pass()
    {
        const int Groups = 50;
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            for (var position = 0; await connection.ReadAsync() is { } request; position++)
            {
                await Task.Delay(Short);
                await connection.AnswerAsync(request, new() { Raft = new() { Term = position } });
            }
        });
        var connections = ScriptedPeer.Connect(peer.Dialler);
        var large = new RaftRequest { Append = new() { Entries = { new Entry { Payload = ByteString.CopyFrom(new byte[1 << 20]) } } } };
        var catchingUp = Task.WhenAll(Enumerable.Range(0, Groups).Select(async _ =>
        {
            await using var channel = Channel(connections);
            await channel.CallAsync(large, Short * Groups * 0.6, CancellationToken.None);
        }));

        await using var small = Channel(connections);
        Assert.InRange(await CallAsync(small, 1, Long), 0, Groups / 2);
        await catchingUp;
    }

    private static RaftChannel Channel(PeerConnections connections, Purpose purpose = Purpose.Election) => new(connections.CreateChannel(ScriptedPeer.Peer, purpose, () => new()));

    private static async Task<long> CallAsync(RaftChannel channel, long term, TimeSpan timeout) => (await channel.CallAsync(new() { Vote = new() { Term = term } }, timeout, CancellationToken.None)).Term;
}
