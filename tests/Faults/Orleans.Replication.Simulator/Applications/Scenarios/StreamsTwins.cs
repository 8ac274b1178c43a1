using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers.Streams.Common;
using Orleans.Runtime.GrainDirectory;
using Orleans.Storage;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Each subscriber is active on two silos, and subscribes on one. Half of them get their events in the other activation.
/// </summary>
internal static class StreamsTwins
{
    [Scenario]
    public static Task The_other_activation_loses_no_event(Simulation sim) =>
        RunAsync(sim, TwinGrain.Resumes, twin => twin.Subscribe(rewinds: true), expected: [1, 2, 3], ended: Inboxes.Streams);

    [Scenario]
    public static Task The_other_activation_loses_no_event_without_a_rewind(Simulation sim) =>
        RunAsync(sim, TwinGrain.Resumes, twin => twin.Subscribe(rewinds: false), expected: [2, 3], ended: Inboxes.Streams);

    [Scenario]
    public static Task A_grain_with_a_handle_in_its_state_loses_no_event(Simulation sim) =>
        RunAsync(sim, TwinGrain.Stores, twin => twin.SubscribeAndStore(), expected: [2, 3], ended: Inboxes.Streams);

    [Scenario]
    public static Task A_grain_that_rereads_its_state_without_resuming_loses_no_event(Simulation sim) => RunAsync(
        sim, TwinGrain.Stores, twin => twin.SubscribeAndStore(), expected: [2, 3], ended: Inboxes.Streams,
        afterwards: twin => twin.Reread());

    [Scenario]
    public static Task A_grain_that_rereads_and_writes_without_resuming_loses_no_event(Simulation sim) => RunAsync(
        sim, TwinGrain.Stores, twin => twin.SubscribeAndStore(), expected: [2, 3], ended: Inboxes.Streams,
        afterwards: twin => twin.RereadTwiceAndWrite());

    [Scenario]
    public static Task An_event_waits_until_the_other_activation_has_stored_its_handle(Simulation sim) =>
        RunAsync(sim, TwinGrain.Stores, twin => twin.SubscribeAndStoreLate(), expected: [9, 2, 3], ended: Inboxes.Streams);

