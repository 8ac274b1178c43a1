using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Network.Transport;
using static Orleans.Replication.Simulator.Applications.CallsAtStops;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>No call of an Orleans client fails because a silo stops. The client never repeats a call.</summary>
internal static class ClientsAtStops
{
    private static readonly TimeSpan LongNotice = Seconds(8);

    public enum Setup
    {
        Defaults,
        WithLongNotice,
        WithLongNoticeAndOwnPeriod,
        OverLibp2p,
        WithoutRefreshThroughGateways,
    }

    [Scenario]
    public static async Task Two_rolling_restarts_fail_no_call(Simulation sim, Setup setup)
    {
        var settings = WithClient(sim) with { CallsOverLibp2p = setup == Setup.OverLibp2p };
        if (setup is Setup.WithLongNotice or Setup.WithLongNoticeAndOwnPeriod)
            settings = settings with { More = settings.More + NotifyEarly };
        if (setup == Setup.WithLongNoticeAndOwnPeriod)
            settings = Configure(settings, client => client.Configure<GatewayOptions>(own => own.GatewayListRefreshPeriod = Seconds(3)));
        if (setup == Setup.WithoutRefreshThroughGateways)
            settings = settings with { More = settings.More + RefuseRefreshes };
        var cluster = await StartAsync(sim, settings);

        // Across zones. A call that is on its way to a closing gateway is lost.
        foreach (var silo in cluster.Silos)
            SetRoundTrip(cluster.Nodes[^1], silo, Ms(40));

        await RequireCallsAsync(cluster, cluster.RollOutAsync(settings, [.. cluster.Silos, .. cluster.Silos]), grains: 100, Ms(50));
    }

    /// <summary>No call of the client uses the restarted gateway, so Orleans itself would not connect to it.</summary>
    [Scenario]
    public static async Task A_restarted_silo_answers_directly_when_the_gateway_of_a_long_call_is_gone(Simulation sim)
    {
        var cluster = await StartAsync(sim, Configure(WithClient(sim), UseTwoBuckets));
        var client = cluster.Nodes[^1];
        var host = cluster.Silos[0];
        await host.StopAsync();

        // These calls bind each bucket to one of the other gateways.
        for (var grain = 0; grain < 10; grain++)
            await RequireCallAsync(client, $"first {grain}", TimeSpan.Zero);
        await host.StartAsync();
        await sim.Delay(Seconds(3));
        var calls = Task.WhenAll(Enumerable.Range(0, 10).Select(grain => RequireCallAsync(client, $"{grain}", Seconds(10), host)));
        await sim.Delay(Seconds(1));

        await cluster.Silos[1].StopAsync();

        await calls;

        static void UseTwoBuckets(IClientBuilder client) =>
            client.Configure<ClientMessagingOptions>(options => options.ClientSenderBuckets = 2);
    }

    /// <summary>The stopping silo runs none of the calls. Some are on their way when it notifies the client.</summary>
    [Scenario]
    public static async Task The_calls_of_a_distant_client_pass_a_stopping_gateway(Simulation sim)
    {
        var cluster = await StartAsync(sim, WithClient(sim));
        var client = cluster.Nodes[^1];
        var gateway = cluster.Silos[2];
        for (var grain = 0; grain < 30; grain++)
            await RequireCallAsync(client, $"{grain}", TimeSpan.Zero, host: cluster.Silos[0]);
        SetRoundTrip(client, gateway, Ms(300));

        await RequireCallsAsync(cluster, StopLaterAsync(), grains: 30, TimeSpan.Zero);

        async Task StopLaterAsync()
        {
            await sim.Delay(Seconds(2));
            await gateway.StopAsync();
        }
    }

    [Scenario]
    public static async Task A_client_that_starts_after_the_notice_avoids_the_gateway(Simulation sim)
    {
        var settings = WithClient(sim);
        var cluster = await StartAsync(sim, settings with { More = settings.More + NotifyEarly });
        await cluster.Nodes[^1].StopAsync();
        var stop = cluster.Silos[2].StopAsync();
        await sim.Delay(Seconds(1));
        SetRoundTrip(cluster.Nodes[^1], cluster.Silos[2], Ms(100));

        await cluster.Nodes[^1].StartAsync();

        await RequireCallsAsync(cluster, Task.WhenAll(stop, sim.Delay(LongNotice)), grains: 100, Seconds(0.2));
    }

