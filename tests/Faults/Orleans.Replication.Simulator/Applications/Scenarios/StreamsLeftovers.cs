using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What streams keep on the disks and in memory. Agents forget a stream after 5 s here.</summary>
internal static class StreamsLeftovers
{
    private const string OtherProvider = "memory";

    [Scenario]
    public static async Task Idle_streams_without_subscriptions_leave_no_record(Simulation sim)
    {
        var app = await StartAsync(sim, silos: 3);
        await app.SubscribeAsync("rareinbox", "ended");
        await app.SubscribeAsync("rareinbox", "users");
        await app.PublishAsync("ended", 1);
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1]);
        await app.RequireAsync("rareinbox", [1]);
        await Inboxes.ForEachKeyAsync(
            app.Cluster.Silos[0], (services, key) => Inboxes.GrainOf(services, "rareinbox", key).Unsubscribe("ended"));
        await RequireRecordsAsync(app, Inboxes.Streams);

        await sim.Delay(Seconds(20));
        await app.PublishAsync("users", 2);
        await app.PublishAsync("inbox", 2);
        await app.RequireAsync("rareinbox", [1, 2]);
        await app.RequireAsync("inbox", [1, 2]);
        await RequireRecordsAsync(app, Inboxes.Streams);
    }

    /// <summary>A killed agent leaves its registrations, and a stopped one leaves tombstones.</summary>
    [Scenario]
    public static async Task The_records_of_former_silos_are_removed(Simulation sim)
    {
        var app = await StartAsync(sim, silos: 1);
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1]);
        await sim.Delay(Seconds(3));
        await app.Cluster.RestartAsync(app.Cluster.Settings);
        await app.PublishAsync("users", 1);
        await RequireRecordsAsync(app, 2 * Inboxes.Streams);
        await sim.Delay(Seconds(3));
        await app.Cluster.StartAsync();
        await RequireRecordsAsync(app, 0);
    }

    [Scenario]
    public static async Task A_record_with_the_agents_of_two_running_silos_is_removed(Simulation sim)
    {
        var app = await StartAsync(sim, silos: 3, FailDepartures);
        foreach (var silo in app.Cluster.Silos.Take(2))
        {
            await MoveQueuesAsync(app, silo);
            await RequireRecordsAsync(app, 0);
        }
    }

    [Scenario]
    public static async Task An_agent_that_registers_again_beside_a_former_one_keeps_its_registration(Simulation sim)
    {
        var (held, isOpen) = (0, false);
        var app = await StartAsync(sim, silos: 3, silo => FailDepartures(silo.AddOutgoingGrainCallFilter(async call =>
        {
            for (held += call.MethodName == "Unregister" ? 1 : 0; call.MethodName == "Unregister" && !isOpen;)
                await Task.Delay(Ms(50));
            await call.Invoke();
        })));

        // A restarted silo does not always get a queue.
        for (var round = 0; held == 0; round++, await sim.Delay(Seconds(20)))
        {
            sim.Require(round < 10, "No registration is being removed.");
            await MoveQueuesAsync(app, app.Cluster.Silos[round % 2]);
        }

        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(1));
        isOpen = true;
        await sim.Delay(Seconds(1));

        await app.SubscribeAsync("rareinbox", "users");
        await app.PublishAsync("users", 2);
        await app.RequireAsync("rareinbox", [2], seconds: 3);
    }

    [Scenario]
    public static async Task The_streams_of_another_provider_leave_no_record(Simulation sim)
    {
        var app = await StartAsync(sim, silos: 1, silo => silo.AddMemoryStreams(OtherProvider, streams =>
        {
            streams.ConfigurePartitioning(1);
            streams.ConfigurePullingAgent(agent => agent.Configure(options => options.StreamInactivityPeriod = Seconds(5)));
        }));
        await Inboxes.ForEachKeyAsync(app.Cluster.Silos[0], (services, key) =>
            services.GetRequiredKeyedService<IStreamProvider>(OtherProvider).GetStream<int>("users", key).OnNextAsync(1));
        await RequireRecordsAsync(app, Inboxes.Streams);
        await RequireRecordsAsync(app, 0);
    }

    /// <summary>Without the agent's registration, nobody would tell it about the subscription.</summary>
    [Scenario]
    public static async Task A_stream_with_events_keeps_its_registration(Simulation sim)
    {
        var app = await StartAsync(sim, silos: 3);
        for (var second = 0; second < 20; second++)
        {
            await app.PublishAsync("users", 1);
            await sim.Delay(Seconds(1));
        }

        await app.SubscribeAsync("rareinbox", "users");
        await app.PublishAsync("users", 2);
        await app.RequireAsync("rareinbox", [2], seconds: 3);
    }

    [Scenario]
    public static Task An_event_during_the_removal_keeps_the_registration(Simulation sim) => DuringRemovalAsync(
        sim, during: app => app.PublishAsync("users", 1), after: app => app.SubscribeAsync("rareinbox", "users"));

    [Scenario]
    public static Task A_subscription_during_the_removal_stays(Simulation sim) => DuringRemovalAsync(
        sim, during: app => app.SubscribeAsync("rareinbox", "users"), after: _ => sim.Delay(Seconds(15)));

    /// <summary>A registry that was active before the removal must not keep the etag of its record.</summary>
    [Scenario]
    public static Task A_subscription_right_after_the_removal_succeeds(Simulation sim) => DuringRemovalAsync(
        sim, during: _ => Task.CompletedTask, after: app => app.SubscribeAsync("rareinbox", "users"));

    [Scenario]
    public static async Task Slow_subscribers_hold_no_more_events_than_the_common_limit(Simulation sim)
    {
        // A batch with one number counts about 150 bytes.
        var app = await StartAsync(sim, silos: 1, silo => silo.Services.PostConfigure<RaftStreamOptions>(
            Settings.Streams, options => (options.Queues, options.Buffers) = (1, new HeapBudget(() => 400))));
        var (running, most) = (0, 0);
        app.Before = async _ =>
        {
            most = Math.Max(most, ++running);
            await Task.Delay(Seconds(4));
            running--;
        };
        for (var number = 1; number <= 3; number++)
            await app.PublishAsync("inbox", number);
        await app.RequireAsync("inbox", [1, 2, 3]);
        sim.Require(most is 2 or 3, $"{most} of {Inboxes.Streams} subscribers had an event at once.");
    }

    [Scenario]
    public static async Task Short_lived_grains_leave_no_record(Simulation sim)
    {
        var settings = Defaults(sim) with { DeletesOnClear = true, HasStateChanges = true };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored")]);
        await world.StartAsync();
        await new ChurnActs(world).ChurnAsync();
    }

    /// <summary>Holds the calls that remove records, after the sweep has found that the streams are idle.</summary>
    private static async Task DuringRemovalAsync(Simulation sim, Func<Inboxes, Task> during, Func<Inboxes, Task> after)
    {
        var (held, isOpen) = (0, false);
        var app = await StartAsync(sim, silos: 1, silo => silo.AddOutgoingGrainCallFilter(async call =>
        {
            for (held += call.MethodName == "Remove" ? 1 : 0; call.MethodName == "Remove" && !isOpen;)
                await Task.Delay(Ms(50));
            await call.Invoke();
        }));
        await app.PublishAsync("users", 1);
        sim.Require(await sim.UntilAsync(Seconds(30), () => held > 0), "No record is being removed.");
        await during(app);
        await sim.Delay(Seconds(1));
        isOpen = true;
        await sim.Delay(Seconds(1));
        await after(app);
        await app.PublishAsync("users", 2);
        await app.RequireAsync("rareinbox", [2], seconds: 3);
    }

    private static async Task RequireRecordsAsync(Inboxes app, int count)
    {
        var (sim, records) = (app.Cluster.Sim, new List<StoredRecord>());
        for (var end = sim.Now + Seconds(60); sim.Now < end; await sim.Delay(Ms(500)))
        {
            if ((records = await StoredRecord.FindAsync(app.Cluster, "pubsubrendezvous")).Count(IsOfOurStreams) == count)
                return;
        }

        sim.Require(false, $"There should be {count} records: {string.Join(", ", records)}");

        static bool IsOfOurStreams(StoredRecord record) =>
            Inboxes.Keys.Any(key => record.Key.Contains($"/{key}", StringComparison.Ordinal));
    }

    /// <summary>An agent that gives up its queue may fail to leave its streams, for example while the group is busy.</summary>
    private static void FailDepartures(ISiloBuilder silo) => silo.AddOutgoingGrainCallFilter(call =>
        call.MethodName == "UnregisterProducer" ? Task.FromException(new TimeoutException()) : call.Invoke());

    /// <summary>Restarts a silo. Events keep the registrations of the other silos alive, until its queues have returned to it.</summary>
    private static async Task MoveQueuesAsync(Inboxes app, Node silo)
    {
        await silo.StopAsync();
        var starting = silo.StartAsync();
        for (var i = 0; i < 10 || !starting.IsCompleted; i++, await silo.Sim.Delay(Ms(500)))
            await app.PublishAsync("users", 0);
        await starting;
    }

    private static Settings Defaults(Simulation sim) => Settings.Default(sim) with { StreamsIdleAfter = Seconds(5) };

    private static async Task<Inboxes> StartAsync(Simulation sim, int silos, Action<ISiloBuilder>? more = null)
    {
        var app = new Inboxes(sim, Defaults(sim) with { Silos = silos, More = more });
        await app.Cluster.StartAsync();
        await sim.Delay(Seconds(3));
        return app;
    }
}
