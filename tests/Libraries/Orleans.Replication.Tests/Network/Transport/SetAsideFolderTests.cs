using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>The files of a removed silo, which may be the last copy of the data (SAFETY 40).</summary>
public sealed class SetAsideFolderTests : IDisposable
{
    private const string Cluster = "the-cluster";
    private const long LastIndex = 100;

    private readonly TestFolder _folder = new();

    [Fact]
    public void The_key_and_the_replicas_move_and_the_files_of_the_application_stay()
    {
        CreateRemovedSilo("first");
        File.WriteAllText(_folder.Sub("notes.txt"), "of the application");

        Start();

        Assert.Equal(["notes.txt", "set-aside-1"], Entries(_folder.Path));
        Assert.Equal(["groups", "identity.key", "left-cluster", "log"], Entries(_folder.Sub("set-aside-1")));
    }

    [Fact]
    public void A_second_removal_overwrites_nothing()
    {
        foreach (var key in (string[])["first", "second"])
        {
            CreateRemovedSilo(key);
            Start();
        }

        Assert.Equal(
            ["first", "second"],
            SetAsideFolder.FindAll(_folder.Path).Select(one => File.ReadAllText(Path.Combine(one.FullName, "identity.key"))));
    }

    [Theory]
    [InlineData("")]
    [InlineData("groups")]
    [InlineData("groups log identity.key left-cluster")]
    public void An_interrupted_move_continues_even_without_the_option(string moved)
    {
        CreateRemovedSilo("first");
        var unfinished = Directory.CreateDirectory(_folder.Sub("setting-aside")).FullName;
        foreach (var name in moved.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            Directory.Move(_folder.Sub(name), Path.Combine(unfinished, name));

        Start(isDisposable: false);

        Assert.Equal(["set-aside-1"], Entries(_folder.Path));
        Assert.Equal(["groups", "identity.key", "left-cluster", "log"], Entries(_folder.Sub("set-aside-1")));
    }

    [Theory]
    [InlineData(false, Cluster)]
    [InlineData(true, "a-recovered-cluster")]
    public void Without_the_option_or_after_a_recovery_the_silo_keeps_its_files(bool isDisposable, string incarnation)
    {
        CreateRemovedSilo("first");
        CreateGroup(_folder.Path, ReplicationGroups.Default, incarnation);

        Start(isDisposable);

        Assert.Equal(["groups", "identity.key", "log"], Entries(_folder.Path));
    }

    [Theory]
    [InlineData(Cluster, LastIndex + 1, null)]
    [InlineData(Cluster, LastIndex, "log index 100")]
    [InlineData("another-cluster", LastIndex + 1, "another cluster")]
    public void Only_a_silo_that_is_ahead_in_the_same_cluster_deletes_the_files(string incarnation, long index, string? reason)
    {
        CreateRemovedSilo("first");
        Start();

        var kept = TryDelete(new(incarnation, index));

        Assert.Equal(reason is null, kept is null);
        Assert.Contains(reason ?? "", kept ?? "", StringComparison.Ordinal);
        Assert.Equal(reason is null ? [] : ["set-aside-1"], Entries(_folder.Path));
    }

    [Theory]
    [InlineData("a group that was not open")]
    [InlineData("a damaged mark")]
    [InlineData("a damaged file of the group")]
    public void Files_that_cannot_be_compared_stay(string doubt)
    {
        CreateRemovedSilo("first");
        Start();
        var former = _folder.Sub("set-aside-1");
        if (doubt == "a group that was not open")
            CreateGroup(former, "orders", Cluster);
        else
            File.WriteAllText(
                Path.Combine(former, doubt == "a damaged mark" ? "left-cluster" : "groups/default/members"), "x\ny default");

        Assert.NotNull(TryDelete(new(Cluster, LastIndex + 1)));

        Assert.Equal(["groups", "identity.key", "left-cluster", "log"], Entries(former));
    }

    public void Dispose() => _folder.Dispose();

    private static IEnumerable<string> Entries(string folder) =>
        new DirectoryInfo(folder).EnumerateFileSystemInfos().Select(entry => entry.Name).Order(StringComparer.Ordinal);

    private static void CreateGroup(string data, string group, string incarnation)
    {
        var folder = Directory.CreateDirectory(GroupFolder.PathOf(data, group)).FullName;
        var members = new MembersFile(MembersFile.FormatVersion, "shop", group, "silo", [], Admitted: true)
        {
            Folder = "disk",
            Incarnation = incarnation,
        };
        members.Write(Path.Combine(folder, "members"));
    }

    private void CreateRemovedSilo(string key)
    {
        CreateGroup(_folder.Path, ReplicationGroups.Default, Cluster);
        Directory.CreateDirectory(_folder.Sub("log"));
        File.WriteAllText(_folder.Sub("identity.key"), key);
        SetAsideFolder.MarkRemoved(_folder.Path, new Dictionary<string, long> { [ReplicationGroups.Default] = LastIndex });
    }

    private void Start(bool isDisposable = true) =>
        SetAsideFolder.CreateIfRemoved(
            new RaftReplicationOptions { DataDirectory = _folder.Path, DisposableDataDirectory = isDisposable });

    private string? TryDelete(ReplicaPosition position) => SetAsideFolder.FindAll(_folder.Path).Single()
        .TryDelete(new Dictionary<string, ReplicaPosition> { [ReplicationGroups.Default] = position });
}
