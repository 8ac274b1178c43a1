using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>A member with damaged files does not take part. It never treats a lost log as an empty one, and never votes twice in a term (SAFETY 10).</summary>
public sealed class DamageTests
{
    private static RaftGroupOptions Refusing(RaftGroupOptions options) => new() { Voters = options.Voters, Tables = options.Tables, OnDamage = DamagePolicy.Refuse };

    [Theory]
    [InlineData("../../log/0000000001", DamageKind.Missing, "no record of this member's term and vote")]
    [InlineData("../../log/0000000001", DamageKind.Emptied, "file 1 has no valid header, or is too short")]
    [InlineData("../../log/0000000001", DamageKind.Truncated, "file 1 has no valid header, or is too short")]
    [InlineData("../../log/0000000001", DamageKind.Zeroed, "file 1 has no valid header, or is too short")]
    [InlineData("../../log/0000000001", DamageKind.ZeroedPage, "file 1 has a wrong checksum")]
    [InlineData("../../log/0000000001", DamageKind.FlippedBit, "checksum")]
    [InlineData("../../log", DamageKind.Missing, "its files are missing")]
    [InlineData("state/current", DamageKind.Missing, "'current' is missing")]
    [InlineData("state/current", DamageKind.Emptied, "does not contain a number")]
    [InlineData("state/1/CURRENT", DamageKind.Missing, "cannot be opened")]
    [Trait("Takes", "long")]
    public async Task A_member_with_damaged_files_does_not_start_and_reports_the_reason(string path, DamageKind kind, string why)
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        for (var i = 0; i < 80; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await member.StopAsync();
        Inflicted.On(Path.Combine(member.Folder, "groups", "default", path), kind);
        var refused = await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());
        Assert.True(refused.IsDamage);
        Assert.Contains("restore it from a backup", refused.Message, StringComparison.Ordinal);
        Assert.Contains(why, refused.Message.Replace(member.Folder, string.Empty, StringComparison.Ordinal).Replace("/groups/default/state/", string.Empty, StringComparison.Ordinal), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_log_that_ends_before_the_state_is_damaged()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await member.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await member.StopAsync();
        var log = Path.Combine(member.Folder, "log");
        var older = (await Task.WhenAll(Directory.GetFiles(log).Select(async path => (path, Bytes: await File.ReadAllBytesAsync(path))))).ToList();
        await member.StartAsync();
        for (var i = 0; i < 80; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await member.StopAsync();
        foreach (var (path, bytes) in older)
            await File.WriteAllBytesAsync(path, bytes);
        var refused = await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());
        Assert.Contains("but the state has applied entry", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_damaged_member_catches_up_after_its_folder_was_emptied()
    {
        await using var cluster = await TestCluster.StartAsync(3, Refusing);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var member = cluster.Followers.First();
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        await member.StopAsync();
        Inflicted.On(Path.Combine(member.Folder, "log", "0000000001"), DamageKind.Missing);
        await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());
        await member.StopAsync();
        member.Wipe();
        await member.StartAsync();
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        await member.WaitUntilVotingAsync();
    }
}
