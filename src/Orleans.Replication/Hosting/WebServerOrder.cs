using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Hosting;
using Orleans.Replication.Internals;

namespace Orleans.Replication.Hosting;

/// <summary>Makes the web server the first hosted service to start, and the first to stop.</summary>
internal static class WebServerOrder
{
    private const string Feature = $"{nameof(RaftReplicationExtensions.StartWebServerFirst)}()";

    private static InvalidOperationException NoWebServer() =>
        new($"{nameof(RaftReplicationExtensions.StartWebServerFirst)} found no web server in this application. Remove the call.");

    public static void MoveWebServer(IServiceCollection services)
    {
        // The container does not exist yet. A refusal needs no log.
        var parts = services.LastOrDefault(
            service => service.ServiceType == typeof(InternalParts))?.ImplementationInstance as InternalParts;
        var type = new HostedServices(parts ?? new(NullLoggerFactory.Instance), Feature).FindWebServerType()
            ?? throw NoWebServer();
        var descriptor = services.LastOrDefault(
            service => service.ServiceType == typeof(IHostedService) && service.ImplementationType == type)
            ?? throw NoWebServer();
        services.Remove(descriptor);
        services.AddSingleton(type);

        // Hosted services start in this order, and stop in the reverse order.
        services.Insert(0, ServiceDescriptor.Singleton<IHostedService>(
            provider => new FirstToStart((IHostedService)provider.GetRequiredService(type))));
        services.Add(ServiceDescriptor.Singleton<IHostedService>(provider => new FirstToStop((IHostedService)provider.GetRequiredService(type))));
    }

    /// <summary>
    /// Changes the order when the host starts. Another container, such as Autofac, has copied the registrations before
    /// any callback sees the web server. Only the host's own list can still be changed, and it is private.
    /// </summary>
    public sealed class WebServerMover(IHost host, InternalParts parts) : IHostedLifecycleService
    {
        public Task StartingAsync(CancellationToken cancellationToken)
        {
            var hosted = new HostedServices(parts, Feature);
            if (!hosted.TryChange(host, Reorder))
            {
                throw new InvalidOperationException(
                    $"{nameof(RaftReplicationExtensions.StartWebServerFirst)} cannot change the order of the hosted services of {host.GetType()}. "
                    + "Use the default service provider, or remove the call.");
            }

            return Task.CompletedTask;

            IEnumerable<IHostedService> Reorder(IEnumerable<IHostedService> services)
            {
                var type = hosted.FindWebServerType();
                var server = services.LastOrDefault(service => service.GetType() == type) ?? throw NoWebServer();
                return [new FirstToStart(server), .. services.Where(service => service != server), new FirstToStop(server)];
            }
        }

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class FirstToStart(IHostedService server) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => server.StartAsync(cancellationToken);

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class FirstToStop(IHostedService server) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => server.StopAsync(cancellationToken);
    }
}