    /// <summary>With a refresh each second, Orleans itself would try the gateway again and again, with the calls of the users.</summary>
    [Scenario]
    public static async Task An_unreachable_gateway_delays_no_call_and_is_used_when_it_returns(Simulation sim)
    {
        var cluster = await StartAsync(sim, WithClient(sim));
        var client = cluster.Nodes[^1];
        await client.StopAsync();
        SetFault(LinkFault.Cut);
        await client.StartAsync();
        await sim.Delay(Seconds(10));

        for (var grain = 0; grain < 100; grain++, await sim.Delay(Ms(200)))
        {
            var began = sim.Now;
            await RequireCallAsync(client, $"{grain}", TimeSpan.Zero);
            sim.Require(sim.Now - began < Seconds(3), $"Call {grain} has waited for a connection, for {sim.Now - began}.");
        }

        SetFault(LinkFault.None);
        await sim.Delay(Seconds(40));
        var listed = await client.CallAsync(services => services.GetRequiredService<Messaging.IGatewayListProvider>().GetGateways());
        sim.Require(listed.Count == 3, $"The client uses {listed.Count} gateways.");

        void SetFault(LinkFault fault)
        {
            sim.Network[client.Machine, cluster.Silos[2].Machine].Fault = fault;
            sim.Network[cluster.Silos[2].Machine, client.Machine].Fault = fault;
        }
    }

    [Scenario]
    public static Task A_client_makes_one_handshake_a_minute(Simulation sim) => RequireHandshakesAsync(sim, WithClient(sim), 1, 2);

    /// <summary>As with silos that lack the service.</summary>
    [Scenario]
    public static Task A_client_whose_refreshes_are_refused_makes_a_handshake_in_three_seconds(Simulation sim) =>
        RequireHandshakesAsync(sim, WithClient(sim) with { More = RefuseRefreshes }, 28, 32);

    private static async Task RequireHandshakesAsync(Simulation sim, Settings settings, int least, int most)
    {
        var handshakes = 0;
        await StartAsync(sim, Configure(settings with { Silos = 1 }, CountHandshakes));
        var before = handshakes;

        await sim.Delay(Seconds(90));

        var made = handshakes - before;
        sim.Require(made >= least && made <= most, $"The client has made {made} handshakes in 90 s.");

        // The client's own access to the groups keeps its transport.
        void CountHandshakes(IClientBuilder client)
        {
            var registered = client.Services.Last(service => service.ServiceType == typeof(ClientTransportFactory));
            var create = (ClientTransportFactory)registered.ImplementationInstance!;
            client.Services.AddSingleton<ClientTransportFactory>((connect, silence, bytes, loggers) =>
            {
                handshakes++;
                return create(connect, silence, bytes, loggers);
            });
        }
    }

    private static void SetRoundTrip(Node one, Node other, TimeSpan roundTrip)
    {
        one.Sim.Network[one.Machine, other.Machine].RoundTrip = roundTrip;
        one.Sim.Network[other.Machine, one.Machine].RoundTrip = roundTrip;
    }

    private static Settings WithClient(Simulation sim) => WithSlowCalls(sim) with { HasClient = true };

    private static Settings Configure(Settings settings, Action<IClientBuilder> configure) => settings with
    {
        Client = (client, node) =>
        {
            settings.Apply(client, node);
            configure(client);
        },
    };

    private static void NotifyEarly(ISiloBuilder silo) =>
        silo.Configure<SiloMessagingOptions>(options => options.ClientGatewayShutdownNotificationTimeout = LongNotice);

    private static void RefuseRefreshes(ISiloBuilder silo) => silo.AddIncomingGrainCallFilter(call =>
        call.InterfaceName.EndsWith("IGatewayListSource", StringComparison.Ordinal)
            ? throw new UnauthorizedAccessException("The call has no tenant.")
            : call.Invoke());

    private static async Task RequireCallsAsync(Deployment cluster, Task until, int grains, TimeSpan duration)
    {
        var sim = cluster.Sim;
        List<Task<Exception?>> calls = [];
        while (!until.IsCompleted)
        {
            calls.Add(TryCallAsync(cluster.Nodes[^1], $"{sim.Dice.Next(grains)}", duration));
            await sim.Delay(Ms(cluster.Silos.Any(silo => silo.IsStopping) ? sim.Between(5, 25) : 50));
        }

        await until;
        var errors = (await Task.WhenAll(calls)).OfType<Exception>().ToList();
        sim.Require(calls.Count > 0 && errors.Count == 0, $"{errors.Count} of {calls.Count} calls have failed: {errors.FirstOrDefault()}");
    }
}
