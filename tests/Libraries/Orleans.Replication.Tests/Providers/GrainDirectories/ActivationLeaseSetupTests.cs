using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Access;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>The activation lease with other settings, versions and kinds of silos.</summary>
public sealed class ActivationLeaseSetupTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData("00:00:00.5")]
    [InlineData("00:11:00")]
    public void A_length_outside_the_limits_is_refused(string length)
    {
        var services = new ServiceCollection().AddLogging()
            .Configure<RaftReplicationOptions>(options => options.ActivationLease = TimeSpan.Parse(length, null));
        LeaseHosting.AddTo(services);
        using var provider = services.BuildServiceProvider();

        var error = Assert.Throws<OrleansConfigurationException>(
            provider.GetRequiredService<IConfigurationValidator>().ValidateConfiguration);

        Assert.Contains("switch the lease off", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_silo_without_the_lease_stores_none_and_its_grains_have_tokens()
    {
        await using var silos = await TestSilos.CreateAsync(1, silo =>
        {
            LeaseLink.AddTo(silo);
            silo.Configure<RaftReplicationOptions>(options => options.ActivationLease = TimeSpan.Zero);
        });
        LeaseLink.Of(silos.Services(0)).IsCut = true;

        var (_, token) = await LeaseLink.ActivateAsync(silos.Services(0));

        Assert.True(token > 0);
        Assert.Equal(0, CountLeases(silos[0].Group));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_entries_of_a_dead_silo_that_still_runs_are_removed_only_after_its_grains_have_stopped()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, WithAccess);
        await using var remote = await StartWithoutReplicaAsync(cluster);
        var (grain, token) = await LeaseLink.ActivateAsync(remote.Services);

        await DirectoryOf(cluster).UnregisterSilos([remote.Address], Cancelled);

        Assert.False(LeaseLink.Of(remote.Services).Lease.IsValid);
        Assert.Null(await DirectoryOf(cluster).Lookup(grain.GetGrainId()));
        await Wait.UntilAsync("the old activation ends", () => Task.FromResult(GrainTrace.Of(grain).Count("end", token) == 1));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_that_stops_gives_its_lease_back_and_is_not_held_up_by_calls_that_wait()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, WithAccess);
        await using var healthy = await StartWithoutReplicaAsync(cluster, TimeSpan.FromMinutes(10));
        await LeaseLink.ActivateAsync(healthy.Services);
        await healthy.StopAsync();
        var link = LeaseLink.Of(cluster.Services(0));
        await Wait.UntilAsync("the long lease has ended", () => Task.FromResult(link.Lease.HasEnded(healthy.Address, 0)));

        // The timer waits without a limit.
        var (grain, token) = await LeaseLink.ActivateAsync(cluster.Services(0));
        await grain.StartTicksAsync();
        link.IsCut = true;
        await link.WaitInLapseAsync();
        await cluster.StopAsync(0);

        Assert.Equal(1, GrainTrace.Of(grain).Count("end", token));
    }

    private static IGrainDirectory DirectoryOf(SiloCluster cluster) =>
        cluster.Services(0).GetRequiredKeyedService<IGrainDirectory>(PreciousGrain.DirectoryName);

    private static int CountLeases(RaftGroup group)
    {
        using var records = group.OpenSnapshot(LeaseTable.TableName);
        return records.Scan(default).Count();
    }

    private static void WithAccess(ISiloBuilder silo) =>
        LeaseLink.AddTo(silo.AddRaftReplication(options => options.AccessToken = AccessCluster.Token));

    private static async Task<TestSilo> StartWithoutReplicaAsync(SiloCluster cluster, TimeSpan? lease = null)
    {
        var remote = TestSilo.Create(silo =>
        {
            silo.Configure<ClusterOptions>(options => (options.ClusterId, options.ServiceId) =
                (ClusterOptions.DefaultClusterId, ClusterOptions.DefaultServiceId))
                .UseRemoteRaftReplication(options => (options.Seeds, options.AccessToken) = ([cluster.Peer(0)], AccessCluster.Token))
                .UseRaftClustering();
            LeaseLink.AddTo(silo);
            silo.Configure<RaftReplicationOptions>(options => options.ActivationLease = lease ?? options.ActivationLease);
        });
        await remote.StartAsync(Cancelled);
        await cluster.WaitUntilAllSeeAsync(remote.Address, SiloStatus.Active);
        return remote;
    }
}
