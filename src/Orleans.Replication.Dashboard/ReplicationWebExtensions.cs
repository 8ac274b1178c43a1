using System.Reflection;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Dashboard;
using Orleans.Runtime;

namespace Microsoft.AspNetCore.Builder;

/// <summary>The setup that each web application with a silo needs: probes, status codes, and its start.</summary>
public static class ReplicationWebExtensions
{
    /// <summary>
    /// Lets the web server answer probes while the silo waits for the others, and keeps Orleans' placement out of the log.
    /// A build that generates an OpenAPI document starts no silo. Call it after <c>UseOrleans</c>.
    /// </summary>
    /// <param name="builder">The application.</param>
    /// <param name="developmentTokenFile">
    /// A file in the content root with a token for <c>orleans-replication</c>. The token is valid only in Development, and only
    /// while the silo listens on loopback. So the file can be checked in. A missing file is ignored.
    /// </param>
    public static WebApplicationBuilder AddReplicationDefaults(this WebApplicationBuilder builder, string? developmentTokenFile = null)
    {
        ArgumentNullException.ThrowIfNull(builder);

        // Orleans places grains through Polly, which would log each placement.
        builder.Logging.AddFilter("Polly", LogLevel.Warning);
        builder.Host.StartWebServerFirst();
        if (developmentTokenFile is not null && builder.Environment.IsDevelopment())
        {
            var file = Path.Combine(builder.Environment.ContentRootPath, developmentTokenFile);
            builder.Services.PostConfigure<RaftReplicationOptions>(options => UseTokenOnLoopback(options, file));
        }

        if (Assembly.GetEntryAssembly()?.GetName().Name == "GetDocument.Insider")
            builder.Services.RemoveAll<IHostedService>();
        return builder;
    }

    /// <summary>
    /// Maps <c>/health/live</c>, <c>/health/ready</c> and <c>/health/established</c> to the health checks with these tags.
    /// <c>UseRaft</c> adds the checks.
    /// </summary>
    /// <param name="endpoints">The application.</param>
    public static IEndpointConventionBuilder MapReplicationHealthChecks(this IEndpointRouteBuilder endpoints)
    {
        ArgumentNullException.ThrowIfNull(endpoints);
        var health = endpoints.MapGroup("");
        health.MapHealthChecks("/health/live", WithTag("live"));
        health.MapHealthChecks("/health/established", WithTag("established"));
        health.MapHealthChecks("/health/ready", WithTag("ready")).WithReplicationStatusCodes();
        return health;

        static HealthCheckOptions WithTag(string tag) => new() { Predicate = check => check.Tags.Contains(tag) };
    }

    /// <summary>
    /// Answers a failed write with a status code. After 400, 409 or 503, nothing was written. After 504, that is unknown.
    /// If a request has several writes, the earlier ones have happened. While the application starts or stops, the answer is 503.
    /// Outside Development, the answer has the message of an exception only if its type is one of the application.
    /// </summary>
    /// <param name="endpoints">An endpoint or a route group.</param>
    public static TBuilder WithReplicationStatusCodes<TBuilder>(this TBuilder endpoints)
        where TBuilder : IEndpointConventionBuilder => endpoints.AddEndpointFilter(FailureFilter.InvokeAsync);

    /// <summary>Runs the application until it is stopped. Unlike with <c>RunAsync</c>, a stop during the start is no crash.</summary>
    /// <param name="app">The application. It is disposed at the end, also after an error.</param>
    public static async Task RunSiloAsync(this WebApplication app)
    {
        ArgumentNullException.ThrowIfNull(app);
        await using var disposing = app.ConfigureAwait(false);
        var stopping = app.Lifetime.ApplicationStopping;
        try
        {
            await app.StartAsync(CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception error) when (error is OperationCanceledException or OrleansLifecycleCanceledException
            && stopping.IsCancellationRequested)
        {
            return;
        }

        await app.WaitForShutdownAsync(CancellationToken.None).ConfigureAwait(false);
    }

    private static void UseTokenOnLoopback(RaftReplicationOptions options, string file)
    {
        var addresses = options.ListenAddresses;
        var isLocal = addresses.Count > 0 && addresses.All(address => address.StartsWith("/ip4/127.", StringComparison.Ordinal));
        if (isLocal && File.Exists(file))
            options.AdminToken ??= File.ReadAllText(file).Trim();
    }
}
