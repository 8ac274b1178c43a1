using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Versions;

/// <summary>Tests folders that this software cannot read.</summary>
public sealed class OlderFolderTests
{
    [Fact]
    public async Task A_folder_with_an_older_format_is_refused_and_not_changed()
    {
        await using var cluster = new TestCluster(1);
        var member = cluster.Members[0];
        var folder = Path.Combine(member.Folder, "groups", "default");
        Directory.CreateDirectory(Path.Combine(folder, "log"));
        var members = """{ "Version": 1, "Cluster": "test", "Group": "default", "Member": "member-1", "Voters": ["member-1"], "Admitted": true, "LogBegun": true }""";
        await File.WriteAllTextAsync(Path.Combine(folder, "members"), members, TestContext.Current.CancellationToken);
        var refused = await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());
        Assert.False(refused.IsDamage);
        Assert.Contains("orleans-replication migrate FILE --from DIR DIR DIR", refused.Message, StringComparison.Ordinal);
        Assert.Equal(members, await File.ReadAllTextAsync(Path.Combine(folder, "members"), TestContext.Current.CancellationToken));
    }
}
