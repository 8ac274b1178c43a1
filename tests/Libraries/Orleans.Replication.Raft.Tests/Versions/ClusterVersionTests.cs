using Orleans.Replication.Raft.Tests.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Versions;

/// <summary>The cluster version rises only when all members speak it, and then keeps older ones out (SAFETY 15).</summary>
public sealed class ClusterVersionTests
{
    private const int Old = ClusterVersions.Oldest;
    private const int New = ClusterVersions.Newest;

    private int _speaks = Old;
    private TimeSpan _hold = TimeSpan.FromDays(1);

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task A_new_group_starts_at_the_newest_version_and_marks_its_folders(int members)
    {
        await using var cluster = await TestCluster.StartAsync(members);

        await WaitForVersionAsync(cluster, New);
        foreach (var member in cluster.Members)
        {
            var format = Path.Combine(member.Folder, "format");
            await Eventually.TrueAsync("the folder's version", () => File.Exists(format));
            Assert.Equal($"{New}", await File.ReadAllTextAsync(format));
            Assert.Equal(New, MembersFile.Read(Path.Combine(BackupFolder.GroupOf(member.Folder), "members"))!.Version);
        }
    }

    [Fact]
    public async Task A_member_before_the_oldest_version_is_asked_for_a_full_stop_and_gets_no_data()
    {
        _speaks = New;
        await using var cluster = await TestCluster.StartAsync(3, Configure);
        var member = cluster.Followers.First();
        await member.StopAsync();
        member.Wipe();

        _speaks = Old - 1;
        await member.StartAsync();

        await Eventually.TrueAsync(
            "the reason", () => member.Group.GetStatus().WaitsFor?.Contains("take a backup, stop all silos", StringComparison.Ordinal) == true);
        Assert.Equal(0, member.Group.GetStatus().AppliedIndex);
    }

