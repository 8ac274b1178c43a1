using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Silos;

/// <summary>A real silo on real ports of loopback.</summary>
internal sealed class TestSilo : IAsyncDisposable
{
    private readonly IHost _host;
    private bool _running;

    /// <summary>Also wraps the host of a silo that <see cref="TestSilos"/> starts and stops.</summary>
    public TestSilo(IHost host) => _host = host;

    public IServiceProvider Services => _host.Services;

    public IGrainFactory Grains => Services.GetRequiredService<IGrainFactory>();

    public IReplicationHost Replication => Services.GetRequiredService<IReplicationHost>();

    public RaftGroup Group => Replication.GetGroup(ReplicationGroups.Default);

    public SiloAddress Address => Services.GetRequiredService<ILocalSiloDetails>().SiloAddress;

    /// <summary>Makes a silo that <paramref name="configure"/> has added everything but its ports to.</summary>
    public static TestSilo Create(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings)
    {
        var ports = FreePorts.Take(2);
        return Build(
            silo =>
            {
                silo.Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("test", "test"));
                silo.ConfigureEndpoints(IPAddress.Loopback, ports[0], ports[1]);
                configure(silo);
            },
            settings);
    }

    /// <summary>Makes a silo that is a cluster of its own, with Orleans' development clustering.</summary>
    public static TestSilo CreateAlone(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings)
    {
        var ports = FreePorts.Take(2);
        return Build(silo => configure(silo.UseLocalhostClustering(ports[0], ports[1], serviceId: "test", clusterId: "test")), settings);
    }

    /// <summary>Starts a silo on its own: a group of one in <paramref name="folder"/>.</summary>
    public static async Task<TestSilo> StartOneAsync(string folder, Action<RaftReplicationOptions>? configure = null)
    {
        var silo = Create(silo => silo.UseRaftClustering().AddRaftReplication(options =>
        {
            options.DataDirectory = folder;
            configure?.Invoke(options);
        }));
        await silo.StartAsync();
        return silo;
    }

    /// <summary>Prepares a data folder as <c>keygen</c> does, and returns the peer's address.</summary>
    public static string MakePeer(string folder, int port)
    {
        var peer = TestMember.CreateIdentity(folder);
        new FoundingPermit(folder).Give();
        return $"/ip4/127.0.0.1/tcp/{port}/p2p/{peer}";
    }

    public async Task StartAsync(CancellationToken cancellationToken = default)
    {
        await _host.StartInTimeAsync(cancellationToken);
        _running = true;
    }

    public async Task StopAsync()
    {
        if (!_running)
            return;
        _running = false;
        await _host.StopInTimeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await _host.DisposeInTimeAsync();
    }

    private static TestSilo Build(Action<ISiloBuilder> configure, (string Key, string Value)[] settings) =>
        new(TestHosts.Silo(silo => configure(silo.UseSmallCaches().FoundFreely()), settings));
}
