using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Events of a class that the subscriber's build lacks. The agents wait 10 s for a failing subscriber.</summary>
internal static class StreamsClasses
{
    [Scenario]
    public static Task An_unknown_class_delays_a_subscriber_once_and_takes_no_other_event_along(Simulation sim) =>
        PassOverAsync(sim, batchesInCall: 1);

    [Scenario]
    public static Task An_unknown_class_takes_no_other_batch_of_its_call_along(Simulation sim) =>
        PassOverAsync(sim, batchesInCall: 8);

    [Scenario]
    public static async Task A_rollout_that_brings_an_unknown_class_loses_no_event(Simulation sim)
    {
        var app = await StartAsync(sim, options => options.MaxEventDeliveryTime = Seconds(120));
        await PublishAsync(app, "parcel-2", new Scanned(1, "a"), new Weighed(2, "b"), new Scanned(3, "c"));
        await sim.Delay(Seconds(5));
        await app.Cluster.RollOutAsync(app.Cluster.Settings with
        {
            More = app.Cluster.Settings.More + (silo => silo.Services.PostConfigure<TypeManifestOptions>(
                types => types.WellKnownTypeAliases["parcel-2"] = typeof(Weighed))),
        });
        await app.RequireAsync("open", [1, 2, 3]);
        sim.Require(app.Errors == 0, $"The subscribers have got {app.Errors} errors.");
    }

    [Scenario]
    public static async Task Without_a_time_limit_an_unknown_class_waits_until_an_operator_skips_it(Simulation sim)
    {
        var app = await StartAsync(sim, _ => { }, hasTimeLimit: false);
        await PublishAsync(app, "parcel-2", new Scanned(1, "a"), new Weighed(0, "b"), new Scanned(2, "c"));
        await PublishAsync(app, "parcel-2", new Weighed(0, "b"), new Scanned(3, "c"));
        await sim.Delay(Seconds(150));
        sim.Require(app.Count("open") + app.Errors == 0, "A subscriber has not waited for the class.");

        var terminal = new Terminal(app.Cluster);
        foreach (var key in Inboxes.Keys)
            await terminal.RequireAsync($"streams skip {Settings.Streams} parceltracker/open/{key}");
        await sim.Delay(Seconds(10));
        await app.RequireAsync("open", [1, 2], seconds: 1);
    }

    private static async Task PassOverAsync(Simulation sim, int batchesInCall)
    {
        var app = await StartAsync(sim, options => options.BatchContainerBatchSize = batchesInCall);
        await PublishAsync(app, "parcel-2", new Scanned(1, "a"), new Weighed(0, "shared"), new Scanned(2, "shared"));
        for (var number = 3; number <= 5; number++)
            await PublishAsync(app, "parcel-2", new Weighed(0, "b"), new Scanned(number, "c"));
        await sim.Delay(Seconds(4));
        sim.Require(app.Count("open") + app.Count("sealed") == 0, "A subscriber has not waited for the class.");
        await app.RequireAsync("open", [1, 2, 3, 4, 5], seconds: 14);
        await app.RequireAsync("sealed", [1, 2, 3, 4, 5], seconds: 4);

        await PublishAsync(app, "parcel-3", new Weighed(0, "d"), new Scanned(6, "e"));
        await sim.Delay(Seconds(8));
        sim.Require(app.Count("open") == 5 * Inboxes.Streams, "An event came twice, or the second class was not awaited.");
        await app.RequireAsync("open", [1, 2, 3, 4, 5, 6], seconds: 10);
        await app.RequireAsync("sealed", [1, 2, 3, 4, 5, 6], seconds: 4);

        var skipped = await Task.WhenAll(app.Cluster.Silos.Select(silo => silo.CallAsync(services =>
            Task.FromResult(services.GetRequiredKeyedService<DeliveryStatus>(Settings.Streams).ReadSkipped().Count))));
        sim.Require(
            skipped.Sum() == app.Errors && app.Errors >= (batchesInCall == 1 ? 10 : 4) * Inboxes.Streams,
            $"{skipped.Sum()} losses were counted, and {app.Errors} were reported to the subscribers.");
    }

    private static async Task<Inboxes> StartAsync(Simulation sim, Action<StreamPullingAgentOptions> configure, bool hasTimeLimit = true)
    {
        var app = new Inboxes(
            sim, Settings.Default(sim) with { More = silo => silo.Services.PostConfigure(Settings.Streams, configure) })
        {
            HasTimeLimit = hasTimeLimit,
        };
        await app.Cluster.StartAsync();
        foreach (var kind in (string[])["open", "sealed"])
        {
            await Inboxes.ForEachKeyAsync(app.Cluster.Silos[0], (services, key) =>
                services.GetRequiredService<IGrainFactory>().GetGrain<IParcelTracker>($"{kind}/{key}").Activate());
        }

        return app;
    }

    /// <summary>Publishes as a build in which <see cref="Weighed"/> has another alias of the same length.</summary>
    private static Task PublishAsync(Inboxes app, string alias, params ParcelEvent[] events) =>
        Inboxes.ForEachKeyAsync(app.Cluster.Silos[0], (services, key) =>
        {
            var stream = StreamId.Create("parcels", key);
            var batch = EventBatch.Encode(stream, events, null, services.GetRequiredService<Serializer>());
            Encoding.UTF8.GetBytes(alias).CopyTo(batch, batch.AsSpan().IndexOf("parcel-1"u8));
            return services.GetRequiredKeyedService<EventPublisher>(Settings.Streams).PublishAsync(stream, batch);
        });
}

[GenerateSerializer]
internal abstract record ParcelEvent(int Number, string Place);

[GenerateSerializer]
internal sealed record Scanned(int Number, string Place) : ParcelEvent(Number, Place);

[GenerateSerializer, Alias("parcel-1")]
internal sealed record Weighed(int Number, string Place) : ParcelEvent(Number, Place);

internal interface IParcelTracker : IGrainWithStringKey
{
    Task Activate();
}

/// <summary>Reports its events to the inbox that its key names.</summary>
internal sealed class ParcelTrackerGrain : Grain, IParcelTracker
{
    private GrainId Inbox => GrainId.Parse(this.GetPrimaryKeyString());

    public Task Activate() => Task.CompletedTask;

    public override Task OnActivateAsync(CancellationToken cancellationToken) =>
        $"{Inbox.Type}" == "sealed" ? SubscribeAsync<Scanned>() : SubscribeAsync<ParcelEvent>();

    private async Task SubscribeAsync<T>()
        where T : ParcelEvent
    {
        var app = ServiceProvider.GetRequiredService<Inboxes>();
        var stream = this.GetStreamProvider(Settings.Streams).GetStream<T>("parcels", $"{Inbox.Key}");
        await (await stream.GetAllSubscriptionHandles() is [var handle]
            ? handle.ResumeAsync(ReceiveAsync, FailAsync) : stream.SubscribeAsync(ReceiveAsync, FailAsync));

        Task ReceiveAsync(T parcel, StreamSequenceToken? token)
        {
            app.Add(Inbox, parcel.Number);
            return Task.CompletedTask;
        }

        Task FailAsync(Exception error)
        {
            if (error is StreamEventDeliveryFailureException && error.Message.Contains("'parcel-", StringComparison.Ordinal))
                app.Errors++;
            return Task.CompletedTask;
        }
    }
}