    [Scenario]
    public static async Task An_event_waits_for_the_last_call_on_a_stopping_silo(Simulation sim)
    {
        var app = await StartAsync(sim, hasWorker: true, () => { });
        var (silo, worker) = (app.Cluster.Nodes[0], app.Cluster.Nodes[1]);
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(20));
        await CallAsync(silo, TwinGrain.Stores, twin => twin.List());
        var subscribing = CallAsync(worker, TwinGrain.Stores, twin => twin.SubscribeAndStoreLate());
        await sim.Delay(Ms(500));
        await worker.StopAsync();
        await subscribing;
        await app.PublishAsync(TwinGrain.Space, 2, 3);
        await app.RequireAsync(TwinGrain.Stores, [9, 2, 3]);
    }

    [Scenario]
    public static async Task A_grain_that_ignores_events_stays_and_answers_while_a_silo_is_lost(Simulation sim)
    {
        var activations = 0;
        var app = await StartAsync(sim, hasWorker: true, () => activations++);
        var silo = app.Cluster.Nodes[0];
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(20));
        await CallAsync(silo, TwinGrain.ListsLater, twin => twin.SubscribeAndLeave());
        await sim.Delay(Seconds(5));
        await CallAsync(silo, TwinGrain.ListsLater, twin => twin.Reread());
        activations = 0;
        app.Cluster.Nodes[1].Machine.Kill();
        await app.PublishAsync(TwinGrain.Space, 2);
        for (var round = 0; round < 120; round++)
        {
            var reading = CallAsync(silo, TwinGrain.ListsLater, twin => twin.Reread());
            await sim.Delay(Seconds(1));
            sim.Require(reading.IsCompletedSuccessfully, $"The calls of round {round} have not returned within a second.");
        }

        sim.Require(activations == 0, $"The grains have had {activations} more activations.");
    }

    [Scenario]
    public static Task A_grain_that_rereads_an_unchanged_state_stays(Simulation sim) => RunAsync(
        sim, TwinGrain.ListsLater, twin => twin.Subscribe(rewinds: false), expected: null, ended: 0,
        afterwards: twin => twin.RereadTwiceAndWrite());

    [Scenario]
    public static async Task A_grain_that_writes_while_it_ignores_events_stays(Simulation sim)
    {
        var activations = 0;
        var app = await StartAsync(sim, hasWorker: false, () => activations++);
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.ListsLater, twin => twin.SubscribeAndLeave());
        await sim.Delay(Seconds(1));
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.ListsLater, twin => twin.KeepWriting());
        for (var number = 1; number <= 10; number++)
        {
            await app.PublishAsync(TwinGrain.Space, number);
            await sim.Delay(Ms(200));
        }

        sim.Require(activations == 2 * Inboxes.Streams, $"The grains have had {activations} activations.");
    }

    [Scenario]
    public static Task A_grain_that_ignores_its_subscriptions_ends_only_once(Simulation sim) =>
        RunAsync(sim, TwinGrain.Ignores, twin => twin.Subscribe(rewinds: false), expected: null, ended: Inboxes.Streams);

    [Scenario]
    public static Task A_grain_that_lists_only_in_a_call_stays(Simulation sim) =>
        RunAsync(sim, TwinGrain.ListsLater, twin => twin.Subscribe(rewinds: false), expected: null, ended: 0);

    [Scenario]
    public static async Task A_grain_that_unsubscribes_during_a_delivery_stays(Simulation sim)
    {
        var activations = 0;
        var app = await StartAsync(sim, hasWorker: false, () => activations++);
        await app.PublishAsync(TwinGrain.Space, 1);
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.Resumes, twin => twin.SubscribeBriefly());
        await sim.Delay(Seconds(10));
        sim.Require(activations == Inboxes.Streams, $"The grains have had {activations} activations.");
    }

    [Scenario]
    public static async Task A_grain_whose_write_leaves_its_turn_stays(Simulation sim)
    {
        var activations = 0;
        var app = await StartAsync(sim, hasWorker: false, () => activations++);
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.ListsLater, twin => twin.SubscribeAndLeave());
        await sim.Delay(Seconds(1));
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.ListsLater, twin => twin.WriteOutsideTurn());
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(30));
        sim.Require(activations == 2 * Inboxes.Streams, $"The grains have had {activations} activations.");
    }

    [Scenario]
    public static async Task A_grain_that_ends_many_subscriptions_answers_beside_a_silent_silo(Simulation sim)
    {
        var app = await StartAsync(sim, hasWorker: true, () => { }, silo => silo.AddIncomingGrainCallFilter(async call =>
        {
            if (call.MethodName == "IsAtWork")
                await Task.Delay(Seconds(60));
            await call.Invoke();
        }));
        var home = app.Cluster.Nodes[0];
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(20));
        for (var count = 0; count < 12; count++)
            await CallAsync(home, TwinGrain.ListsLater, twin => twin.SubscribeAndStore());
        await sim.Delay(Seconds(5));
        await CallAsync(home, TwinGrain.ListsLater, twin => twin.PublishAndUnsubscribe());
        var began = sim.Now;
        await CallAsync(home, TwinGrain.ListsLater, twin => twin.Reread());
        sim.Require(sim.Now - began < Seconds(2), $"The next calls have taken {sim.Now - began}.");
    }

    [Scenario]
    public static async Task A_subscription_whose_answer_was_lost_gets_its_events(Simulation sim)
    {
        var app = await StartAsync(sim, hasWorker: false, () => { }, silo => silo.AddIncomingGrainCallFilter(async call =>
        {
            await call.Invoke();
            if (call.MethodName == "RegisterConsumer")
                throw new SiloUnavailableException("The answer was lost.");
        }));
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(20));
        var subscribing = CallAsync(app.Cluster.Nodes[0], TwinGrain.Resumes, twin => twin.Subscribe(rewinds: false));
        await sim.Delay(Seconds(5));
        sim.Require(subscribing.Exception is not null, "The calls should have failed.");
        await app.PublishAsync(TwinGrain.Space, 2, 3);
        await app.RequireAsync(TwinGrain.Resumes, [2, 3]);
    }

    [Scenario]
    public static async Task An_outdated_registry_drops_no_event(Simulation sim)
    {
        var app = await StartAsync(sim, hasWorker: true, () => { }, silo => Split(silo, "pubsubrendezvous", () => { }));
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(20));
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.Resumes, twin => twin.List());
        await CallAsync(app.Cluster.Nodes[1], TwinGrain.Resumes, twin => twin.Subscribe(rewinds: false));

        // The application's own listing must not fail.
        await CallAsync(app.Cluster.Nodes[0], TwinGrain.Resumes, twin => twin.List());
        await app.PublishAsync(TwinGrain.Space, 2, 3);
        await app.RequireAsync(TwinGrain.Resumes, [2, 3]);
    }

    private static async Task RunAsync(
        Simulation sim, string habit, Func<ITwin, Task> subscribe, int[]? expected, int ended, Func<ITwin, Task>? afterwards = null)
    {
        var activations = 0;
        var app = await StartAsync(sim, hasWorker: true, () => activations++);
        await app.PublishAsync(TwinGrain.Space, 1);
        await sim.Delay(Seconds(20));
        for (var home = 0; home < 2; home++)
        {
            await CallAsync(app.Cluster.Nodes[1 - home], habit + home, twin => twin.List());
            await CallAsync(app.Cluster.Nodes[home], habit + home, subscribe);
            if (afterwards is not null)
                await CallAsync(app.Cluster.Nodes[1 - home], habit + home, afterwards);
        }

        await app.PublishAsync(TwinGrain.Space, 2, 3);
        await sim.Delay(Seconds(30));
        for (var home = 0; home < 2 && expected is not null; home++)
            await app.RequireAsync(habit + home, expected);
        sim.Require(activations == (4 * Inboxes.Streams) + ended, $"The grains have had {activations} activations.");
    }

    private static async Task<Inboxes> StartAsync(
        Simulation sim, bool hasWorker, Action activated, Action<ISiloBuilder>? more = null)
    {
        more += silo => Split(silo, "twin", activated);
        var app = new Inboxes(sim, Settings.Default(sim) with { Silos = 1, HasWorker = hasWorker, More = more });
        await app.Cluster.StartAsync();
        return app;
    }

    private static void Split(ISiloBuilder silo, string type, Action activated) =>
        silo.Services.AddSingleton<IGrainDirectoryResolver>(services =>
            new SplitDirectory(type, _ => services.GetRequiredService<ILocalSiloDetails>().SiloAddress, activated));

    private static Task CallAsync(Node node, string name, Func<ITwin, Task> call) => Inboxes.ForEachKeyAsync(
        node, (services, key) => call(services.GetRequiredService<IGrainFactory>().GetGrain<ITwin>($"{name}/{key}")));
}

