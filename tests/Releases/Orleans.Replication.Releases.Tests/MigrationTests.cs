using System.Globalization;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Raft;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>The way of the data of format 1 into the current code, with the folders that the real build has written.</summary>
public sealed partial class MigrationTests : IDisposable
{
    private const string Pointer = "orleans-replication migrate FILE --from DIR DIR DIR";

    private readonly ReleaseData _data = new("43a1c2b");

    private string[] Stopped => Silos.FoldersIn(_data["stopped"]);

    private string[] Killed => Silos.FoldersIn(_data["killed"]);

    private string Backup => _data["migrated"];

    public void Dispose() => _data.Dispose();

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_silo_refuses_the_folder_and_changes_nothing()
    {
        // Also where 'members' is lost: the rest must not be taken for damage, and moved to quarantine.
        File.Delete(Path.Combine(Killed[0], "groups", "default", "members"));
        File.Delete(Path.Combine(Killed[0], "groups", "other", "members"));
        var before = Describe("killed");
        var refused = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            () => Silos.StartAsync(_data["killed"], format: 1, FreePorts.Take(Silos.PortCount)));
        Assert.Contains(Pointer, refused.Message, StringComparison.Ordinal);
        Assert.Equal(before, Describe("killed"));
    }

    [Fact]
    public async Task The_other_offline_commands_name_the_migration_and_change_nothing()
    {
        File.Delete(Path.Combine(Stopped[0], "groups", "default", "lock"));
        var before = Describe("stopped");
        string[][] commands =
            [["verify", Stopped[0]], ["log", "dump", "--data", Stopped[0]], ["recover", "--data", Stopped[0], "--i-accept-data-loss"]];
        foreach (var command in commands)
        {
            var (exitCode, text) = await Tool.RunAsync(command);
            Assert.Contains(Pointer, text, StringComparison.Ordinal);
            Assert.Equal(1, exitCode);
        }

        Assert.Equal(before, Describe("stopped"));
    }

    [Fact]
    [Trait("Takes", "long")]
    [Trait(Procedure.Trait, "operate/upgrade-from-0-1.md#if-the-old-cluster-is-stopped")]
    [Trait(Procedure.Trait, "operate/upgrade-from-0-1.md#restore")]
    public async Task Stopped_folders_are_migrated_and_restored_in_place_with_every_record()
    {
        var before = Describe("stopped");
        var text = await FollowAsync(
            "if-the-old-cluster-is-stopped", [("FILE", Backup), .. Stopped.Select((data, i) => ($"silo-{i + 1}/data", data))]);
        Assert.Equal(before, Describe("stopped"));
        Assert.Contains($"restore {Backup}.other", text, StringComparison.Ordinal);

        var voters = string.Join(',', Silos.PeerIdsIn(_data["stopped"]));
        foreach (var data in Stopped)
        {
            foreach (var file in (string[])[Backup, Backup + ".other"])
                await FollowAsync("restore", [("FILE", file), ("DIR", data), ("VOTERS", voters)]);
        }

        await _data.CompareAndWriteOnAsync("stopped", "stopped", isRestored: true);

        static Task<string> FollowAsync(string section, (string, string)[] values) =>
            Tool.SucceedAsync(Assert.Single(Procedure.Steps[$"operate/upgrade-from-0-1.md#{section}"]).Fill(values)[1..]);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Killed_folders_are_refused_and_the_given_steps_lose_no_write()
    {
        await AssertRefusedAsync("start all silos once more with the old build", Killed);

        // The old build has followed these steps with a copy of the folders. The expected records are those from before the kill.
        await _data.RestoreAsync(Directory.GetFiles(_data["restarted"], "*.backup"), "killed", "--replace");
        await _data.CompareAndWriteOnAsync("killed", "killed", isRestored: true);
    }

    [Fact]
    public Task Writes_in_only_one_of_the_logs_are_not_dropped() =>
        AssertRefusedAsync($"The log in '{GroupOf(Killed[2])}' has operations", Stopped[0], Stopped[1], Killed[2]);

    [Fact]
    public async Task A_majority_is_enough_and_its_most_advanced_state_is_converted()
    {
        SetBackToSnapshot(Stopped[0]);
        var text = await Tool.SucceedAsync("migrate", Backup, "--from", Stopped[0], Stopped[1], "--group", "default");
        Assert.Contains($"from {GroupOf(Stopped[1])}", text, StringComparison.Ordinal);
        Assert.Contains("Group 'other' was NOT converted", text, StringComparison.Ordinal);

        var (migrated, old) = (await RaftBackup.VerifyAsync(Backup), await RaftBackup.VerifyAsync(_data["backups/default.backup"]));
        Assert.True(migrated.IsWhole && old.IsWhole);
        Assert.True(migrated.Backup!.Commands >= old.Backup!.Commands);
        Assert.Equal(old.Records, migrated.Records);
    }

    [Fact]
    public Task A_minority_is_refused() => AssertRefusedAsync("not a majority", Stopped[0]);

    [Fact]
    public Task Two_copies_of_one_member_are_not_a_majority() => AssertRefusedAsync("belong to the same member", Stopped[0], Killed[0]);

    [Theory]
    [InlineData("Cluster", "\"another\"", "belongs to cluster 'another'")]
    [InlineData("Incarnation", "\"another\"", "belongs to incarnation 'another'")]
    [InlineData("Group", "\"another\"", "belongs to group 'another'")]
    [InlineData("Member", "\"another\"", "not a majority")]
    [InlineData("Admitted", "false", "not a majority")]
    [InlineData("Version", "2", "Only folders of format version 1")]
    [Trait("Takes", "medium")]
    public Task A_foreign_folder_does_not_make_a_majority(string field, string value, string reason)
    {
        var path = Path.Combine(GroupOf(Stopped[1]), "members");
        var text = Checksum().Replace(Regex.Replace(File.ReadAllText(path), $"(?<=\"{field}\": )[^,\n]+", value), "0");
        File.WriteAllText(path, Checksum().Replace(text, XxHash3.HashToUInt64(Encoding.UTF8.GetBytes(text)).ToString(CultureInfo.InvariantCulture)));
        return AssertRefusedAsync(reason, Stopped[0], Stopped[1]);
    }

    [Fact]
    public async Task A_folder_in_use_is_refused()
    {
        using var held = new FileStream(Path.Combine(Stopped[1], "groups", "other", "lock"), FileMode.Open, FileAccess.ReadWrite, FileShare.None);
        await AssertRefusedAsync("in use", Stopped);
    }

    [Fact]
    public Task A_damaged_log_is_not_taken_for_an_empty_one()
    {
        foreach (var file in Directory.GetFiles(Path.Combine(GroupOf(Killed[0]), "log", "metadata")))
            File.WriteAllBytes(file, new byte[new FileInfo(file).Length]);
        return AssertRefusedAsync("has a wrong checksum", Killed[0], Stopped[1]);
    }

    [Fact]
    public Task A_log_that_has_lost_its_end_is_refused()
    {
        File.Copy(Path.Combine(GroupOf(Stopped[0]), "log", "checkpoint"), Path.Combine(GroupOf(Killed[0]), "log", "checkpoint"), overwrite: true);
        return AssertRefusedAsync("but was flushed up to entry", Killed[0], Stopped[1]);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task No_backup_is_left_if_a_later_group_fails()
    {
        await File.WriteAllTextAsync(Backup + ".other", "something else");
        Assert.Equal(1, (await Tool.RunAsync(["migrate", Backup, "--from", .. Stopped])).ExitCode);
        Assert.Equal([Backup + ".other"], Directory.GetFileSystemEntries(_data["."], "migrated*").Select(Path.GetFullPath));
        Assert.Equal("something else", await File.ReadAllTextAsync(Backup + ".other"));
    }

    private static string GroupOf(string data) => Path.Combine(data, "groups", "default");

    /// <summary>Gives a member the older state that it has after a kill.</summary>
    private static void SetBackToSnapshot(string data)
    {
        var state = Directory.GetDirectories(Path.Combine(GroupOf(data), "state")).Single();
        Directory.Delete(state, recursive: true);
        Directory.CreateDirectory(state);
        foreach (var file in Directory.GetFiles(Directory.GetDirectories(Path.Combine(GroupOf(data), "snapshots")).Single()))
            File.Copy(file, Path.Combine(state, Path.GetFileName(file)));
    }

    [GeneratedRegex("(?<=\"Checksum\": )[0-9]+")]
    private static partial Regex Checksum();

    private async Task AssertRefusedAsync(string reason, params string[] folders)
    {
        var (exitCode, text) = await Tool.RunAsync(["migrate", Backup, "--from", .. folders]);
        Assert.True(exitCode == 1 && text.Contains(reason, StringComparison.Ordinal), $"Exit code {exitCode}: {text}");
        Assert.Empty(Directory.GetFileSystemEntries(_data["."], "migrated*"));
        Assert.Empty(Directory.GetFileSystemEntries(_data["."], "orleans-scratch-*"));
    }

    /// <summary>Returns the name, mode, time and content of every file and folder.</summary>
    private List<string> Describe(string folder) =>
    [
        .. new DirectoryInfo(_data[folder]).EnumerateFileSystemInfos("*", SearchOption.AllDirectories)
            .Select(entry => $"{entry.FullName} {entry.UnixFileMode} "
                + (entry is FileInfo ? $"{entry.LastWriteTimeUtc:O} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(entry.FullName)))}" : ""))
            .Order(StringComparer.Ordinal),
    ];
}
