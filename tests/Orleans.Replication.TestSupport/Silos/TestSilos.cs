using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Runtime;
using Orleans.TestingHost;

namespace Orleans.Replication.Tests.Silos;

/// <summary>
/// A test cluster of the package Orleans.Replication.Testing, with replicated grain storage. Silos keep their numbers when
/// they restart. Orleans' membership table and connections are in memory; <c>SiloCluster</c> has the real ones.
/// </summary>
public class TestSilos : IAsyncLifetime
{
    private readonly InProcessTestCluster _cluster;
    private InProcessSiloHandle[] _silos = [];

    protected TestSilos(short count, Action<ISiloBuilder>? configure = null)
    {
        var builder = new InProcessTestClusterBuilder(count);

        // The same id as that of a TestSilo, so that one can join.
        builder.Options.ClusterId = builder.Options.ServiceId = "test";
        builder.Options.ConfigureFileLogging = builder.Options.InitializeClientOnDeploy = false;
        _cluster = builder.AddRaftReplication().ConfigureSilo((_, silo) =>
        {
            // On a busy machine, an election can take longer than the default limits. Orleans waits for 30 s.
            silo.Configure<RaftReplicationOptions>(options => options.ReadTimeout = options.ProposalTimeout = TimeSpan.FromSeconds(20));

            // As by default, only members may connect.
            silo.Services.PostConfigure<RaftReplicationOptions>(options => options.AccessToken = null);
            silo.ConfigureLogging(logging => logging.AddProvider(TestLog.Instance)).AddRaftGrainStorageAsDefault();
            configure?.Invoke(silo);
        }).Build();
    }

    internal IReadOnlyList<TestSilo> All => [.. _silos.Select(silo => new TestSilo(silo.SiloHost))];

    internal TestSilo this[int silo] => new(_silos[silo].SiloHost);

    public virtual async ValueTask InitializeAsync()
    {
        await _cluster.DeployAsync(TestContext.Current.CancellationToken);
        _silos = [.. _cluster.Silos];
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        GC.SuppressFinalize(this);
    }

    internal static async Task<TestSilos> CreateAsync(short count, Action<ISiloBuilder>? configure = null)
    {
        var silos = new TestSilos(count, configure);
        await silos.InitializeAsync();
        return silos;
    }

    internal IServiceProvider Services(int silo) => this[silo].Services;

    internal IGrainFactory Grains(int silo) => this[silo].Grains;

    internal SiloAddress Address(int silo) => _silos[silo].SiloAddress;

    internal string Folder(int silo) => Services(silo).GetRequiredService<IOptions<RaftReplicationOptions>>().Value.DataDirectory;

    /// <summary>Stops a silo, and waits until the others know it.</summary>
    internal async Task StopAsync(int silo)
    {
        await _cluster.StopSiloAsync(_silos[silo]);
        await Wait.UntilAsync("the other silos see the silo as dead", () => Task.FromResult(_cluster.Silos.All(other =>
            other.ServiceProvider.GetRequiredService<ISiloStatusOracle>().IsDeadSilo(Address(silo)))));
    }

    /// <summary>Ends a silo without an orderly stop.</summary>
    internal Task KillAsync(int silo) => _cluster.KillSiloAsync(_silos[silo]);

    /// <summary>Starts a silo again, on its folder. Stops it first if it runs.</summary>
    internal async Task RestartAsync(int silo) => _silos[silo] = (await _cluster.RestartSiloAsync(_silos[silo]))!;
}

/// <summary>A silo with a group of one, shared by the tests of a class.</summary>
public sealed class OneSilo() : TestSilos(1)
{
    internal TestSilo Silo => this[0];
}

/// <summary>Three silos that all keep running, for tests that are not about elections.</summary>
public abstract class SteadySilos(Action<ISiloBuilder>? configure = null) : TestSilos(3, configure)
{
    public override async ValueTask InitializeAsync()
    {
        await base.InitializeAsync();
        await SteadyLeader.KeepAsync(All.Select(silo => silo.Group));
    }
}

/// <summary>Three silos, shared by the tests of a class.</summary>
public sealed class ThreeSilos : SteadySilos;