internal interface ITwin : IGrainWithStringKey
{
    Task List();

    Task Reread();

    Task RereadTwiceAndWrite();

    Task Subscribe(bool rewinds);

    Task SubscribeBriefly();

    Task SubscribeAndStore();

    Task SubscribeAndStoreLate();

    Task SubscribeAndLeave();

    Task KeepWriting();

    Task WriteOutsideTurn();

    Task PublishAndUnsubscribe();
}

/// <summary>Reports its events to the inbox that its key names. The start of that key says what its activation does.</summary>
internal sealed class TwinGrain : Grain<List<StreamSubscriptionHandle<int>>>, ITwin
{
    public const string Space = "twins";
    public const string Resumes = "resumes";
    public const string Ignores = "ignores";
    public const string ListsLater = "later";
    public const string Stores = "stores";

    private GrainId Inbox => GrainId.Parse(this.GetPrimaryKeyString());

    private IAsyncStream<int> Stream => this.GetStreamProvider(Settings.Streams).GetStream<int>(Space, $"{Inbox.Key}");

    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        foreach (var handle in Has(ListsLater) ? [] : Has(Stores) ? State : await Stream.GetAllSubscriptionHandles())
        {
            if (!Has(Ignores))
                await handle.ResumeAsync(ReceiveAsync);
        }

        bool Has(string habit) => this.GetPrimaryKeyString().StartsWith(habit, StringComparison.Ordinal);
    }

    public Task List() => Stream.GetAllSubscriptionHandles();

    public Task Reread() => ReadStateAsync();

    public async Task RereadTwiceAndWrite()
    {
        await Task.WhenAll(ReadStateAsync(), ReadStateAsync());
        await WriteStateAsync();
    }

    public Task Subscribe(bool rewinds) => Stream.SubscribeAsync(ReceiveAsync, rewinds ? new EventSequenceTokenV2(0) : null!);

    public async Task SubscribeBriefly()
    {
        var handle = await Stream.SubscribeAsync(ReceiveAsync);
        await Stream.OnNextAsync(2);
        await Task.Delay(Seconds(3));
        await handle.UnsubscribeAsync();
    }

    public async Task SubscribeAndStore()
    {
        State.Add(await Stream.SubscribeAsync(ReceiveAsync));
        await WriteStateAsync();
    }

    public async Task SubscribeAndStoreLate()
    {
        State.Add(await Stream.SubscribeAsync(ReceiveAsync));
        await Stream.OnNextAsync(9);
        await Task.Delay(Seconds(5));
        await WriteStateAsync();
    }

    public async Task SubscribeAndLeave()
    {
        await SubscribeAndStore();
        DeactivateOnIdle();
    }

    public Task KeepWriting()
    {
        this.RegisterGrainTimer(() => WriteStateAsync(), new GrainTimerCreationOptions(Ms(1), Ms(3)) { Interleave = true });
        return Task.CompletedTask;
    }

    /// <summary>Writes as a wrapper of the storage does after <c>ConfigureAwait(false)</c>.</summary>
    public async Task WriteOutsideTurn()
    {
        var storage = ServiceProvider.GetRequiredService<IGrainStorage>();
        var grain = this.GetGrainId();
        var copy = new GrainState<List<StreamSubscriptionHandle<int>>>([]);
        await storage.ReadStateAsync("state", grain, copy);
        await Task.Run(() => storage.WriteStateAsync("state", grain, copy));
    }

    public async Task PublishAndUnsubscribe()
    {
        await Stream.OnNextAsync(2);
        await Task.Delay(Seconds(3));
        await Task.WhenAll(State.Select(handle => handle.UnsubscribeAsync()));
    }

    private Task ReceiveAsync(int number, StreamSequenceToken? token)
    {
        ServiceProvider.GetRequiredService<Inboxes>().Add(Inbox, number);
        return Task.CompletedTask;
    }
}
