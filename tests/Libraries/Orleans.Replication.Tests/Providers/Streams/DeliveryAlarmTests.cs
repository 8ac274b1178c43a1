using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Tests.Groups.Access;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>What operators see of the delivery. The providers of the shared silo have no agents.</summary>
[Trait("Takes", "medium")]
public sealed class DeliveryAlarmTests(DeliveryAlarmTests.Silo silo) : IClassFixture<DeliveryAlarmTests.Silo>
{
    private static readonly string[] Providers = ["aging", "filling", "measured", "unused"];
    private static readonly GrainType Absent = GrainType.Create("sales");

    private readonly FakeTimeProvider _time = new(DateTimeOffset.UtcNow);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task An_event_grows_old_until_the_checkpoint_passes_it()
    {
        var (watch, _) = Watch("aging");
        await StreamOf(silo.Services(0), "aging").OnNextAsync(1);
        await watch.MeasureAsync(Cancelled);
        _time.Advance(DeliveryWatch.MaxAge);
        Assert.Empty(watch.Describe().Alarms);
        _time.Advance(DeliveryWatch.MaxAge);
        Assert.InRange(watch.Describe().OldestSeconds, 500, 601);
        Assert.Contains("undelivered", Assert.Single(watch.Describe().Alarms), StringComparison.Ordinal);

        var log = silo.Services(0).GetRequiredKeyedService<EventLogs>("aging").Open(0);
        await log.ConsumeAsync((await log.ReadAsync(0, 0, 1, null, Cancelled)).Extent.NextOffset, Cancelled);
        await watch.MeasureAsync(Cancelled);
        Assert.Equal((0, 0), (watch.Describe().OldestSeconds, watch.Describe().Alarms.Count));
    }

    [Fact]
    public void An_absent_class_is_named_after_the_time_of_a_restart_until_nothing_waits_for_it()
    {
        var (watch, status) = Watch("unused");
        var first = status.Await(Absent);
        _time.Advance(DeliveryWatch.MaxAbsence / 2);
        Assert.Empty(watch.Describe().Alarms);
        using (status.Await(Absent))
        {
            first.Dispose();
            first.Dispose();
            _time.Advance(DeliveryWatch.MaxAbsence / 2);
            Assert.Contains("streams release unused sales", Assert.Single(watch.Describe().Alarms), StringComparison.Ordinal);
        }

        Assert.Empty(watch.Describe().Alarms);
    }

    [Fact]
    public async Task Only_undelivered_bytes_bring_the_alarm_of_a_class_forward()
    {
        var ((watch, status), stream) = (Watch("filling"), StreamOf(silo.Services(0), "filling"));
        var logs = silo.Services(0).GetRequiredKeyedService<EventLogs>("filling");
        await stream.OnNextBatchAsync(Enumerable.Range(0, 400));
        var delivered = (await logs.Open(0).ReadAsync(0, 0, 1, null, Cancelled)).Extent.NextOffset;
        await stream.OnNextBatchAsync(Enumerable.Range(0, 100));

        // Other writes of the group leave a gap in the offsets.
        for (var i = 0; i < 10; i++)
            await logs.Open(0).ConsumeAsync(delivered, Cancelled);
        await stream.OnNextAsync(0);
        using var waiting = status.Await(Absent);
        await watch.MeasureAsync(Cancelled);
        await watch.MeasureAsync(Cancelled);
        Assert.Empty(watch.Describe().Alarms);

        await stream.OnNextBatchAsync(Enumerable.Range(0, 300));
        await watch.MeasureAsync(Cancelled);
        Assert.Single(watch.Describe().Alarms);
    }

    [Fact]
    public void The_alarm_of_a_skipped_event_ends_and_its_count_stays()
    {
        var (watch, status) = Watch("unused");
        status.Skipped(default, new EventSequenceTokenV2(7), default, new FormatException());
        Assert.Contains("skipped", Assert.Single(watch.Describe().Alarms), StringComparison.Ordinal);
        _time.Advance(DeliveryWatch.SkipAlarmTime);
        Assert.Equal((1, 0), (watch.Describe().Skipped, watch.Describe().Alarms.Count));
    }

