using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Hosting;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Simulator.Silos;
using Orleans.Statistics;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What an operating system gives to the process of a <see cref="Node"/>: sockets, names, time and an exit.</summary>
internal sealed class Surroundings(Node node, SimProcess process, Action<string> exit)
    : IFatalErrorHandler, IEnvironmentStatisticsProvider, IConnectionFactory, IConnectionListenerFactory
{
    private Network Network => node.Sim.Network;

    public void AddTo(IServiceCollection services)
    {
        var lifetime = new ApplicationLifetime(NullLogger<ApplicationLifetime>.Instance);
        lifetime.ApplicationStopping.Register(() =>
        {
            if (node.EndsWithApplication)
                exit("It has stopped its application.");
        });

        // The real versions have the commit, which must not change the messages of a seed.
        services.AddSingleton<IConfiguration>(new ConfigurationBuilder().Build())
            .AddSingleton(process.Time)
            .AddSingleton(process.Logs)
            .AddSingleton<IHostApplicationLifetime>(lifetime)
            .AddSingleton(_ => new LocalBuild("1.0.0", "1.0.0", process.Time.GetUtcNow()))
            .AddSingleton<EndPointProbe>(RefusesAsync)
            .AddSingleton<ClientTransportFactory>((_, _, _, _) => new SimulatedTransport(node, process));
        if (node.Role == Role.Silo)
        {
            services.AddSingleton<ISiloTransport>(new SimulatedTransport(node, process))
                .AddSingleton<ISiloEnvironment>(provider => new SiloSurroundings(node, process, provider));
        }
    }

    public void ReplaceOrleansParts(IServiceCollection services, bool hasSockets)
    {
        services.AddSingleton<IFatalErrorHandler>(this).AddSingleton<IEnvironmentStatisticsProvider>(this);
        Type[] sockets = hasSockets ? [typeof(IConnectionFactory), typeof(IConnectionListenerFactory)] : [];
        foreach (var service in services.Where(service => sockets.Contains(service.ServiceType)).ToList())
            services.Add(new ServiceDescriptor(service.ServiceType, service.ServiceKey, this));
    }

    public bool IsUnexpected(Exception exception) => true;

    public void OnFatalException(object? sender = null, string? context = null, Exception? exception = null) =>
        exit($"{context} {exception}");

    public EnvironmentStatistics GetEnvironmentStatistics() => default;

    public async ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken)
    {
        var (machine, port) = (MachineAt(endpoint), ((IPEndPoint)endpoint).Port);
        return new OrleansConnection(machine.Id, await Network.ConnectAsync(process, machine.Id, port, cancellationToken));
    }

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken) =>
        new(Network.Listen(process, ((IPEndPoint)endpoint).Port));

    private Machine MachineAt(EndPoint endPoint) => Network.PeerAt(((IPEndPoint)endPoint).Address).Machine;

    private async Task<bool> RefusesAsync(EndPoint endPoint, TimeProvider time, CancellationToken cancellationToken)
    {
        var other = MachineAt(endPoint);
        var answers = other.HasPower && !Network[node.Machine, other].IsCut && !Network[other, node.Machine].IsCut;
        var refuses = answers && other.Process is null;
        await node.Sim.Delay(answers ? Network.RoundTrip : Seconds(1)).WaitAsync(cancellationToken);
        return refuses;
    }

    private sealed class SiloSurroundings(Node node, SimProcess process, IServiceProvider services) : ISiloEnvironment
    {
        public Task<IPAddress[]> LookUpAsync(string host) =>
            Task.FromResult(node.Deployment.Silos.Select(silo => silo.Address).ToArray());

        public RaftNode CreateNode(RaftNodeOptions options, IEnumerable<RaftGroupOptions> groups) =>
            new(options, groups, process.Logs, process.Time);

        public IEnumerable<VersionReport> ReadSiloVersions() => SiloVersions.Read(services);
    }
}
