using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Tests.Architecture;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>A web application with a silo, as docs/operate/monitoring.md has it.</summary>
[Trait("Takes", "medium")]
public sealed class WebServerFirstTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait("Takes", "long")]
    public async Task Health_endpoints_answer_with_the_reason_while_the_silo_waits_for_a_majority()
    {
        string[] peers = [TestSilo.MakePeer(_folder.Sub("0"), FreePorts.Take(1)[0]), .. Enumerable.Range(0, 2).Select(_ => MissingPeer())];
        var (app, url) = Build(peers);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        var starting = app.StartInTimeAsync(stop.Token);
        using var http = new HttpClient { BaseAddress = url };
        await Wait.UntilAsync("the process is live", async () => await TryGetAsync(http, "live") is { StatusCode: HttpStatusCode.OK });

        Assert.False(starting.IsCompleted);
        var ready = await TryGetAsync(http, "ready");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, ready?.StatusCode);
        await Wait.UntilAsync(
            "the silo names the peers that it waits for",
            async () => (await http.GetStringAsync(new Uri("reasons", UriKind.Relative))).Contains(peers[2].Split('/')[^1], StringComparison.Ordinal));

        await stop.CancelAsync();
        await HostLimits.AssertCancelledAsync(starting);
        await app.DisposeInTimeAsync();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Other_hosted_services_still_start_after_the_silo_and_stop_after_the_web_server(bool otherContainer)
    {
        var (app, url) = Build([], services => services.AddHostedService<Probe>(), otherContainer);
        await using (app)
        {
            var probe = app.Services.GetServices<IHostedService>().OfType<Probe>().Single();
            probe.Url = url;
            await app.StartInTimeAsync(TestContext.Current.CancellationToken);
            Assert.Equal((HttpStatusCode.OK, 0L), (probe.AtStart, probe.Total));
            await app.StopInTimeAsync();
            Assert.Null(probe.AtStop);
        }
    }

    [Theory]
    [InlineData("GenericWebHostService", false)]
    [InlineData("GenericWebHostService", true)]
    [InlineData("Host._hostedServices", true)]
    public Task Without_an_internal_part_it_refuses(string part, bool otherContainer)
    {
        var missing = new MissingPart(part);
        return missing.AssertRefusesAsync(async () =>
        {
            await using var app = Build([], missing.AddTo, otherContainer).App;
            await app.StartInTimeAsync(TestContext.Current.CancellationToken);
        });
    }

    [Fact]
    public async Task The_default_container_needs_no_list_of_the_host()
    {
        await using var app = Build([], new MissingPart("Host._hostedServices").AddTo).App;
        await app.StartInTimeAsync(TestContext.Current.CancellationToken);
        Assert.True(app.Lifetime.ApplicationStarted.IsCancellationRequested);
        await app.StopInTimeAsync();
    }

    private static string MissingPeer()
    {
        using var identity = PeerIdentity.Generate();
        return $"/ip4/127.0.0.1/tcp/{FreePorts.Take(1)[0]}/p2p/{identity.PeerId}";
    }

    private static async Task<HttpResponseMessage?> TryGetAsync(HttpClient http, string path)
    {
        try
        {
            return await http.GetAsync(new Uri(path, UriKind.Relative), TestContext.Current.CancellationToken);
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }

    private (WebApplication App, Uri Url) Build(string[] peers, Action<IServiceCollection>? configure = null, bool otherContainer = false)
    {
        var ports = FreePorts.Take(3);
        var url = new Uri($"http://127.0.0.1:{ports[2]}");
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseUrls(url.ToString());
        builder.Services.AddRoutingCore();
        builder.UseOrleans(silo => silo
            .FoundFreely()
            .Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("test", "test"))
            .ConfigureEndpoints(IPAddress.Loopback, ports[0], ports[1])
            .UseRaftClustering()
            .AddRaftReplication(options =>
            {
                options.DataDirectory = _folder.Sub("0");
                foreach (var peer in peers)
                    options.Peers.Add(peer);
            }));
        configure?.Invoke(builder.Services);

        // What docs/operate/monitoring.md says:
        builder.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
        builder.Host.StartWebServerFirst();

        if (otherContainer)
            builder.Host.UseServiceProviderFactory(new CopyingContainer());

        var app = builder.Build();
        app.MapHealthChecks("/live", new() { Predicate = check => check.Tags.Contains("live") });
        app.MapHealthChecks("/ready", new() { Predicate = check => check.Tags.Contains("ready") });
        app.MapHealthChecks("/reasons", new()
        {
            ResultStatusCodes = { [Microsoft.Extensions.Diagnostics.HealthChecks.HealthStatus.Unhealthy] = 200 },
            ResponseWriter = (context, report) => context.Response.Body.WriteAsync(
                System.Text.Encoding.UTF8.GetBytes(string.Join('\n', report.Entries.Values.Select(entry => entry.Description)))).AsTask(),
        });
        return (app, url);
    }

    /// <summary>Like Autofac, it copies the registrations into a builder of its own type.</summary>
    private sealed class CopyingContainer : IServiceProviderFactory<ServiceDescriptor[]>
    {
        public ServiceDescriptor[] CreateBuilder(IServiceCollection services) => [.. services];

        public IServiceProvider CreateServiceProvider(ServiceDescriptor[] containerBuilder) =>
            new ServiceCollection().Add(containerBuilder).BuildServiceProvider();
    }

    /// <summary>A hosted service that calls a grain when it starts, and looks for the web server when it starts and when it stops.</summary>
    private sealed class Probe(IGrainFactory grains) : IHostedService
    {
        public Uri? Url { get; set; }

        public HttpStatusCode? AtStart { get; private set; }

        public HttpStatusCode? AtStop { get; private set; }

        public long? Total { get; private set; }

        public async Task StartAsync(CancellationToken cancellationToken)
        {
            using var http = new HttpClient { BaseAddress = Url };
            AtStart = (await TryGetAsync(http, "ready"))?.StatusCode;
            Total = await grains.GetGrain<IReplicatedBasketGrain>("1").ReadTotal(ReadConsistency.Linearizable);
        }

        public async Task StopAsync(CancellationToken cancellationToken)
        {
            using var http = new HttpClient { BaseAddress = Url };
            AtStop = (await TryGetAsync(http, "ready"))?.StatusCode;
        }
    }
}
