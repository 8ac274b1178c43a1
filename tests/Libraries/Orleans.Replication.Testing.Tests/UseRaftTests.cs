using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Storage;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>One call adds all providers, and their own calls can follow it.</summary>
[Trait("Takes", "medium")]
public sealed class UseRaftTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task One_call_adds_the_providers_and_the_health_checks()
    {
        await using var cluster = await DeployAsync(silo => silo.UseRaft(options => options.StrictGrains = false));

        await AssertServesAsync(cluster);
        Assert.False(cluster.Silos[0].ServiceProvider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.StrictGrains);
    }

    [Fact]
    public async Task Each_call_can_be_repeated_to_set_options()
    {
        await using var cluster = await DeployAsync(silo => silo
            .UseRaft()
            .UseRaft()
            .UseRaftClustering(options => options.ServeGateways = true)
            .UseRaftGrainDirectoryAsDefault()
            .AddRaftGrainStorageAsDefault(options => options.DeleteStateOnClear = true)
            .UseRaftReminderService()
            .Services.AddHealthChecks().AddRaftReplicationHealthChecks(HealthStatus.Degraded));

        await AssertServesAsync(cluster);
        var services = cluster.Silos[0].ServiceProvider;
        Assert.True(services.GetRequiredService<IOptions<RaftClusteringOptions>>().Value.ServeGateways);
        Assert.True(services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get("Default").DeleteStateOnClear);
        var checks = services.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations;
        Assert.All(checks, check => Assert.Equal(HealthStatus.Degraded, check.FailureStatus));
    }

    private static async Task AssertServesAsync(InProcessTestCluster cluster)
    {
        var services = cluster.Silos[0].ServiceProvider;
        var runner = cluster.Client.GetGrain<IRunnerGrain>(1);
        await runner.Read();
        await services.GetRequiredService<IGrainStorage>().WriteStateAsync("number", runner.GetGrainId(), new GrainState<int>(1));

        var stored = services.GetRequiredService<IStateListing>().ListAsync(new StateFilter { Provider = "storage/Default" }, Cancelled);
        Assert.Equal(runner.GetGrainId(), Assert.Single(await stored.ToListAsync(Cancelled)).Grain);
        var directory = services.GetRequiredKeyedService<IGrainDirectory>(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY);
        Assert.Equal("RaftGrainDirectory", directory.GetType().Name);
        Assert.NotNull(await directory.Lookup(runner.GetGrainId()));
        Assert.Equal("RaftReminderTable", services.GetRequiredService<IReminderTable>().GetType().Name);
        var live = await services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Tags.Contains("live"), Cancelled);
        Assert.NotEmpty(live.Entries);
    }

    private static async Task<InProcessTestCluster> DeployAsync(Action<ISiloBuilder> configure)
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication().KeepGrainDirectory();
        builder.ConfigureSilo((_, silo) => configure(silo));
        var cluster = builder.Build();
        await cluster.DeployAsync(Cancelled);
        return cluster;
    }
}
