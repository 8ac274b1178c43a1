using System.IO.Pipelines;
using System.Net;
using System.Text;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Providers.Clustering.Connections;
using static Orleans.Replication.Simulator.Applications.CallsAtStops;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Orleans' two ports require a proof and are encrypted, in a new cluster and after an upgrade.</summary>
internal static class OrleansPorts
{
    private const string Token = "the-token-of-the-front-end";
    private const string Key = "the-key-of-a-private-grain";

    private static readonly TimeSpan Hold = Seconds(90);

    public enum Refused
    {
        PlainClient,
        WithoutToken,
        WithWrongToken,
        WithWrongTokenAtWorker,
        InClusterWithoutToken,
    }

    public enum Gateway
    {
        OfMember,
        OfWorker,
    }

    [Scenario]
    public static async Task A_client_without_the_token_is_refused_and_learns_why(Simulation sim, Refused refused)
    {
        var atWorker = refused == Refused.WithWrongTokenAtWorker;
        var settings = WithStaticClient(sim, atWorker ? Gateway.OfWorker : Gateway.OfMember, client => _ = refused switch
        {
            Refused.PlainClient => client,
            Refused.WithoutToken => client.UseGatewayToken(),
            _ => client.UseGatewayToken("another-token-of-a-client"),
        });
        if (refused == Refused.InClusterWithoutToken)
            settings = settings with { More = settings.More + RemoveTokens };
        var cluster = new Deployment(sim, settings with { Silos = 1, HasWorker = atWorker });
        var client = cluster.Nodes[^1];
        foreach (var silo in cluster.Nodes.SkipLast(1))
            await silo.StartAsync();
        client.MayFailToStart = true;
        sim.Warnings = [];

        await client.StartAsync();
        await sim.Delay(Seconds(40));

        var reason = refused switch
        {
            Refused.PlainClient or Refused.WithoutToken => "it has proven no token",
            Refused.InClusterWithoutToken => "the silo has no token for clients",
            _ => "its token is neither",
        };
        sim.Require(!client.IsServing && Has(client.LastExit, reason), $"The client has not learned the reason. {client.LastExit}");
        var lines = sim.Warnings.FindAll(line => Has(line, "Refused a connection with the client"));
        sim.Require(lines is [var line] && Has(line, reason), $"The silo has logged {lines.Count} refusals.");

        static void RemoveTokens(ISiloBuilder silo) =>
            silo.Services.PostConfigure<RaftReplicationOptions>(options => options.AccessToken = options.GatewayToken = null);
    }

    /// <summary>The silo without a replica has only the access token.</summary>
    [Scenario]
    public static async Task The_calls_of_a_client_with_the_gateway_token_are_encrypted(Simulation sim, Gateway gateway)
    {
        var wire = new Wire();
        var settings = WithStaticClient(sim, gateway, client => wire.AddTo(client.UseGatewayToken(Token)));
        var cluster = await StartAsync(sim, settings with { More = settings.More + wire.AddTo });

        foreach (var host in cluster.Nodes.SkipLast(1))
            await RequireCallAsync(cluster.Nodes[^1], $"{Key} {host}", TimeSpan.Zero, host);

        sim.Require(wire.Flushes > 0 && wire.Leaks == 0, $"{wire.Leaks} of {wire.Flushes} flushes have shown a key or the token.");
    }

    [Scenario]
    public static async Task The_rise_secures_the_open_connections_between_silos_and_fails_no_call(Simulation sim)
    {
        var wire = new Wire();
        var settings = WithToken(sim) with { HasClient = true };
        var cluster = await UpgradeAsync(sim, settings with { More = settings.More + wire.AddTo });
        sim.Network.RoundTrip = Ms(20);
        await RequireCallsAsync(cluster, sim.Delay(Seconds(1)));
        sim.Require(wire.Leaks > 0, "The connections were encrypted before the rise, so this scenario shows nothing.");
        var connections = wire.Connections;

        await RequireCallsAsync(cluster, RaiseAsync());

        wire.Leaks = 0;
        await RequireCallsAsync(cluster, sim.Delay(Seconds(2)));
        sim.Require(wire.Leaks == 0, $"{wire.Leaks} flushes have shown a key after the rise.");
        sim.Require(wire.Connections == connections, "A connection was closed, which can lose calls.");

        async Task RaiseAsync()
        {
            await new Terminal(cluster).RequireAsync("raise-version");
            await sim.Delay(Seconds(5));
        }
    }

    [Scenario]
    public static async Task The_rise_waits_for_a_client_without_a_proof_until_the_operator_overrides_it(Simulation sim, Gateway gateway)
    {
        var cluster = await UpgradeAsync(sim, WithStaticClient(sim, gateway, _ => { }));
        var client = cluster.Nodes[^1];

        await sim.Delay(Hold * 2);

        await RequireVersionAsync(cluster, ClusterVersions.Oldest);
        await RequireCallAsync(client, Key, TimeSpan.Zero);
        foreach (var silo in cluster.Silos)
            sim.Require(Has(await silo.FindAlarmAsync("gateway"), "the gateway is open"), $"{silo} has no alarm.");
        var terminal = new Terminal(cluster);
        var status = await terminal.RunAsync("status");
        sim.Require(status.Says("The gateway is open (gateway)"), $"The status lacks the alarm: {status}");
        await terminal.RequireAsync("raise-version");
        await sim.Delay(Seconds(10));
        sim.Require(await TryCallAsync(client, Key, TimeSpan.Zero) is not null, "The client is still served.");
        await cluster.WaitForAsync(cluster.Nodes, "gateway");
    }