    [Fact]
    public async Task A_group_follows_a_rise_before_its_next_command()
    {
        var followed = Old;
        await using var cluster = await TestCluster.StartAsync(1, options => Configure(options) with { FollowedVersion = () => followed });
        await RestartAsync(cluster, New, [.. cluster.Members]);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "before"));
        Assert.Equal(Old, cluster.Leader.Group.ClusterVersion);

        followed = New;
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "after"));

        Assert.Equal(New, cluster.Leader.Group.ClusterVersion);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_version_stays_after_the_last_upgrade_and_nothing_new_is_stored()
    {
        using var backups = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(3, Configure);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));

        await RestartAsync(cluster, New, [.. cluster.Members]);
        await Eventually.TrueAsync("the hold time to run", () => cluster.Members.All(member => Keeper(member).Held > TimeSpan.FromSeconds(1)));

        var backup = await RaftBackup.VerifyAsync(await backups.BackUpAsync(cluster.Members[0]));
        Assert.Equal(Old, backup.Backup!.FormatVersion);
        Assert.All(cluster.Members, member => Assert.Equal($"{Old}", File.ReadAllText(Path.Combine(member.Folder, "format"))));
        await RestartAsync(cluster, Old, [.. cluster.Members]);
        Assert.Equal("value", await cluster.Members[2].ReadLinearizableAsync("key"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_group_that_was_founded_with_an_older_member_waits_for_the_hold_time()
    {
        await using var cluster = new TestCluster(3, Configure);
        await cluster.Members[0].StartAsync();
        _speaks = New;
        await Task.WhenAll(cluster.Members.Skip(1).Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        await Eventually.TrueAsync("the older one to be seen",
            () => cluster.Members.Skip(1).All(member => Keeper(member).Obstacles is [{ Speaks: Old }]));

        await RestartAsync(cluster, New, cluster.Members[0]);

        await Eventually.TrueAsync("the hold time to run", () => cluster.Members.All(member => Keeper(member).Held > TimeSpan.FromSeconds(2)));
        Assert.All(cluster.Members, member => Assert.Equal(Old, member.Group.GetStatus().ClusterVersion));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_version_rises_after_the_hold_time()
    {
        _hold = TimeSpan.FromSeconds(1);
        await using var cluster = await TestCluster.StartAsync(3, Configure);

        await RestartAsync(cluster, New, [.. cluster.Members]);

        await WaitForVersionAsync(cluster, New);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_command_names_members_that_are_older_or_silent_and_learners_count()
    {
        await using var cluster = await TestCluster.StartAsync(3, Configure);
        var learner = await cluster.StartNewMemberAsync([.. cluster.Members]);
        await cluster.Leader.Group.AddLearnerAsync(TestMember.Peer(learner.Id));
        await RestartAsync(cluster, New, [.. cluster.Members.Take(3)]);
        var group = cluster.Members[0].Group;
        await cluster.Members[2].StopAsync();

        var error = await Assert.ThrowsAsync<GroupUnavailableException>(() => group.RaiseClusterVersionAsync());

        Assert.Contains($"member-4 speaks versions up to {Old}", error.Message, StringComparison.Ordinal);
        Assert.Contains("member-3 does not answer", error.Message, StringComparison.Ordinal);
        Assert.Equal(Old, group.GetStatus().ClusterVersion);
        await RestartAsync(cluster, New, cluster.Members[2], learner);
        Assert.Equal(New, await group.RaiseClusterVersionAsync());
        Assert.Equal(New, await group.RaiseClusterVersionAsync());
        await WaitForVersionAsync(cluster, New);
    }

    [Fact]
    public async Task A_new_table_is_refused_until_the_version_has_risen_and_its_layout_is_stored()
    {
        await using var cluster = await TestCluster.StartAsync(1,
            options => Configure(options) with { Tables = [.. options.Tables, new NewTable()] });
        await RestartAsync(cluster, New, cluster.Members[0]);
        var (group, command) = (cluster.Members[0].Group, new Command("new", "key"u8.ToArray(), "value"u8.ToArray()));

        var error = await Assert.ThrowsAsync<CommandFailedException>(async () => await group.ProposeAsync(command));
        await group.RaiseClusterVersionAsync();

        Assert.Contains($"needs cluster version {New}", error.Message, StringComparison.Ordinal);
        Assert.Equal(CommandStatus.Ok, (await group.ProposeAsync(command)).Status);
        var stored = Keeper(cluster.Members[0]).Table;
        Assert.Equal((New, ClusterVersions.Unstated), (stored.LayoutOf("new"), stored.LayoutOf("kv")));
    }

    [Fact]
    public async Task After_the_rise_an_older_member_with_an_empty_folder_gets_the_reason_and_no_data()
    {
        _speaks = New;
        await using var cluster = await TestCluster.StartAsync(3, Configure);
        await WaitForVersionAsync(cluster, New);
        var member = cluster.Followers.First();
        await member.StopAsync();
        member.Wipe();

        _speaks = Old;
        await member.StartAsync();

        await Eventually.TrueAsync(
            "the reason", () => member.Group.GetStatus().WaitsFor?.Contains($"has risen to version {New}", StringComparison.Ordinal) == true);
        await cluster.Members.First(other => other != member).Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        Assert.Equal(0, member.Group.GetStatus().AppliedIndex);
        await RestartAsync(cluster, New, member);
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
    }

    [Fact]
    public async Task A_restored_group_keeps_the_version_of_its_backup()
    {
        using var backups = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(1);
        await WaitForVersionAsync(cluster, New);
        var member = cluster.Members[0];
        var backup = await backups.BackUpAsync(member);
        await member.StopAsync();
        member.Wipe();

        var restored = await BackupFolder.RestoreAsync(backup, member.Folder, member.Id, [member.Id]);

        Assert.Equal(New, restored.Backup.FormatVersion);
        Assert.Equal(New, MembersFile.Read(Path.Combine(BackupFolder.GroupOf(member.Folder), "members"))!.Version);
        await member.StartAsync();
        Assert.Equal(New, member.Group.GetStatus().ClusterVersion);
    }

    internal static Task WaitForVersionAsync(TestCluster cluster, int version) =>
        Eventually.TrueAsync($"version {version}", () => cluster.Members.All(member => member.Group.GetStatus().ClusterVersion == version));

    private static VersionKeeper Keeper(TestMember member) => member.Group.Replica!.Versions;

    private RaftGroupOptions Configure(RaftGroupOptions options) => options with { NewestVersion = _speaks, UpgradeHoldTime = _hold };

    private async Task RestartAsync(TestCluster cluster, int speaks, params TestMember[] members)
    {
        _speaks = speaks;
        foreach (var member in members)
        {
            await member.StopAsync();
            await member.StartAsync();
            await cluster.WaitForLeaderAsync();
        }
    }

    private sealed class NewTable : IVersionedTable
    {
        public string Name => "new";

        public int Layout => New;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            state.Put(context.Key, context.Payload.Span);
            return CommandOutcome.Ok();
        }
    }
}
