using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Cluster.Shards;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Dashboard;

/// <summary>Web applications with a silo and the dashboard. More than one silo also have a shard set and scheduled backups.</summary>
internal sealed class WebSilos(int voters, string environment = "Development") : IAsyncDisposable
{
    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(voters + 1);
    private readonly List<WebApplication> _running = [];
    private int _built;

    public Func<ISiloBuilder, ISiloBuilder> Configure { get; set; } = silo => silo;

    public WebApplication this[int silo] => _running[silo];

    public static Uri PageOf(WebApplication app, string path = "/replication") => new(app.Urls.Single() + path);

    /// <summary>Builds a silo, and does not start it.</summary>
    public WebApplication Build(string name, Action<IServiceCollection>? configure = null)
    {
        var (number, ports) = (_built++, FreePorts.Take(2));
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions { EnvironmentName = environment });
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        builder.Services.AddRoutingCore();
        builder.Logging.SetMinimumLevel(LogLevel.Warning).AddProvider(TestLog.Instance);
        if (voters > 1)
        {
            builder.Configuration.AddInMemoryCollection(new Dictionary<string, string?>
            {
                ["Orleans:Replication:Discovery"] = string.Join(", ", _ports[..voters].Select(port => $"localhost:{port}")),
                ["Orleans:Replication:Voters"] = $"{voters}",
                ["Orleans:Replication:ClusterSecret"] = "what the silos of this test share",
                ["Orleans:Replication:Backups:Folder"] = Environment.GetEnvironmentVariable("DASHBOARD_BACKUPS") ?? _folder.Sub("backups"),
                [$"Orleans:Replication:Shards:{ShardSilos.Set}:Count"] = "12",
            });
        }

        builder.UseOrleans(silo => Configure(silo.FoundFreely()).UseSmallCaches()
            .Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("shop", "shop"))
            .Configure<SiloOptions>(options => options.SiloName = name)
            .ConfigureEndpoints(IPAddress.Loopback, ports[0], ports[1])
            .UseRaftClustering()
            .AddRaftGrainStorageAsDefault(options => options.Group = voters > 1 ? ShardSilos.Set : options.Group)
            .AddRaftReplication(options =>
            {
                options.DataDirectory = _folder.Sub($"silo{number}");
                options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{_ports[number]}"];
                if (voters > 1)
                    ShardSilos.BePatient(options);
            }));
        configure?.Invoke(builder.Services);
        var app = builder.Build();
        _running.Add(app);
        return app;
    }

    public Task StartAsync(params string[] names) => Task.WhenAll(names.Select(name => Build(name)).ToList().Select(app =>
    {
        app.MapReplicationDashboard();
        return app.StartInTimeAsync(TestContext.Current.CancellationToken);
    }));

    /// <summary>Ends a silo without waiting for the others.</summary>
    public async Task LoseAsync(WebApplication app)
    {
        _running.Remove(app);
        try
        {
            await app.StopAsync(new CancellationToken(canceled: true));
        }
        catch (Exception error) when (error is OperationCanceledException or AggregateException)
        {
            // The stop was cut short on purpose.
        }

        await app.DisposeInTimeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_running.ToList().Select(LoseAsync));
        _folder.Dispose();
    }
}
