using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Subscribers that were deactivated, and that resume only in a later call.</summary>
internal static class StreamsIdle
{
    private const string Type = "sleeper";

    public enum Pause
    {
        Short,
        AgentForgetsStream,
        Kill,
        SeveralBatchesInCall,
    }

    [Scenario]
    public static async Task A_subscriber_gets_the_events_of_its_pause_when_it_resumes(Simulation sim, Pause pause)
    {
        var app = await StartAsync(sim, settings => settings with
        {
            StreamsIdleAfter = pause == Pause.AgentForgetsStream ? Seconds(8) : null,
            More = silo => silo.Services.Configure<StreamPullingAgentOptions>(
                Settings.Streams, options => options.BatchContainerBatchSize = pause == Pause.SeveralBatchesInCall ? 4 : 1),
        });
        await PublishAsync(app, 2, 3, 4);
        await sim.Delay(Seconds(30));
        await RequireCheckpointAtEndAsync(app);
        if (pause == Pause.Kill)
            await app.Cluster.StartAsync();

        await CallAsync(app, grain => grain.Resume());

        await app.RequireAsync(Type, [1, 2, 3, 4]);
        await PublishAsync(app, 5);
        await app.RequireAsync(Type, [1, 2, 3, 4, 5]);
        sim.Require(app.Count(Type) == 5 * Inboxes.Streams, $"{app.Count(Type)} events have arrived.");
        await RequireSkippedAsync(app, 0);
    }

    [Scenario]
    public static async Task A_new_event_does_not_overtake_those_of_the_pause(Simulation sim)
    {
        var app = await StartAsync(sim, settings => settings with { Silos = 3 });
        await PublishAsync(app, 2, 3);
        await sim.Delay(Seconds(10));
        await app.Cluster.RollOutAsync(app.Cluster.Settings);

        await CallAsync(app, grain => grain.Resume());
        await PublishAsync(app, 4);

        await app.RequireAsync(Type, [1, 2, 3, 4]);
    }

    [Scenario]
    public static async Task A_subscriber_that_pauses_again_during_its_rewind_loses_nothing(Simulation sim)
    {
        var app = await StartAsync(sim);
        await PublishAsync(app, 2, 3, 4);
        await sim.Delay(Seconds(10));
        await CallAsync(app, grain => grain.Resume(leavesAfter: 3));
        await app.RequireAsync(Type, [1, 2, 3]);
        await sim.Delay(Seconds(10));
        await app.Cluster.StartAsync();

        await CallAsync(app, grain => grain.Resume());

        await app.RequireAsync(Type, [1, 2, 3, 4]);
    }

    [Scenario]
    public static async Task Events_that_are_removed_before_the_subscriber_resumes_are_counted(Simulation sim)
    {
        var app = await StartAsync(sim, WithShortRetention);
        await PublishAsync(app, 2, 3, 4);

        await RequireSkippedAsync(app, 3 * Inboxes.Streams);

        var alarm = await app.Cluster.Silos[0].FindAlarmAsync("streams");
        sim.Require(alarm?.Contains("has skipped events", StringComparison.Ordinal) == true, $"The alarm: {alarm}");
        await CallAsync(app, grain => grain.Resume());
        await PublishAsync(app, 5);
        await app.RequireAsync(Type, [1, 5]);
        await RequireSkippedAsync(app, 3 * Inboxes.Streams);
    }

    [Scenario]
    public static async Task A_subscription_that_ends_or_is_replaced_raises_no_alarm(Simulation sim)
    {
        var app = await StartAsync(sim, WithShortRetention);
        await CallAsync(app, grain => grain.Subscribe());
        await PublishAsync(app, 2);
        await app.RequireAsync(Type, [1, 2]);
        await sim.Delay(Seconds(200));
        await RequireSkippedAsync(app, 0);

        await CallAsync(app, grain => grain.Leave());
        await PublishAsync(app, 3);
        await sim.Delay(Seconds(5));
        await CallAsync(app, grain => grain.Unsubscribe());
        await sim.Delay(Seconds(200));
        await RequireSkippedAsync(app, 0);
    }

