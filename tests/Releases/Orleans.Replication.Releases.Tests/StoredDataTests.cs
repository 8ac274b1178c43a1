namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Opens the data that the real build of each release has written. If one of these tests fails, users would lose data:
/// repair the code, and never write the data again.
/// </summary>
public sealed class StoredDataTests
{
    public static TheoryData<string> Releases => [.. ReleaseData.Formats.Keys];

    /// <summary>The releases whose folders a silo opens. Those of format 1 need a migration.</summary>
    public static TheoryData<string> ReleasesSinceFormat2 =>
        [.. ReleaseData.Formats.Where(release => release.Value >= 2).Select(release => release.Key)];

    public static TheoryData<string> ReleasesSinceFormat3 =>
        [.. ReleaseData.Formats.Where(release => release.Value >= 3).Select(release => release.Key)];

    [Theory]
    [MemberData(nameof(ReleasesSinceFormat2))]
    [Trait("Takes", "medium")]
    public async Task Folders_that_were_stopped_in_good_order_have_every_record(string release)
    {
        using var data = new ReleaseData(release);
        await data.CompareAndWriteOnAsync("stopped", "stopped", isRestored: false);
    }

    [Theory]
    [MemberData(nameof(ReleasesSinceFormat2))]
    [Trait("Takes", "long")]
    public async Task Folders_of_killed_silos_have_every_acknowledged_write(string release)
    {
        using var data = new ReleaseData(release);
        await data.CompareAndWriteOnAsync("killed", "killed", isRestored: false);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    [Trait("Takes", "long")]
    public async Task Backups_are_intact_and_have_every_record(string release)
    {
        using var data = new ReleaseData(release);
        string[] backups = [.. Directory.GetFiles(data["backups"], "*.backup"), .. Directory.GetDirectories(data["backups"])];
        foreach (var backup in backups)
            Assert.Contains("intact: ", await Tool.SucceedAsync("verify", backup), StringComparison.Ordinal);
        await data.RestoreAsync(backups, "restored");
        await data.CompareAndWriteOnAsync("restored", "backups", isRestored: true);
    }

    [Theory]
    [MemberData(nameof(ReleasesSinceFormat3))]
    [Trait("Takes", "long")]
    public async Task The_backup_of_the_cluster_has_every_record(string release)
    {
        using var data = new ReleaseData(release);
        foreach (var folder in Silos.FoldersIn(data["restored"]))
            await Tool.SucceedAsync("restore", data["whole/cluster.backup"], "--data", folder);
        await data.CompareAndWriteOnAsync("restored", "whole", isRestored: true);
    }

    [Theory]
    [MemberData(nameof(ReleasesSinceFormat3))]
    [Trait("Takes", "long")]
    public async Task The_export_has_the_data_of_every_grain(string release)
    {
        using var data = new ReleaseData(release);
        await data.ImportAndWriteOnAsync();
    }
}
