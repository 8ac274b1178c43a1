using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Hosting;

namespace Orleans.Replication.Hosting;

/// <summary>Makes the web server the first hosted service to start, and the first to stop.</summary>
internal static class WebServerOrder
{
    /// <summary>The service that runs the web server. ASP.NET Core has no public name for it.</summary>
    private const string WebServerService = "Microsoft.AspNetCore.Hosting.GenericWebHostService";

    private static InvalidOperationException NoWebServer() =>
        new($"{nameof(RaftReplicationExtensions.StartWebServerFirst)} found no web server in this application. Remove the call.");

    public static void MoveWebServer(IServiceCollection services)
    {
        var descriptor = services.LastOrDefault(
            service => service.ServiceType == typeof(IHostedService) && service.ImplementationType?.FullName == WebServerService)
            ?? throw NoWebServer();
        var type = descriptor.ImplementationType!;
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
    public sealed class WebServerMover(IHost host) : IHostedLifecycleService
    {
        public Task StartingAsync(CancellationToken cancellationToken)
        {
            var field = host.GetType().GetField("_hostedServices", BindingFlags.Instance | BindingFlags.NonPublic);
            if (field?.FieldType != typeof(IEnumerable<IHostedService>)
                || field.GetValue(host) is not IEnumerable<IHostedService> services)
            {
                throw new InvalidOperationException(
                    $"{nameof(RaftReplicationExtensions.StartWebServerFirst)} cannot change the order of the hosted services of {host.GetType()}. "
                    + "Use the default service provider, or remove the call.");
            }

            var server = services.LastOrDefault(service => service.GetType().FullName == WebServerService) ?? throw NoWebServer();
            IHostedService[] ordered =
                [new FirstToStart(server), .. services.Where(service => service != server), new FirstToStop(server)];
            field.SetValue(host, ordered);
            return Task.CompletedTask;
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