    [Scenario]
    public static async Task A_change_of_a_state_that_finds_no_observer_counts_as_skipped(Simulation sim)
    {
        var app = await StartAsync(sim, settings => settings with { HasStateChanges = true });
        var state = new StateReference<int>(GrainId.Create("meter", "a"), "value", Settings.Group);
        await CallAsync(app, grain => grain.Watch(state.GetStreamId()));
        await CallAsync(app, grain => grain.Leave());
        await sim.Delay(Seconds(30));

        await app.Cluster.CallAsync(services =>
            services.GetRequiredKeyedService<IReplicationGroup>(Settings.Group).GetState(state).WriteAsync(1).AsTask());

        await RequireSkippedAsync(app, Inboxes.Streams);
    }

    private static Settings WithShortRetention(Settings settings) => settings with
    {
        More = silo => silo.Services.PostConfigure<RaftStreamOptions>(Settings.Streams, options => options.Retention = Seconds(20)),
    };

    /// <summary>Each subscriber has got the event 1, and was deactivated.</summary>
    private static async Task<Inboxes> StartAsync(Simulation sim, Func<Settings, Settings>? change = null)
    {
        var settings = Settings.Default(sim) with { Silos = 1 };
        var app = new Inboxes(sim, change?.Invoke(settings) ?? settings) { HasTimeLimit = false };
        await app.Cluster.StartAsync();
        await sim.Delay(Seconds(10));
        await CallAsync(app, grain => grain.Subscribe());
        await PublishAsync(app, 1);
        await app.RequireAsync(Type, [1]);
        await sim.Delay(Seconds(5));
        await CallAsync(app, grain => grain.Leave());
        await sim.Delay(Seconds(1));
        return app;
    }

    private static async Task PublishAsync(Inboxes app, params int[] numbers)
    {
        foreach (var number in numbers)
            await app.PublishAsync(SleeperGrain.Space, number);
    }

    private static Task CallAsync(Inboxes app, Func<ISleeper, Task> call) => Inboxes.ForEachKeyAsync(
        app.Cluster.Silos[0], (services, key) => call(services.GetRequiredService<IGrainFactory>().GetGrain<ISleeper>(key)));

    private static async Task RequireCheckpointAtEndAsync(Inboxes app)
    {
        for (var number = 0; number < 4; number++)
        {
            var page = await app.Cluster.CallAsync(services =>
                services.GetRequiredKeyedService<EventLogs>(Settings.Streams).Open(number).ReadAsync(0, 0, 1, null, default).AsTask());
            app.Cluster.Sim.Require(page.Extent.Count == 0 || page.Consumed >= page.Extent.NextOffset, "The checkpoint is held.");
        }
    }

    private static async Task RequireSkippedAsync(Inboxes app, int expected)
    {
        var problem = await Patience.RetryAsync(app.Cluster.Sim, () => app.Cluster.CallAsync(services => Task.FromResult(
            services.GetRequiredKeyedService<DeliveryStatus>(Settings.Streams).ReadSkipped().Count is var count && count == expected
                ? null
                : $"{count} batches count as skipped, instead of {expected}.")));
        app.Cluster.Sim.Require(problem is null, $"{problem}");
    }
}

internal interface ISleeper : IGrainWithStringKey
{
    Task Subscribe();

    Task Watch(StreamId changes);

    Task Unsubscribe();

    Task Leave();

    /// <param name="leavesAfter">The number after which the grain is deactivated again.</param>
    Task Resume(int leavesAfter = 0);
}

/// <summary>Does not resume at its activation.</summary>
internal sealed class SleeperGrain : Grain, ISleeper
{
    public const string Space = "sleepers";

    private int _leavesAfter;

    private IAsyncStream<int> Stream => this.GetStreamProvider(Settings.Streams).GetStream<int>(Space, this.GetPrimaryKeyString());

    public Task Subscribe() => Stream.SubscribeAsync(ReceiveAsync);

    public Task Watch(StreamId changes) =>
        this.GetStreamProvider(Settings.Streams).GetStream<StateChange<int>>(changes).SubscribeAsync((_, _) => Task.CompletedTask);

    public async Task Unsubscribe()
    {
        foreach (var handle in await Stream.GetAllSubscriptionHandles())
            await handle.UnsubscribeAsync();
    }

    public Task Leave()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }

    public async Task Resume(int leavesAfter)
    {
        _leavesAfter = leavesAfter;
        await (await Stream.GetAllSubscriptionHandles()).Single().ResumeAsync(ReceiveAsync);
    }

    private Task ReceiveAsync(int number, StreamSequenceToken? token)
    {
        ServiceProvider.GetRequiredService<Inboxes>().Add(this.GetGrainId(), number);
        return number == _leavesAfter ? Leave() : Task.CompletedTask;
    }
}
