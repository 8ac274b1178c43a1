using System.Net;
using KeyValue.Http;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using OpenTelemetry.Metrics;
using Orleans.Configuration;

namespace KeyValue.Hosting;

/// <summary>One process: a silo with its replica, and the HTTP surface in front of it.</summary>
internal static class SiloHost
{
    /// <summary>Runs until the process is told to stop.</summary>
    public static async Task RunAsync(SiloSettings settings, CancellationToken cancellationToken)
    {
        // The host watches its content root for changed settings, with everything below it: it must not be where the log is written.
        var builder = WebApplication.CreateSlimBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.Logging.AddFilter(null, LogLevel.Warning).AddFilter("Orleans.Replication", LogLevel.Information);

        // ASP.NET Core would log an error for each probe of a silo that starts. The answer of a probe has the reason.
        builder.Logging.AddFilter("Microsoft.Extensions.Diagnostics.HealthChecks", LogLevel.None);
        builder.WebHost.ConfigureKestrel(server =>
        {
            // On loopback as well: tools on the same machine always find it there.
            foreach (var address in settings.ListensEverywhere ? [settings.ListenAddress] : new[] { IPAddress.Loopback, settings.ListenAddress }.Distinct())
                server.Listen(address, settings.HttpPort);

            // Bodies have limits of their own, which let the client finish before it hears of them.
            server.Limits.MaxRequestBodySize = null;
        });

        // The HTTP surface answers while the silo still waits for its peers: /status shows its progress, and requests for keys get a 503.
        builder.Host.StartWebServerFirst();
        builder.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
        builder.Services.AddSingleton(settings);
        builder.UseOrleans(silo => Configure(silo, settings));
        var hasMetrics = builder.Configuration.GetValue<bool>("KEYVALUE_METRICS");
        if (hasMetrics)
            builder.Services.AddOpenTelemetry().WithMetrics(metrics => metrics.AddMeter("Orleans.Replication*").AddPrometheusExporter());

        var app = builder.Build();
        if (hasMetrics)
            app.MapPrometheusScrapingEndpoint();
        app.MapReplicationDashboard();
        app.MapStatus();
        app.MapHealthChecks("/health/live", Checks("live"));
        app.MapHealthChecks("/health/ready", Checks("ready"));
        app.MapHealthChecks("/health/established", Checks("established"));
        app.MapHealthChecks("/health/progress", Checks("progress"));
        var guarded = app.MapGroup("").AddEndpointFilter<FailureFilter>();
        guarded.MapKeys();
        guarded.MapCounters();
        guarded.MapWatch();
        guarded.MapAdmin();
        try
        {
            await app.StartAsync(cancellationToken);
        }
        catch (OrleansLifecycleCanceledException error)
        {
            // A signal between two stages of the start. During a stage, it causes this exception, which prints no stack trace.
            throw new OperationCanceledException(error.Message, error);
        }

        await app.WaitForShutdownAsync(cancellationToken);
    }

    /// <summary>Adds what the silo shares with the test of its state contracts.</summary>
    public static void AddProviders(ISiloBuilder silo) => silo
        .AddRaftReplication()
        .UseRaftClustering(clustering => clustering.UseRaftDirectory = false); // All its grains are replicated, and need no directory.

    /// <summary>The checks with a tag. The body of the answer has the status, and the reason of each check that fails.</summary>
    private static HealthCheckOptions Checks(string tag) => new()
    {
        Predicate = check => check.Tags.Contains(tag),
        ResponseWriter = (context, report) => context.Response.WriteAsync(
            string.Join('\n', report.Entries.Values.Where(entry => entry.Status != HealthStatus.Healthy).Select(entry => entry.Description).Prepend($"{report.Status}"))),
    };

    private static void Configure(ISiloBuilder silo, SiloSettings settings)
    {
        silo.Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("keyvalue", "keyvalue"));
        AdvertiseListenAddress(silo, settings);
        silo.AddRaftReplication(replication =>
        {
            replication.DataDirectory = settings.DataDirectory;
            replication.ListenAddresses.Add(settings.Listen);
            foreach (var peer in settings.Peers)
                replication.Peers.Add(peer);
            foreach (var member in settings.Join)
                replication.JoinAddresses.Add(member);

            // A single silo is for trying the sample, so it needs no 'orleans-replication init'.
            if (replication is { Peers.Count: 0, Discovery.Count: 0 })
                replication.RequireExistingCluster = silo.Configuration.GetValue<bool>("Orleans:Replication:RequireExistingCluster");
        });
        AddProviders(silo);

        // A silo that starts is not active before all active silos answer it, and after a crash the table still names some that are gone: the shorter
        // the probes, the sooner they are declared dead, and the sooner a silo serves again.
        silo.Configure<ClusterMembershipOptions>(membership => membership.ProbeTimeout = TimeSpan.FromSeconds(2));
        silo.Services.AddSingleton<IFatalErrorHandler, RestartInPlace>();
    }

    /// <summary>Advertises the address that the silo listens on. If it listens on all of them, Orleans advertises the machine's own.</summary>
    private static void AdvertiseListenAddress(ISiloBuilder silo, SiloSettings settings)
    {
        if (settings.ListensEverywhere)
            silo.ConfigureEndpoints(settings.SiloPort, settings.GatewayPort, settings.ListenAddress.AddressFamily, listenOnAnyHostAddress: true);
        else
            silo.ConfigureEndpoints(settings.ListenAddress, settings.SiloPort, settings.GatewayPort);
    }
}
