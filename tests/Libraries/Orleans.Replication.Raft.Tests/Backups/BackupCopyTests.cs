using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>Writing a backup can take hours. Meanwhile, its shard may move to another silo.</summary>
public sealed class BackupCopyTests
{
    private const string Name = "orders.7";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_sealed_backup_outlasts_its_replica(bool comesBack)
    {
        using var folder = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        using var pinned = (await AddWithRecordAsync(member)).PinBackup();
        await pinned.SealAsync();

        await member.Node.RemoveGroupAsync(Name, Cancelled);
        if (comesBack)
            await AddWithRecordAsync(member);
        await using (var file = File.Create(folder["backup"]))
            await pinned.WriteAsync(file, Cancelled);

        await RequireRecordAsync(folder["backup"]);
        Assert.Empty(CopiesOf(member));
    }

    [Fact]
    public async Task The_backup_of_one_group_outlasts_its_replica()
    {
        using var folder = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        var group = await AddWithRecordAsync(member);

        using var destination = new SlowDestination(() => member.Node.RemoveGroupAsync(Name, Cancelled));
        await group.BackupAsync(destination, Cancelled);

        Assert.Equal(RaftRole.Stopped, group.GetStatus().Role);
        await File.WriteAllBytesAsync(folder["backup"], destination.ToArray(), Cancelled);
        await RequireRecordAsync(folder["backup"]);
        Assert.Empty(CopiesOf(member));
    }

    [Fact]
    public async Task The_next_start_deletes_the_copy_of_an_interrupted_backup()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        using var pinned = (await AddWithRecordAsync(member)).PinBackup();
        await pinned.SealAsync();
        await member.StopAsKilledAsync();
        Assert.Single(CopiesOf(member));

        await member.StartAsync();
        Assert.Empty(CopiesOf(member));
    }

    internal static string[] CopiesOf(TestMember member) =>
        Directory.GetDirectories(member.Folder, "backup-copies").SelectMany(Directory.GetDirectories).ToArray();

    private static async Task<RaftGroup> AddWithRecordAsync(TestMember member)
    {
        var group = await member.Node.AddGroupAsync(
            new() { Name = Name, Voters = [TestMember.Peer(member.Id)], Tables = [new KeyValueTable()] }, Cancelled);
        await group.WaitForLeaderAsync(Cancelled);
        await group.ProposeAsync(KeyValueTable.Put("key", "value"), Cancelled);
        return group;
    }

    private static async Task RequireRecordAsync(string backup)
    {
        var verified = await RaftBackup.VerifyAsync(backup, cancellationToken: Cancelled);
        Assert.Empty(verified.Problems);
        Assert.Equal(1, verified.Records["kv"]);
    }

    /// <summary>Lets something happen before it accepts its first bytes.</summary>
    private sealed class SlowDestination(Func<Task> first) : MemoryStream
    {
        public override async ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            if (Length == 0)
                await first();
            await base.WriteAsync(buffer, cancellationToken);
        }
    }
}
