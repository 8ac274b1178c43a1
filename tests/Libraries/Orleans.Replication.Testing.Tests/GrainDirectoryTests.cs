using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Placement;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>Which default directory the grains of a test cluster get, if its silos ask for the Raft directory.</summary>
[Trait("Takes", "medium")]
public sealed class GrainDirectoryTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_cluster_that_keeps_the_directory_gives_a_higher_token_after_a_kill()
    {
        await using var cluster = CreateBuilder().KeepGrainDirectory().Build();
        await cluster.DeployAsync(Cancelled);
        var replicas = cluster.GetReplicas();
        var leader = await replicas.GetLeaderAsync(cancellationToken: Cancelled);
        var before = await GateOn(leader).Token();

        await cluster.KillSiloAsync(leader, Cancelled);

        var after = await GateOn(cluster.Silos[0]).Token();
        Assert.True(after > before, $"The token was {before}, and is now {after}.");
    }

    /// <summary>With the Raft directory, this call would wait for a majority. So that is not the default.</summary>
    [Fact]
    public async Task By_default_a_separated_silo_still_activates_ordinary_grains()
    {
        await using var cluster = CreateBuilder().Build();
        await cluster.DeployAsync(Cancelled);
        var silo = cluster.Silos[0];

        cluster.GetReplicas().Separate(silo);

        Assert.Equal(silo.SiloAddress, await GateOn(silo).Silo());
    }

    [Fact]
    public async Task The_other_test_cluster_always_keeps_the_directory()
    {
        var builder = new TestClusterBuilder(1).AddRaftReplication().AddSiloBuilderConfigurator<RaftDirectory>();
        builder.Options.ConfigureFileLogging = false;
        await using var cluster = builder.Build();
        await cluster.DeployAsync(Cancelled);

        Assert.True(await cluster.Client.GetGrain<IGateGrain>(0).Token() > 0);
    }

    /// <summary>With a setting of zero, a silo that was just called would stop a second later.</summary>
    [Fact]
    public async Task A_silo_of_a_test_cluster_does_not_wait_for_forwarded_calls()
    {
        var builder = CreateBuilder().KeepGrainDirectory();
        builder.Options.InitialSilosCount = 1;
        await using var cluster = builder.Build();
        await cluster.DeployAsync(Cancelled);

        var options = cluster.Silos[0].ServiceProvider.GetRequiredService<IOptions<SiloMessagingOptions>>().Value;

        Assert.Equal(TimeSpan.FromTicks(1), options.WaitForMessageToBeQueuedForOutboundTime);
    }

    private static InProcessTestClusterBuilder CreateBuilder()
    {
        var builder = new InProcessTestClusterBuilder(3).AddRaftReplication();
        builder.Options.ConfigureFileLogging = false;
        return builder.ConfigureSilo((_, silo) => silo.UseRaftGrainDirectoryAsDefault());
    }

    private static IGateGrain GateOn(InProcessSiloHandle silo) =>
        silo.ServiceProvider.GetRequiredService<IGrainFactory>().GetGrain<IGateGrain>(0);

    private sealed class RaftDirectory : ISiloConfigurator
    {
        public void Configure(ISiloBuilder siloBuilder) => siloBuilder.UseRaftGrainDirectoryAsDefault();
    }
}

public interface IGateGrain : IGrainWithIntegerKey
{
    Task<long> Token();

    Task<SiloAddress> Silo();
}

[PreferLocalPlacement]
public sealed class GateGrain(ILocalSiloDetails silo) : Grain, IGateGrain
{
    public Task<long> Token() => Task.FromResult(this.GetFencingToken());

    public Task<SiloAddress> Silo() => Task.FromResult(silo.SiloAddress);
}
