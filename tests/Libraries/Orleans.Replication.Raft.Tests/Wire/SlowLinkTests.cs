using System.Collections.Concurrent;
using Google.Protobuf;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Wire;

/// <summary>A time limit measures the time without progress, and a retry keeps what it has achieved (SAFETY S7).</summary>
public sealed class SlowLinkTests
{
    private const int LargeBytes = 3 << 20;

    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(1);
    private static readonly string Large = new('x', LargeBytes);

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_write_that_needs_longer_than_the_limit_crosses_each_link_once()
    {
        await using var cluster = await TestCluster.StartAsync(3, Patient);

        // After an election, or a pause that is longer than the limit, the write would be sent again.
        await cluster.PinLeaderAsync();
        var delivered = 0L;

        // Each link needs about 12 s, and the limit of a pinned leader is 4 s.
        cluster.Network.Delivering = (_, bytes) =>
        {
            Interlocked.Add(ref delivered, bytes);
            return Task.Delay(bytes / 256);
        };

        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("large", Large));

        await cluster.ReplicasAreEqualAsync();
        Assert.InRange(Interlocked.Read(ref delivered), 2L * LargeBytes, 5L * LargeBytes / 2);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task An_entry_arrives_although_no_connection_lasts_long_enough_for_it()
    {
        await using var cluster = await TestCluster.StartAsync(3, Patient);
        await cluster.KeepLeaderAsync();
        var delivered = new ConcurrentDictionary<TestConnection, int>();
        cluster.Network.Delivering = (connection, bytes) =>
        {
            if (delivered.AddOrUpdate(connection, bytes, (_, before) => before + bytes) > LargeBytes / 3)
                connection.Abort();
            return Task.CompletedTask;
        };

        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("large", Large));

        await Eventually.TrueAsync("the entry on all members", () => cluster.Members.All(member => member.Read("large") == Large));
        Assert.InRange(delivered.Values.Sum(), 2 * LargeBytes, 4 * LargeBytes);
    }

    [Fact]
    public async Task An_append_waits_while_the_peer_works_on_it_and_no_longer()
    {
        // Only the test moves the clock, so a pause of the process cannot use up the limit.
        var (clock, step) = (new SteppedClock(), Limit * 0.6);
        clock.Stop();
        var (questions, arrived) = (0, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        await using var peer = new ScriptedPeer(new(), async (_, connection) =>
        {
            connection.IsWorking = () => Interlocked.Increment(ref questions) <= 3;
            while (await connection.ReadAsync() is not null)
                arrived.TrySetResult(); // The request gets no answer.
        });
        await using var channel = new RaftChannel(
            ScriptedPeer.Connect(peer.Dialler, clock).CreateChannel(ScriptedPeer.Peer, Purpose.Replication, () => new()));
        var call = channel.CallAsync(Append(10), Limit, CancellationToken.None).AsTask();
        await Eventually.EndsAsync("the request to arrive", arrived.Task);

        for (var i = 0; i < 3; i++)
        {
            clock.Step(step);
            await Eventually.TrueAsync("the peer to report its work", () => channel.HasProgressedWithin(TimeSpan.Zero));
        }

        clock.Step(step);
        await Eventually.TrueAsync("the fourth question", () => Volatile.Read(ref questions) == 4);
        Assert.False(call.IsCompleted);
        clock.Step(step);

        await Assert.ThrowsAsync<PeerUnavailableException>(() => Eventually.EndsAsync("the call to end", call));
        Assert.Equal(4, Volatile.Read(ref questions));
        Assert.True(channel.HasProgressedWithin(TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public void Pieces_after_a_gap_are_ignored_and_the_oldest_bodies_make_room()
    {
        var bodies = new ArrivingBodies(TimeProvider.System);
        Assert.Equal((0u, 4u, 4u, 4u, 6u), (Add(1, 4), Add(1, 0), Add(1, 5), Add(1, 0), Add(1, 2)));
        Assert.Null(bodies.Complete("peer", new() { Body = 1 }));
        Assert.Throws<ProtocolViolationException>(() => Add(1, 7));
        for (var id = 2u; id < 300; id++)
            Add(id, 0);
        Assert.Equal((0u, 8u), (Add(1, 6), Add(299, 4)));

        uint Add(ulong id, uint offset) =>
            bodies.Add("peer", new() { Body = id, Length = 10, Offset = offset, Content = ByteString.CopyFrom(new byte[4]) });
    }

    private static RaftGroupOptions Patient(RaftGroupOptions options) =>
        options with { AppendTimeout = Limit, ProposalTimeout = TimeSpan.FromMinutes(2) };

    private static RaftRequest Append(int bytes) =>
        new() { Append = new() { Entries = { new Entry { Payload = ByteString.CopyFrom(new byte[bytes]) } } } };
}