    [Fact]
    public async Task The_metrics_show_age_skips_and_a_class_that_fills_its_queue()
    {
        var status = silo.Services(0).GetRequiredKeyedService<DeliveryStatus>("measured");
        using var waiting = status.Await(Absent);
        status.Skipped(default, new EventSequenceTokenV2(7), default, new FormatException());
        await StreamOf(silo.Services(0), "measured").OnNextBatchAsync(Enumerable.Range(0, 400));

        var values = new Dictionary<string, double>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name.StartsWith("orleans.replication.streams.", StringComparison.Ordinal))
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<int>((instrument, value, tags, _) => values[$"{tags[0].Value} {instrument.Unit}"] = value);
        listener.SetMeasurementEventCallback<long>((instrument, value, tags, _) => values[$"{tags[0].Value} {instrument.Unit}"] = value);
        listener.SetMeasurementEventCallback<double>((instrument, value, tags, _) => values[$"{tags[0].Value} {instrument.Unit}"] = value);
        listener.Start();
        await Wait.UntilAsync("the event has an age", async () =>
        {
            await silo.Services(0).GetRequiredKeyedService<DeliveryWatch>("measured").MeasureAsync(Cancelled);
            listener.RecordObservableInstruments();
            return values.GetValueOrDefault("measured s") > 0;
        });
        Assert.Equal((1, 1), (values["measured {batch}"], values["measured {class}"]));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_replica_shows_the_alarms_of_a_silo_without_one_and_releases_its_class_after_it_has_left()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, builder => WithProvider(builder, "events")
            .AddRaftReplication(options => options.AccessToken = AccessCluster.Token)
            .Services.PostConfigure<GrainTypeOptions>(options => options.Classes.Remove(typeof(ImplicitScriptedGrain))));
        await using var remote = TestSilo.Create(builder => WithProvider(builder, "events")
            .Configure<ClusterOptions>(options => (options.ClusterId, options.ServiceId) =
                (ClusterOptions.DefaultClusterId, ClusterOptions.DefaultServiceId))
            .UseRemoteRaftReplication(options => (options.Seeds, options.AccessToken) = ([cluster.Peer(0)], AccessCluster.Token))
            .UseRaftClustering());
        await remote.StartAsync(Cancelled);
        var streams = cluster.Services(0).GetRequiredService<IStreamAdministration>();
        var classes = cluster.Services(0).GetRequiredKeyedService<SubscriberClasses>("events");
        await Wait.UntilAsync("the class is known", () => Task.FromResult(classes.IsKnown(GrainType.Create("implicitscripted"))));
        await Assert.ThrowsAsync<RpcException>(() => streams.ReleaseAsync("events", "implicitscripted", Cancelled));
        remote.Services.GetRequiredKeyedService<DeliveryStatus>("events")
            .Skipped(default, new EventSequenceTokenV2(7), default, new FormatException());
        await UntilAsync(HealthStatus.Degraded, "has skipped events");

        await remote.StopAsync();
        await StreamOf(cluster.Services(0), "events").OnNextBatchAsync(Enumerable.Range(0, 400));
        await UntilAsync(HealthStatus.Degraded, "streams release events implicitscripted");
        var mistyped = await Assert.ThrowsAsync<ArgumentException>(() => streams.ReleaseAsync("events", "implicit", Cancelled));
        Assert.Contains("It waits for 'implicitscripted'", mistyped.Message, StringComparison.Ordinal);
        await streams.ReleaseAsync("events", "implicitscripted", Cancelled);
        await UntilAsync(HealthStatus.Healthy, "");
        await Wait.UntilAsync("no event waits", async () => (await streams.DescribeAsync(Cancelled)).Providers[0].OldestSeconds == 0);

        Task UntilAsync(HealthStatus status, string text) => Wait.UntilAsync($"the check is {status}: {text}", async () =>
            await new StreamsCheck(streams).CheckHealthAsync(new(), Cancelled) is var result
            && result.Status == status && $"{result.Description}".Contains(text, StringComparison.Ordinal));
    }

    private static ISiloBuilder WithProvider(ISiloBuilder silo, string name) => silo.AddRaftGrainStorage(name).AddRaftStreams(
        name, options => (options.Queues, options.StateChanges, options.MaxQueueBytes, options.CheckpointInterval) =
            (1, false, 4096, TimeSpan.FromMilliseconds(100)));

    private static IAsyncStream<int> StreamOf(IServiceProvider services, string provider) =>
        services.GetRequiredKeyedService<IStreamProvider>(provider).GetStream<int>(nameof(ImplicitScriptedGrain), "key");

    private (DeliveryWatch, DeliveryStatus) Watch(string provider)
    {
        var (services, status) = (silo.Services(0), new DeliveryStatus(provider, _time, NullLogger.Instance));
        var logs = services.GetRequiredKeyedService<EventLogs>(provider);
        return (new(logs, status, services.GetRequiredService<LifecycleLoops>(), _time, NullLogger.Instance), status);
    }

    public sealed class Silo() : TestSilos(1, silo => Providers.Aggregate(silo, WithProvider)
        .Services.ConfigureAll<StreamLifecycleOptions>(options => options.StartupState = StreamLifecycleOptions.RunState.AgentsStopped));
}