    [Scenario]
    public static async Task The_rise_comes_a_hold_time_after_that_client_even_if_its_gateway_restarts(Simulation sim)
    {
        var cluster = await UpgradeAsync(sim, WithStaticClient(sim, Gateway.OfMember, _ => { }));
        await sim.Delay(Hold * 1.5);
        await cluster.Nodes[^1].StopAsync();
        var leftAt = sim.Now;

        await cluster.RollOutAsync(cluster.Settings, cluster.Silos);

        sim.Require(sim.Now - leftAt < Hold / 2, "The rollout was too slow for this scenario.");
        await sim.Delay(leftAt + (Hold * 0.7) - sim.Now);
        await RequireVersionAsync(cluster, ClusterVersions.Oldest);
        await sim.Delay(Hold * 0.4);
        await RequireVersionAsync(cluster, ClusterVersions.Newest);
    }

    [Scenario]
    public static async Task An_open_gateway_does_not_delay_the_rise_and_keeps_its_clients(Simulation sim)
    {
        var settings = WithStaticClient(sim, Gateway.OfMember, _ => { });
        var cluster = await UpgradeAsync(sim, settings with { More = settings.More + Open });

        await sim.Delay(Hold * 1.2);

        await RequireVersionAsync(cluster, ClusterVersions.Newest);
        await RequireCallAsync(cluster.Nodes[^1], Key, TimeSpan.Zero);
        await cluster.RollOutAsync(cluster.Settings, [cluster.Nodes[^1]]);
        await RequireCallAsync(cluster.Nodes[^1], Key, TimeSpan.Zero);

        static void Open(ISiloBuilder silo) => silo.UseRaftClustering(options => options.ServeGateways = true);
    }

    private static bool Has(string? text, string part) => text?.Contains(part, StringComparison.Ordinal) == true;

    private static Settings WithToken(Simulation sim) => ForAllGrains(sim) with
    {
        HasWorker = true,
        More = silo => ConfigureMember(silo, options => (options.GatewayToken, options.UpgradeHoldTime) = (Token, Hold)),
    };

    private static void ConfigureMember(ISiloBuilder silo, Action<RaftReplicationOptions> configure)
    {
        if (silo.Services.Any(service => service.ServiceType == typeof(IReplicationHost)))
            silo.Configure(configure);
    }

    private static Settings WithStaticClient(Simulation sim, Gateway gateway, Action<IClientBuilder> configure) => WithToken(sim) with
    {
        HasClient = true,
        Client = (client, node) =>
        {
            var silo = node.Deployment.Nodes[gateway == Gateway.OfWorker ? ^2 : 0];
            client.UseStaticClustering(new IPEndPoint(silo.Address, EndpointOptions.DEFAULT_GATEWAY_PORT));
            configure(client.UseConnectionRetryFilter((_, _) => Task.FromResult(false)));
        },
    };

    private static async Task<Deployment> UpgradeAsync(Simulation sim, Settings settings)
    {
        var cluster = await StartAsync(sim, settings with { Version = ClusterVersions.Oldest });
        await cluster.RollOutAsync(settings);
        await sim.Delay(Seconds(3));
        await RequireVersionAsync(cluster, ClusterVersions.Oldest);
        return cluster;
    }

    private static async Task RequireVersionAsync(Deployment cluster, int expected)
    {
        var version = await cluster.Silos[0].CallAsync(services => Task.FromResult(
            services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().ClusterVersion));
        cluster.Sim.Require(version == expected, $"The cluster has version {version}.");
    }

    /// <summary>All nodes call the grains of all silos, so each connection always has messages on their way.</summary>
    private static async Task RequireCallsAsync(Deployment cluster, Task until)
    {
        var sim = cluster.Sim;
        List<Task<Exception?>> calls = [];
        for (; !until.IsCompleted; await sim.Delay(Ms(10)))
            calls.AddRange(cluster.Nodes.Select(node => TryCallAsync(node, $"{Key} {sim.Dice.Next(40)}", TimeSpan.Zero)));
        await until;
        var errors = (await Task.WhenAll(calls)).OfType<Exception>().ToList();
        sim.Require(calls.Count > 0 && errors.Count == 0, $"{errors.Count} of {calls.Count} calls have failed: {errors.FirstOrDefault()}");
    }

    /// <summary>Sees the bytes that leave a process, at the place of an application's own middleware.</summary>
    private sealed class Wire
    {
        private static readonly byte[][] Secrets = [Encoding.UTF8.GetBytes(Key), Encoding.UTF8.GetBytes(Token)];

        public int Connections { get; private set; }

        public int Flushes { get; private set; }

        public int Leaks { get; set; }

        public void AddTo(ISiloBuilder silo) => silo.Configure<SiloConnectionOptions>(options =>
        {
            options.ConfigureSiloInboundConnection(Watch);
            options.ConfigureSiloOutboundConnection(Watch);
            options.ConfigureGatewayInboundConnection(Watch);
        });

        public void AddTo(IClientBuilder client) =>
            client.Configure<ClientConnectionOptions>(options => options.ConfigureConnection(Watch));

        private void Watch(IConnectionBuilder connections) => connections.Use(next => connection =>
        {
            var raw = connection.Transport;
            Connections++;
            connection.Transport = new Ends(raw.Input, new CollectingWriter(raw.Output, (bytes, token) =>
            {
                Flushes++;
                Leaks += Secrets.Count(secret => bytes.Span.IndexOf(secret) >= 0);
                return raw.Output.WriteAsync(bytes, token);
            }));
            return next(connection);
        });

        private sealed record Ends(PipeReader Input, PipeWriter Output) : IDuplexPipe;
    }
}
