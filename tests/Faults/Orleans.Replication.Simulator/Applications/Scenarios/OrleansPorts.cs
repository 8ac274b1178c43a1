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

/// <summary>Orleans' two ports require authentication, and are encrypted.</summary>
internal static class OrleansPorts
{
    private const string Token = "the-token-of-the-front-end";
    private const string Key = "the-key-of-a-private-grain";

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
            Refused.PlainClient or Refused.WithoutToken => "it has not authenticated",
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
    public static async Task An_open_gateway_serves_a_client_without_a_token(Simulation sim)
    {
        var settings = WithStaticClient(sim, Gateway.OfMember, _ => { });
        var cluster = await StartAsync(sim, settings with { More = settings.More + Open });

        await RequireCallAsync(cluster.Nodes[^1], Key, TimeSpan.Zero);

        static void Open(ISiloBuilder silo) => silo.UseRaftClustering(options => options.ServeGateways = true);
    }

    private static bool Has(string? text, string part) => text?.Contains(part, StringComparison.Ordinal) == true;

    private static Settings WithToken(Simulation sim) => ForAllGrains(sim) with
    {
        HasWorker = true,
        More = silo => ConfigureMember(silo, options => options.GatewayToken = Token),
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

    /// <summary>Sees the bytes that leave a process, at the place of an application's own middleware.</summary>
    private sealed class Wire
    {
        private static readonly byte[][] Secrets = [Encoding.UTF8.GetBytes(Key), Encoding.UTF8.GetBytes(Token)];

        public int Flushes { get; private set; }

        public int Leaks { get; private set; }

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
