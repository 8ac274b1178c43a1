using System.Buffers.Binary;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Proposals;

public sealed class SessionExpiryTests
{
    /// <summary>The group has ended the session of a member that was silent for a long time. The member's commands must still be applied once, in a new session.</summary>
    [Fact]
    public async Task Commands_of_an_expired_session_are_applied_once_in_a_new_session()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var (silent, busy) = (cluster.Followers.First(), cluster.Leader);
        await silent.Group.ProposeAsync(KeyValueTable.Add("n"));

        // Sessions expire when a new session is opened. Here, a restarted member opens one.
        await busy.Group.SetTimeAsync(busy.Group.Time + TimeSpan.FromHours(2));
        var other = cluster.Followers.Last();
        await other.StopAsync();
        await other.StartAsync();
        await other.Group.ProposeAsync(KeyValueTable.Put("other", "value"));

        var results = await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => silent.Group.ProposeAsync(KeyValueTable.Add("n")).AsTask()));
        Assert.Equal(
            Enumerable.Range(2, 20).Select(i => (long)i),
            results.Select(result => BinaryPrimitives.ReadInt64LittleEndian(result.Payload.Span)).Order());
        await busy.Group.ReadBarrierAsync();
    }
}
