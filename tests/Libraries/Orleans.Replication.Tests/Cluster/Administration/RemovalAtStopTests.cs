using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>
/// A hosted service removes its silo while a real host stops. The simulator's scenarios of departures have the stages of
/// the lifecycle, and check the saves of the grains.
/// </summary>
[Trait("Takes", "medium")]
public sealed class RemovalAtStopTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_silo_is_no_member_after_its_stop(bool stopsConcurrently)
    {
        await using var cluster = await StartAsync(stopsConcurrently);
        var leaver = cluster.Services(2).GetRequiredService<Leaver>();
        leaver.IsArmed = true;

        await cluster.StopAsync(2);

        await leaver.Removal!;
        await Wait.UntilAsync("two members remain", () => Task.FromResult(GroupOf(cluster).GetStatus().Members.Count == 2));
    }

    [Fact]
    public async Task The_call_succeeds_if_a_removal_has_caused_the_stop()
    {
        await using var cluster = await StartAsync(stopsConcurrently: false);
        var services = cluster.Services(2);
        var leaver = services.GetRequiredService<Leaver>();
        var orleans = services.GetRequiredService<Silo>();
        leaver.IsArmed = true;
        await GroupOf(cluster).RemoveAsync(services.GetRequiredService<IReplicationHost>().PeerId);
        await Wait.UntilAsync("the replicas have stopped", () => Task.FromResult(orleans.SiloTerminated.IsCompleted));

        await cluster.StopAsync(2);

        Assert.Null(await Record.ExceptionAsync(() => leaver.Removal!));
    }

    private static Raft.RaftGroup GroupOf(SiloCluster cluster) =>
        cluster.Services(0).GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);

    private static Task<SiloCluster> StartAsync(bool stopsConcurrently) => SiloCluster.CreateSteadyAsync(3, silo => silo.Services
        .Configure<HostOptions>(options => options.ServicesStopConcurrently = stopsConcurrently)
        .AddSingleton<Leaver>()
        .AddHostedService(services => services.GetRequiredService<Leaver>()));

    private sealed class Leaver(IReplicationHost host) : IHostedService
    {
        public bool IsArmed { get; set; }

        public Task? Removal { get; private set; }

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken)
        {
            if (IsArmed)
                Removal = host.GetGroup(ReplicationGroups.Default).RemoveAsync(host.PeerId, cancellationToken);
            return Removal ?? Task.CompletedTask;
        }
    }
}
