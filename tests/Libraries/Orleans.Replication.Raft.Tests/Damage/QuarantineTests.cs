using System.Text;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>If a member's files are damaged, its peers restore the data. The member does not vote or answer until then (SAFETY 10, 12).</summary>
public sealed class QuarantineTests
{
    [Fact]
    public async Task Damaged_files_are_moved_to_quarantine_at_the_start_and_the_peers_restore_the_data()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var member = cluster.Followers.First();
        await member.ReadLinearizableAsync("key");
        await member.StopAsync();
        Inflicted.On(Path.Combine(member.Folder, "log", "0000000001"), DamageKind.Missing);
        var damaged = MembersFile.Read(Path.Combine(member.Folder, "groups", "default", "members"))!.Folder;

        // Without its peers, the member does not take part.
        cluster.Network.Isolate(member.Id, cluster.Ids);
        await member.StartAsync();
        var status = member.Group.GetStatus();
        Assert.Equal(RaftRole.Learner, status.Role);
        Assert.Contains("no record of this member's term and vote", status.Quarantine, StringComparison.Ordinal);

        cluster.Network.Heal();
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        await Eventually.TrueAsync(
            "the member to vote",
            () => member.Group.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null });
        var quarantine = Directory.GetDirectories(Path.Combine(member.Folder, "groups", "default"), "quarantine-*").Single();
        Assert.Equal(damaged, MembersFile.Read(Path.Combine(quarantine, "members"))!.Folder);
        Assert.Contains("no record of this member's term and vote", await File.ReadAllTextAsync(Path.Combine(quarantine, "reason.txt")), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task Damage_during_operation_is_repaired_without_a_restart(bool leads)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var member = leads ? cluster.Leader : cluster.Followers.First();
        member.Group.Replica!.Health.Fail("A test's damage.", RaftStorageException.Damage("It is as if a checksum were wrong."));
        await Eventually.TrueAsync("the quarantine", () => Directory.GetDirectories(Path.Combine(member.Folder, "groups", "default"), "quarantine-*").Length == 1);
        await Eventually.TrueAsync(
            "the member to vote again",
            () => member.Group.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null });
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        Assert.Equal(CommandStatus.Ok, (await member.Group.ProposeAsync(KeyValueTable.Put("key", "next"))).Status);
        await cluster.Members.First(other => other != member && !other.IsLeader).StopAsync();
        Assert.Equal("next", await member.ReadLinearizableAsync("key"));
    }

    /// <summary>The third member is stopped. If the two damaged members counted as new, they would be a majority: they would found a new group, and all data would be lost.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Two_damaged_members_do_not_found_a_new_group()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        foreach (var member in cluster.Members)
            await member.ReadLinearizableAsync("key");
        var damaged = cluster.Members.Take(2).ToList();
        foreach (var member in cluster.Members)
            await member.StopAsync();
        foreach (var member in damaged)
            Inflicted.On(Path.Combine(member.Folder, "log", "0000000001"), DamageKind.Missing);
        foreach (var member in damaged)
            await member.StartAsync();
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => damaged[0].Group.WaitForLeaderAsync(patience.Token));
        Assert.All(damaged, member => Assert.Equal(RaftRole.Learner, member.Group.GetStatus().Role));

        // A member whose disk was emptied by hand does not found a new group with them either.
        await damaged[1].StopAsync();
        damaged[1].Wipe();
        await damaged[1].StartAsync();
        using var again = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => damaged[1].Group.WaitForLeaderAsync(again.Token));
    }

    [Fact]
    public async Task An_exception_in_a_table_does_not_count_as_damage()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var member = cluster.Followers.First();
        member.Group.Replica!.Health.Fail("A test's bug.", new InvalidOperationException("A bug."));
        Assert.Equal(RaftRole.Stopped, member.Group.GetStatus().Role);
        Assert.Empty(Directory.GetDirectories(Path.Combine(member.Folder, "groups", "default"), "quarantine-*"));
    }

    /// <summary>At damaged data, an iterator ends without an error. The error must be read separately.</summary>
    [Fact]
    public void Damage_in_a_table_file_is_found_when_it_is_read()
    {
        var folder = Directory.CreateTempSubdirectory("raft-state-").FullName;
        var table = StateKeys.Table("kv");
        using (var written = StateStore.Open(folder))
        {
            var batch = new StateBatch();
            for (var i = 0; i < 1000; i++)
                batch.Set(
                    [.. table, .. Encoding.UTF8.GetBytes(i.ToString("D4", System.Globalization.CultureInfo.InvariantCulture))],
                    StateRecordFormat.Encode(1, new byte[100]));
            written.Commit(batch, new AppliedPosition(1, 1, 1, default));
        }

        var file = Directory.GetFiles(Path.Combine(folder, "1"), "*.sst").Single();
        var bytes = File.ReadAllBytes(file);
        bytes[bytes.Length / 2] ^= 1;
        File.WriteAllBytes(file, bytes);
        var state = StateStore.Open(folder);
        var failures = new List<Exception>();
        state.Failed = failures.Add;
        Assert.True(Assert.Throws<RaftStorageException>(() => state.Scan(table).Count()).IsDamage);
        Assert.Single(failures);
        Assert.True(Assert.Throws<RaftStorageException>(() => Enumerable.Range(0, 1000).Select(i => state.Get((byte[])[.. table, .. Encoding.UTF8.GetBytes(i.ToString("D4", System.Globalization.CultureInfo.InvariantCulture))])).Count(value => value is not null)).IsDamage);
        state.Dispose();
        Directory.Delete(folder, recursive: true);
    }
}
