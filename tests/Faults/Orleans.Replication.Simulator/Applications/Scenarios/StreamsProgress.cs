using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>An absent class holds the checkpoint back. After a restart, no other subscriber gets its events again.</summary>
internal static class StreamsProgress
{
    [Scenario]
    public static Task An_absent_class_makes_no_other_get_events_again(Simulation sim) => BystandersAsync(sim, batchSize: 1);

    [Scenario]
    public static Task An_absent_class_makes_no_other_get_events_again_in_batches(Simulation sim) =>
        BystandersAsync(sim, batchSize: 8);

    [Scenario]
    public static async Task An_absent_explicit_subscriber_makes_no_other_get_events_again(Simulation sim)
    {
        var app = await StartAsync(sim);
        await app.SubscribeAsync("rareinbox", "inbox");
        await RestartAsync(app, typeof(RareInboxGrain));
        await app.PublishAsync("inbox", 1);
        await app.PublishAsync("inbox", 2);
        await RestartAsync(app, typeof(RareInboxGrain));
        await RestartAsync(app);
        await app.PublishAsync("inbox", 3);
        await RequireOnceAsync(app, [1, 2, 3]);
    }

    [Scenario]
    public static async Task Each_of_two_absent_classes_continues_where_it_has_left(Simulation sim)
    {
        var app = await StartAsync(sim);
        await RestartAsync(app, typeof(RareInboxGrain));
        await app.PublishAsync("both", 1);
        await RestartAsync(app, typeof(RareInboxGrain), typeof(InboxGrain));
        await app.PublishAsync("both", 2);
        await RestartAsync(app, typeof(RareInboxGrain), typeof(InboxGrain));
        await RestartAsync(app, typeof(RareInboxGrain));
        await app.PublishAsync("both", 3);
        await RestartAsync(app);
        await RequireOnceAsync(app, [1, 2, 3]);
    }

    [Scenario]
    public static async Task A_class_that_has_returned_loses_no_event_in_a_kill(Simulation sim)
    {
        var (app, all) = (await StartAsync(sim), Enumerable.Range(1, 12).ToArray());
        await RestartAsync(app, typeof(RareInboxGrain));
        foreach (var number in all)
            await app.PublishAsync("both", number);
        await app.RequireAsync("inbox", all);
        app.Before = _ => Task.Delay(Seconds(2));
        await RestartAsync(app);
        await RestartAsync(app);
        await app.RequireAsync("rareinbox", all);
    }

    [Scenario]
    public static async Task A_rewind_into_events_that_an_absent_class_holds_survives_a_kill(Simulation sim)
    {
        var (app, all) = (await StartAsync(sim, rewinds: true), Enumerable.Range(1, 12).ToArray());
        await RestartAsync(app, typeof(RareInboxGrain));
        await app.PublishAsync("both", 0);
        foreach (var number in all)
            await app.PublishAsync("users", number);
        await sim.Delay(Seconds(5));
        app.Before = _ => Task.Delay(Seconds(2));
        await app.SubscribeAsync("inbox", "users");
        await RestartAsync(app, typeof(RareInboxGrain));
        await app.RequireAsync("inbox", [0, .. all]);
    }

    [Scenario]
    public static async Task An_absent_class_makes_no_other_get_changes_of_states_again(Simulation sim)
    {
        var app = await StartAsync(sim);
        await RestartAsync(app, typeof(RareTallyGrain));
        await Inboxes.ForEachKeyAsync(app.Cluster.Silos[0], async (services, key) => await services
            .GetRequiredKeyedService<IReplicationGroup>(Settings.Group)
            .GetState(new StateReference<Numbers>(GrainId.Create("tallied", key), "numbers", Settings.Group))
            .ApplyAsync(new Added(1)));
        await RestartAsync(app, typeof(RareTallyGrain));
        await RestartAsync(app);
        await app.RequireAsync("raretally", [1]);
        await app.RequireAsync("tally", [1]);
        sim.Require(app.Count("tally") == Inboxes.Streams, $"The other class got {app.Count("tally")} changes.");
    }

    private static async Task BystandersAsync(Simulation sim, int batchSize)
    {
        var app = await StartAsync(sim, batchSize);
        await RestartAsync(app, typeof(RareInboxGrain));
        for (var number = 1; number <= 3; number++)
            await app.PublishAsync("both", number);
        await sim.Delay(Seconds(5));
        await app.PublishAsync("both", 4);
        await RestartAsync(app, typeof(RareInboxGrain));
        await app.PublishAsync("both", 5);
        await RestartAsync(app);
        await RequireOnceAsync(app, [1, 2, 3, 4, 5]);
    }

    private static async Task<Inboxes> StartAsync(Simulation sim, int batchSize = 1, bool rewinds = false)
    {
        var settings = Settings.Default(sim) with
        {
            Silos = 1,
            HasStateChanges = true,
            More = silo => silo.Services
                .Configure<StreamPullingAgentOptions>(Settings.Streams, options => options.BatchContainerBatchSize = batchSize),
        };
        var app = new Inboxes(sim, settings) { ForgetsTokens = true, Rewinds = rewinds };
        await app.Cluster.StartAsync();
        await sim.Delay(Seconds(3));
        return app;
    }

    /// <summary>Waits for several checkpoints, kills the silo, and starts it without some classes.</summary>
    private static async Task RestartAsync(Inboxes app, params Type[] absent)
    {
        await app.Cluster.Sim.Delay(Seconds(8));
        app.Absent = absent;
        await app.Cluster.StartAsync();
    }

    private static async Task RequireOnceAsync(Inboxes app, int[] numbers)
    {
        foreach (var type in new[] { "inbox", "rareinbox" })
        {
            await app.RequireAsync(type, numbers);
            app.Cluster.Sim.Require(
                app.Count(type) == numbers.Length * Inboxes.Streams, $"'{type}' got {app.Count(type)} events.");
        }
    }
}

/// <summary>Reports the last number of each change of a state.</summary>
internal abstract class Tally : Grain, IGrainWithStringKey, IStreamSubscriptionObserver
{
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) =>
        handleFactory.Create<StateChange<Numbers>>().ResumeAsync((change, _) =>
        {
            ServiceProvider.GetRequiredService<Inboxes>().Add(this.GetGrainId(), change.Value.All[^1]);
            return Task.CompletedTask;
        });
}

[ImplicitStreamSubscription("tallied/numbers")]
internal sealed class TallyGrain : Tally;

[ImplicitStreamSubscription("tallied/numbers")]
internal sealed class RareTallyGrain : Tally;
