using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>The service that runs the web server. ASP.NET Core has no public name for it.</summary>
    private const string WebServerService = "Microsoft.AspNetCore.Hosting.GenericWebHostService";

    /// <summary>
    /// Starts the web server before the silo, so that health endpoints answer while the silo waits for a majority. By default, ASP.NET Core starts the web server last, and an orchestrator could
    /// restart the process because it does not answer. Nothing else changes: other hosted services still start after the silo, a failed start of the silo still ends the process, and the web server still
    /// stops first.
    /// </summary>
    /// <remarks>Requests that call grains fail until the silo is active. Route requests only to processes that are ready.</remarks>
    /// <param name="builder">The host of a web application: <c>builder.Host</c> of a <c>WebApplicationBuilder</c>.</param>
    /// <exception cref="InvalidOperationException">The application has no web server. Thrown when the application is built; with another container, when it starts.</exception>
    public static IHostBuilder StartWebServerFirst(this IHostBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);

        var atStart = ServiceDescriptor.Singleton<IHostedService>(
            provider => new WebServerMover(provider.GetRequiredService<IHost>()));
        builder.ConfigureServices((_, services) => services.Add(atStart));

        // WebApplicationBuilder adds the web server when it builds the application. Only these callbacks run later.
        return builder.ConfigureContainer<object>((_, container) =>
        {
            if (container is IServiceCollection services)
            {
                services.Remove(atStart);
                MoveWebServer(services);
            }
        });
    }

    private static InvalidOperationException NoWebServer() =>
        new($"{nameof(StartWebServerFirst)} found no web server in this application. Remove the call.");

    private static void MoveWebServer(IServiceCollection services)
    {
        var descriptor = services.LastOrDefault(service => service.ServiceType == typeof(IHostedService) && service.ImplementationType?.FullName == WebServerService)
            ?? throw NoWebServer();
        var type = descriptor.ImplementationType!;
        services.Remove(descriptor);
        services.AddSingleton(type);

        // Hosted services start in this order, and stop in the reverse order.
        services.Insert(0, ServiceDescriptor.Singleton<IHostedService>(provider => new FirstToStart((IHostedService)provider.GetRequiredService(type))));
        services.Add(ServiceDescriptor.Singleton<IHostedService>(provider => new FirstToStop((IHostedService)provider.GetRequiredService(type))));
    }

    /// <summary>
    /// Changes the order when the host starts. Another container, such as Autofac, has copied the registrations before
    /// any callback sees the web server. Only the host's own list can still be changed, and it is private.
    /// </summary>
    private sealed class WebServerMover(IHost host) : IHostedLifecycleService
    {
        public Task StartingAsync(CancellationToken cancellationToken)
        {
            var field = host.GetType().GetField("_hostedServices", BindingFlags.Instance | BindingFlags.NonPublic);
            if (field?.FieldType != typeof(IEnumerable<IHostedService>)
                || field.GetValue(host) is not IEnumerable<IHostedService> services)
            {
                throw new InvalidOperationException(
                    $"{nameof(StartWebServerFirst)} cannot change the order of the hosted services of {host.GetType()}. "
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
