using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>The holds and the pinned states from which a backup of several groups is made.</summary>
public sealed class HoldTests(HoldTests.Members members) : IClassFixture<HoldTests.Members>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private TestCluster Cluster => members.Cluster;

    [Fact]
    public async Task Writes_wait_for_the_end_of_a_hold_also_on_the_next_leader()
    {
        var follower = Cluster.Followers.First();
        await follower.Group.ProposeAsync(HoldTable.Begin("long", HoldTable.MaxLimit), Cancelled);
        var writes = Cluster.Members.Select(member => member.Group.ProposeAsync(KeyValueTable.Put(member.Id, "held"), Cancelled).AsTask()).ToList();
        await Cluster.MakeLeaderAsync(follower);

        // These commands keep the cluster alive. They reach the leader after the writes, or in one message with them.
        foreach (var member in Cluster.Members)
            Assert.Equal(CommandStatus.Rejected, (await member.Group.ProposeAsync(HoldTable.End("another"), Cancelled)).Status);
        Assert.DoesNotContain(writes, write => write.IsCompleted);
        Assert.Null(await follower.ReadLinearizableAsync(follower.Id, Cancelled));

        Assert.Equal(CommandStatus.Ok, (await follower.Group.ProposeAsync(HoldTable.End("long"), Cancelled)).Status);
        Assert.All(await Task.WhenAll(writes), result => Assert.Equal(CommandStatus.Ok, result.Status));
    }

    [Fact]
    public async Task A_hold_ends_by_itself_and_its_owner_learns_of_that()
    {
        var group = Cluster.Followers.First().Group;
        await group.ProposeAsync(HoldTable.Begin("short", TimeSpan.FromMilliseconds(30)), Cancelled);
        await group.ProposeAsync(KeyValueTable.Put("after", "the limit"), Cancelled);
        Assert.Equal(CommandStatus.Rejected, (await group.ProposeAsync(HoldTable.End("short"), Cancelled)).Status);
        Assert.Equal(CommandStatus.Rejected, (await group.ProposeAsync(HoldTable.Begin("endless", TimeSpan.MaxValue), Cancelled)).Status);
    }

    [Fact]
    public async Task A_pinned_backup_has_exactly_the_state_at_its_pin()
    {
        using var folder = new BackupFolder();
        var group = Cluster.Leader.Group;
        await group.ProposeAsync(KeyValueTable.Put("changed", "before"), Cancelled);
        await group.ProposeAsync(KeyValueTable.Put("deleted", "before"), Cancelled);
        using var pinned = group.PinBackup();
        await group.BackupAsync(folder["plain"], Cancelled);

        await group.ProposeAsync(KeyValueTable.Put("changed", new string('x', 2 << 20)), Cancelled);
        await group.ProposeAsync(KeyValueTable.Delete("deleted"), Cancelled);
        await group.ProposeAsync(KeyValueTable.Put("added", "after"), Cancelled);
        await using (var file = File.Create(folder["pinned"]))
            await pinned.WriteAsync(file, Cancelled);

        Assert.Equal((await pinned.SealAsync()).Bytes, new FileInfo(folder["pinned"]).Length);
        Assert.Equal(await ReadAsync("plain"), await ReadAsync("pinned"));

        async Task<List<string>> ReadAsync(string name)
        {
            var state = Directory.CreateDirectory(folder[name + "-state"]).FullName;
            Assert.Empty((await BackupFile.UnpackAsync(folder[name], state, Cancelled)).Verification.Problems);
            List<string> all = [];
            Database.ReadAll(state, (key, value) => all.Add($"{Convert.ToHexString(key)} {Convert.ToHexString(value)}"));
            return all;
        }
    }

    public sealed class Members : IAsyncLifetime
    {
        internal TestCluster Cluster { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            Cluster = await TestCluster.StartAsync(
                3, options => options with { Tables = [.. options.Tables, new HoldTable()], ProposalTimeout = TimeSpan.FromMinutes(1) });
            await Eventually.TrueAsync(
                "the version and the settings to be written",
                () => Cluster.Members.All(member => member.Group.ClusterVersion == ClusterVersions.Newest
                    && member.Group.Replica!.State.Scan(StateKeys.Table(SettingsTable.TableName)).Any()));
        }

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
