using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>Which default grain directory a silo with <c>UseRaftClustering()</c> gets.</summary>
[Trait("Takes", "medium")]
public sealed class ImpliedDirectoryTests
{
    private const string Default = GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public Task Clustering_alone_gives_the_Raft_directory() => AssertRaftAsync(silo => silo.UseRaftClustering());

    [Fact]
    public Task An_explicit_call_wins_over_the_option() => AssertRaftAsync(
        silo => silo.UseRaftClustering(options => options.UseRaftDirectory = false).UseRaftGrainDirectoryAsDefault());

    [Fact]
    public Task An_explicit_call_wins_over_an_earlier_directory() =>
        AssertRaftAsync(silo => AddOther(silo.UseRaftClustering()).UseRaftGrainDirectoryAsDefault());

    [Fact]
    public Task The_option_declines_also_after_the_call() => AssertOtherAsync(
        silo => silo.UseRaft().Configure<RaftClusteringOptions>(options => options.UseRaftDirectory = false), directory: null);

    [Fact]
    public Task An_earlier_directory_of_the_application_wins() =>
        AssertOtherAsync(silo => AddOther(silo).UseRaft(), "DistributedGrainDirectory");

    [Fact]
    public Task A_later_directory_of_the_application_wins() =>
        AssertOtherAsync(silo => AddOther(silo.UseRaft()), "DistributedGrainDirectory");

#pragma warning disable ORLEANSEXP003 // It is the only other directory that needs no server.
    private static ISiloBuilder AddOther(ISiloBuilder silo) => silo.AddDistributedGrainDirectory();
#pragma warning restore ORLEANSEXP003

    private static async Task AssertRaftAsync(Action<ISiloBuilder> configure)
    {
        await using var cluster = await DeployAsync(configure);

        Assert.True(await cluster.Client.GetGrain<IGateGrain>(0).Token() > 0);
    }

    private static async Task AssertOtherAsync(Action<ISiloBuilder> configure, string? directory)
    {
        await using var cluster = await DeployAsync(configure);
        var gate = cluster.Client.GetGrain<IGateGrain>(0);

        Assert.Equal(cluster.Silos[0].SiloAddress, await gate.Silo());
        await Assert.ThrowsAsync<InvalidOperationException>(gate.Token);
        Assert.Equal(directory, cluster.Silos[0].ServiceProvider.GetKeyedService<IGrainDirectory>(Default)?.GetType().Name);
    }

    private static async Task<InProcessTestCluster> DeployAsync(Action<ISiloBuilder> configure)
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication().KeepGrainDirectory();
        builder.Options.ConfigureFileLogging = false;
        builder.ConfigureSilo((_, silo) => configure(silo));
        var cluster = builder.Build();
        await cluster.DeployAsync(Cancelled);
        return cluster;
    }
}
