using Orleans.Configuration;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

public sealed class FoundingPermitTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public FoundingPermitTests() => new FoundingPermit(_folder.Path).Give();

    private string Permit => _folder.Sub(DataFolder.MayFound);

    private string? ReasonToWait => FoundingGate.FindReasonToWait(new RaftReplicationOptions { DataDirectory = _folder.Path });

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void The_permission_ends_after_a_day_and_init_renews_it()
    {
        File.SetLastWriteTimeUtc(Permit, HoursAgo(23));
        Assert.Null(ReasonToWait);

        File.SetLastWriteTimeUtc(Permit, HoursAgo(25));
        Assert.Contains("has expired", ReasonToWait, StringComparison.Ordinal);

        new FoundingPermit(_folder.Path).Give();
        Assert.Null(ReasonToWait);
    }

    [Fact]
    public void A_new_copy_of_an_old_file_permits_nothing()
    {
        File.WriteAllLines(Permit, [File.ReadAllLines(Permit)[0], $"{HoursAgo(25):O}"]);

        Assert.Contains("has expired", ReasonToWait, StringComparison.Ordinal);
    }

    [Fact]
    public void A_restored_folder_keeps_its_permission()
    {
        var group = Directory.CreateDirectory(GroupFolder.PathOf(_folder.Path, ReplicationGroups.Default)).FullName;
        new MembersFile(MembersFile.FormatVersion, "cluster", ReplicationGroups.Default, "a", ["a", "b", "c"], Admitted: false)
        {
            Folder = "folder",
            Incarnation = "restored",
            Base = 7,
        }.Write(Path.Combine(group, "members"));
        File.SetLastWriteTimeUtc(Permit, HoursAgo(1000));

        Assert.False(new FoundingPermit(_folder.Path).IsMember);
        Assert.Null(ReasonToWait);
    }

    private static DateTime HoursAgo(int hours) => DateTime.UtcNow.AddHours(-hours);
}
