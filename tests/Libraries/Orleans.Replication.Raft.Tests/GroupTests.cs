using System.Buffers.Binary;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests;

public sealed class GroupTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task A_linearizable_read_on_every_member_returns_the_last_write(int members)
    {
        await using var cluster = await TestCluster.StartAsync(members);
        foreach (var writer in cluster.Members)
        {
            var result = await writer.Group.ProposeAsync(KeyValueTable.Put("key", "from " + writer.Id));
            Assert.Equal(CommandStatus.Ok, result.Status);
            Assert.True(result.Version > 0);
            foreach (var reader in cluster.Members)
                Assert.Equal("from " + writer.Id, await reader.ReadLinearizableAsync("key"));
        }
    }

    [Fact]
    public async Task Increments_from_all_members_are_counted_once()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        const int PerMember = 500;
        var results = await Task.WhenAll(cluster.Members.SelectMany(member =>
            Enumerable.Range(0, PerMember).Select(async _ => (await member.Group.ProposeAsync(KeyValueTable.Add("n"))).Payload)));
        var values = results.Select(payload => BinaryPrimitives.ReadInt64LittleEndian(payload.Span)).Order();
        Assert.Equal(Enumerable.Range(1, 3 * PerMember).Select(i => (long)i), values);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(4)]
    [InlineData(6)]
    [InlineData(7)]
    public void An_even_number_of_voters_or_more_than_five_is_refused(int voters)
    {
        var wrong = Assert.Throws<ArgumentException>(() => new TestCluster(voters).Members[0].StartAsync().GetAwaiter().GetResult());
        Assert.Contains("1, 3 or 5 members", wrong.Message, StringComparison.Ordinal);
    }
}
