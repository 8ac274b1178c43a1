using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Versions;

/// <summary>A group below the oldest version is upgraded only if no member of an older release answers (SAFETY 15).</summary>
public sealed class OlderMemberTests
{
    private const int Below = ClusterVersions.Oldest - 1;

    private static readonly Release BeforeLast = new(Below, Below);
    private static readonly Release Last = new(Below, ClusterVersions.Oldest);
    private static readonly Release Current = new(ClusterVersions.Oldest, ClusterVersions.Newest);

    private Release _release = BeforeLast;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_refuses_to_start_beside_the_last_release_until_the_operator_has_raised_the_version()
    {
        await using var cluster = await StartHeldBackAsync();
        var member = cluster.Members[0];
        await member.StopAsync();
        var files = DescribeFiles(member);

        _release = Current;
        var error = await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());

        Assert.Contains("update the Orleans clients", error.Message, StringComparison.Ordinal);
        Assert.Contains("raise-version", error.Message, StringComparison.Ordinal);
        Assert.Equal(files, DescribeFiles(member));
        await RestartAsync(cluster, Last, member);
        Assert.All(cluster.Members, one => Assert.Equal(Below, one.Group.ClusterVersion));
        await cluster.Leader.Group.RaiseClusterVersionAsync();
        await RestartAsync(cluster, Current, member);
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "medium")]
    public async Task A_member_that_meets_the_last_release_after_its_start_goes_out_of_service(bool isEmpty)
    {
        await using var cluster = await StartHeldBackAsync();
        await Task.WhenAll(cluster.Members.Select(one => one.StopAsync()));
        var member = cluster.Members[0];
        if (isEmpty)
            member.Wipe();
        _release = Current;
        await member.StartAsync();

        _release = Last;
        await Task.WhenAll(cluster.Members.Skip(1).Select(one => one.StartAsync()));

        await Eventually.TrueAsync(
            "the reason", () => member.Group.GetStatus().Fault?.Contains("raise-version", StringComparison.Ordinal) == true);
        await RestartAsync(cluster, Last, member);
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        Assert.All(cluster.Members, one => Assert.Equal(Below, one.Group.ClusterVersion));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task After_a_full_stop_a_majority_upgrades_and_the_last_member_may_return_with_either_release()
    {
        await using var cluster = await StartHeldBackAsync();
        await Task.WhenAll(cluster.Members.Select(one => one.StopAsync()));

        _release = Current;
        await Task.WhenAll(cluster.Members.Take(2).Select(one => one.StartAsync()));
        await cluster.WaitForLeaderAsync();
        await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "later"));

        Assert.Equal(ClusterVersions.Oldest, cluster.Members[0].Group.ClusterVersion);

        // The folder of the last member is still below the oldest version, and the members that answer it have the last release.
        await cluster.Members[1].ReadLinearizableAsync("key");
        await RestartAsync(cluster, Last, cluster.Members[0], cluster.Members[1]);
        _release = Current;
        await cluster.Members[2].StartAsync();
        Assert.Equal("later", await cluster.Members[2].ReadLinearizableAsync("key"));
        await RestartAsync(cluster, Last, cluster.Members[2]);
        Assert.Equal("later", await cluster.Members[2].ReadLinearizableAsync("key"));
    }

    private static string[] DescribeFiles(TestMember member) =>
    [
        .. new DirectoryInfo(member.Folder).EnumerateFiles("*", SearchOption.AllDirectories)
            .Select(file => $"{file.FullName} {file.Length} {file.LastWriteTimeUtc:O}").Order(),
    ];

    /// <summary>Returns members of the last release, whose hold time keeps the version of the release before it.</summary>
    private async Task<TestCluster> StartHeldBackAsync()
    {
        var cluster = await TestCluster.StartAsync(3, options => options with
        {
            OldestVersion = _release.Oldest,
            NewestVersion = _release.Newest,
        });
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await ClusterVersionTests.WaitForVersionAsync(cluster, Below);
        await RestartAsync(cluster, Last, [.. cluster.Members]);
        return cluster;
    }

    private async Task RestartAsync(TestCluster cluster, Release release, params TestMember[] members)
    {
        _release = release;
        foreach (var member in members)
        {
            await member.StopAsync();
            await member.StartAsync();
            await cluster.WaitForLeaderAsync();
        }
    }

    private sealed record Release(int Oldest, int Newest);
}
