using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Hosting;
using Orleans.Replication.Internals;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Starts the web server before the silo, so that health endpoints answer while the silo waits for a majority. By default, ASP.NET Core starts the web server last, and an orchestrator could
    /// restart the process because it does not answer. Nothing else changes: other hosted services still start after the silo, a failed start of the silo still ends the process, and the web server still
    /// stops first.
    /// </summary>
    /// <remarks>Requests that call grains fail until the silo is active. Route requests only to processes that are ready.</remarks>
    /// <param name="builder">The host of a web application: <c>builder.Host</c> of a <c>WebApplicationBuilder</c>.</param>
    /// <exception cref="InvalidOperationException">
    /// The application has no web server. Thrown when the application is built; with another container, when it starts.
    /// </exception>
    public static IHostBuilder StartWebServerFirst(this IHostBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);

        var atStart = ServiceDescriptor.Singleton<IHostedService>(
            provider => new WebServerOrder.WebServerMover(
                Unwrap(provider.GetRequiredService<IHost>()), provider.GetRequiredService<InternalParts>()));
        builder.ConfigureServices((_, services) =>
        {
            InternalParts.AddTo(services);
            services.Add(atStart);
        });

        // WebApplicationBuilder adds the web server when it builds the application. Only these callbacks run later.
        return builder.ConfigureContainer<object>((_, container) =>
        {
            if (container is IServiceCollection services)
            {
                services.Remove(atStart);
                WebServerOrder.MoveWebServer(services);
            }
        });

        static IHost Unwrap(IHost host) => (host as SiloHost)?.Inner ?? host;
    }
}
