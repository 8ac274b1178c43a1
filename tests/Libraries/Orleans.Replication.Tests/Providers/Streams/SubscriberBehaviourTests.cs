using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Runtime;
using Orleans.Runtime.Providers;
using Orleans.Streams;
using Orleans.Streams.Filtering;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>Subscribers behave as on Orleans' memory streams. A test that expects a difference gives the reason.</summary>
[Trait("Takes", "medium")]
public sealed class SubscriberBehaviourTests(SubscriberBehaviourTests.Silo silo) : IClassFixture<SubscriberBehaviourTests.Silo>
{
    private const string Raft = "raft";
    private const string Memory = "memory";
    private const string Several = "-several";
    private const string Filtered = "-filtered";
    private const string Impatient = "-impatient";

    public static TheoryData<string> Providers => [Raft, Memory];

    /// <summary>Also with a <c>BatchContainerBatchSize</c>.</summary>
    public static TheoryData<string> BatchSizes => [Raft, Memory, Raft + Several, Memory + Several];

    [Theory, MemberData(nameof(BatchSizes))]
    public async Task An_implicit_subscriber_gets_events_and_batches_in_order(string provider)
    {
        var script = new SubscriberScript(provider, nameof(ImplicitScriptedGrain));
        await PublishAsync(script, [0], [1, 2], [], [3]);
        await script.ExpectAsync(0, 1, 2, 3);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_stateless_worker_gets_each_event_once(string provider)
    {
        var script = new SubscriberScript(provider, nameof(WorkerScriptedGrain));
        await PublishAsync(script, [0], [1, 2], [3]);
        await script.ExpectAsync(0, 1, 2, 3);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task An_explicit_subscription_outlives_an_activation_until_it_is_ended(string provider)
    {
        var script = new SubscriberScript(provider);
        var witness = await ObserveAsync(script);
        await GrainOf(script).SubscribeAsync();
        await PublishAsync(script, [0]);
        await script.WaitForAsync(0);
        await GrainOf(script).DeactivateAsync();
        await PublishAsync(script, [1]);
        await script.WaitForAsync(1);
        await GrainOf(script).UnsubscribeAsync();
        await PublishAsync(script, [2]);
        await witness.ExpectAsync(0, 1, 2);
        await script.ExpectAsync(0, 1);
    }

    [Theory, MemberData(nameof(BatchSizes))]
    public async Task An_implicit_subscriber_that_deactivates_after_each_event_resumes_after_its_token(string provider)
    {
        var script = new SubscriberScript(provider, nameof(ImplicitScriptedGrain));
        script.DeactivateAfter(0, 1, 2, 3);
        await PublishAsync(script, [0]);
        await script.WaitForAsync(0);
        await PublishAsync(script, [1, 2]);
        await script.WaitForAsync(2);
        await PublishAsync(script, [3]);
        await script.ExpectAsync(0, 1, 2, 3);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task An_explicit_subscriber_that_deactivates_after_each_event_resumes_at_its_token(string provider)
    {
        var script = new SubscriberScript(provider);
        script.DeactivateAfter(0, 1, 2);
        await GrainOf(script).SubscribeAsync();
        await PublishAsync(script, [0], [1], [2]);
        await script.ExpectAsync(0, 0, 1, 1, 2);
    }

    [Theory, MemberData(nameof(BatchSizes))]
    public async Task An_implicit_subscriber_resumes_in_the_middle_of_a_batch(string provider)
    {
        var script = new SubscriberScript(provider, nameof(ImplicitScriptedGrain));
        script.DeactivateAfter(1);
        await PublishAsync(script, [0, 1, 2]);
        await script.WaitForAsync(2);
        await PublishAsync(script, [3]);

        // Memory streams find only whole batches, so they leave out the rest of this one.
        await script.ExpectAsync(IsMemory(provider) ? [0, 1, 2, 3] : [0, 1, 2, 2, 3]);
    }

    [Theory, MemberData(nameof(BatchSizes))]
    public async Task A_subscriber_rewinds_to_the_start_or_the_middle_of_a_batch(string provider)
    {
        var script = new SubscriberScript(provider);
        var witness = await ObserveAsync(script);
        await PublishAsync(script, [0], [1, 2, 3], [4]);
        await witness.WaitForAsync(4);
        await (await ObserveAsync(script, await witness.WaitForAsync(1))).ExpectAsync(1, 2, 3, 4);

        // Memory streams find only whole batches.
        await (await ObserveAsync(script, await witness.WaitForAsync(2))).ExpectAsync(IsMemory(provider) ? [1, 2, 3, 4] : [2, 3, 4]);
    }

    [Theory]
    [InlineData(Raft, 0), InlineData(Memory, 0), InlineData(Raft + Filtered, 0)]
    [InlineData(Raft, 1), InlineData(Memory, 1), InlineData(Raft + Several, 1)]
    public async Task A_subscriber_rewinds_a_stream_that_the_agent_has_forgotten(string provider, int busySeconds)
    {
        var script = new SubscriberScript(provider);
        var first = new SubscriberScript(provider);
        var handle = await StreamOf(script).SubscribeAsync(first, null, null);
        await PublishAsync(script, [0], [1], [2]);
        await first.WaitForAsync(2);
        await handle.UnsubscribeAsync();
        script.Stored = await first.WaitForAsync(1);
        await GrainOf(script).SubscribeAsync(TimeSpan.FromSeconds(busySeconds));

        // On memory streams, the subscription starts only with the next batch.
        if (IsMemory(provider))
            await PublishAsync(script, [[]]);
        await script.ExpectAsync(1, 2);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_subscriber_starts_with_the_earliest_or_the_next_event(string provider)
    {
        var (earliest, latest) = (new SubscriberScript(provider), new SubscriberScript(provider));
        var (stream, witness) = (StreamOf(earliest), await ObserveAsync(earliest));
        await PublishAsync(earliest, [0], [1]);
        await witness.WaitForAsync(1);

        // Both providers may repeat what the agent has read last. So that is an event of another stream.
        await GetTokenAsync(provider);
        await stream.SubscribeAsync((IAsyncObserver<int>)latest, StreamSubscriptionStartPosition.Latest);
        await stream.SubscribeAsync((IAsyncObserver<int>)earliest, StreamSubscriptionStartPosition.EarliestAvailable);
        await earliest.ExpectAsync(0, 1);
        await PublishAsync(earliest, [2]);
        await earliest.ExpectAsync(0, 1, 2);
        await latest.ExpectAsync(2);
    }

    [Theory, MemberData(nameof(Providers))]
    public Task A_subscriber_that_is_busy_after_subscribing_rewinds_without_a_new_event(string provider)
    {
        return Task.WhenAll(RewindAsync(new(provider)), RewindAsync(new(provider + Filtered)));

        async Task RewindAsync(SubscriberScript script)
        {
            var witness = await ObserveAsync(script);
            await PublishAsync(script, [0], [1], [2]);
            await witness.WaitForAsync(2);
            await GetTokenAsync(script.Provider);
            script.Stored = await witness.WaitForAsync(1);
            await GrainOf(script).SubscribeAsync(busy: TimeSpan.FromSeconds(1));
            await script.ExpectAsync(1, 2);
        }
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_subscriber_that_is_busy_after_subscribing_gets_the_events_of_that_time(string provider)
    {
        var script = new SubscriberScript(provider);
        var subscribing = GrainOf(script).SubscribeAsync(busy: TimeSpan.FromSeconds(1));
        var subscriptions = silo.Services.GetRequiredService<Orleans.Streams.Core.IStreamSubscriptionManagerAdmin>()
            .GetStreamSubscriptionManager(Orleans.Streams.Core.StreamSubscriptionManagerType.ExplicitSubscribeOnly);
        await Silos.Wait.UntilAsync(
            "it has subscribed", async () => (await subscriptions.GetSubscriptions(provider, StreamOf(script).StreamId)).Any());
        await PublishAsync(script, [0], [1]);
        await subscribing;
        await script.ExpectAsync(0, 1);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_token_of_a_former_provider_hides_no_event(string provider)
    {
        var script = new SubscriberScript(provider, nameof(ImplicitScriptedGrain))
        {
            Stored = await GetTokenAsync(IsMemory(provider) ? Raft : Memory),
        };
        await PublishAsync(script, [0], [1], [2]);
        await script.ExpectAsync(0, 1, 2);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_failure_repeats_the_whole_batch(string provider)
    {
        var (script, failures) = (new SubscriberScript(provider, nameof(ImplicitScriptedGrain)), 0);
        script.Handle = (_, number, _) => number == 1 && failures++ == 0 ? throw new FormatException() : Task.CompletedTask;
        await PublishAsync(script, [0, 1], [2]);
        await script.ExpectAsync(0, 0, 1, 2);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_lasting_failure_is_reported_to_the_subscriber_and_skips_the_event(string provider)
    {
        var script = new SubscriberScript(provider + Impatient, nameof(ImplicitScriptedGrain))
        {
            Handle = (_, number, _) => number == 1 ? throw new FormatException() : Task.CompletedTask,
        };
        await PublishAsync(script, [0], [1], [2]);
        await script.ExpectAsync(0, SubscriberScript.Error, 2);
    }

    [Theory, MemberData(nameof(BatchSizes))]
    public async Task A_batch_observer_gets_all_events_in_order(string provider)
    {
        var script = new SubscriberScript(provider);
        await StreamOf(script).SubscribeAsync((IAsyncBatchObserver<int>)script);
        await PublishAsync(script, [.. Enumerable.Range(0, 30).Chunk(3)]);
        await script.ExpectAsync([.. Enumerable.Range(0, 30)]);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_filter_passes_the_batches_with_a_matching_event(string provider)
    {
        var script = new SubscriberScript(provider + Filtered);
        await StreamOf(script).SubscribeAsync(script, null, "even");
        await PublishAsync(script, [0], [1], [2, 3], [5, 7], [8]);
        await script.ExpectAsync(0, 2, 3, 8);
    }

    [Theory, MemberData(nameof(Providers))]
    public async Task A_client_publishes_subscribes_and_rewinds(string provider)
    {
        var (script, rewound) = (new SubscriberScript(provider), new SubscriberScript(provider));
        var stream = silo.Client.GetStreamProvider(provider).GetStream<int>(script.Space, script.Key);
        var handle = await stream.SubscribeAsync((IAsyncObserver<int>)script);
        await stream.OnNextAsync(0);
        await stream.OnNextBatchAsync([1, 2]);
        await script.ExpectAsync(0, 1, 2);
        await handle.UnsubscribeAsync();
        await stream.SubscribeAsync(rewound, await script.WaitForAsync(1), null);

        // On memory streams, the subscription starts only with the next batch.
        if (IsMemory(provider))
            await stream.OnNextBatchAsync([]);
        await rewound.ExpectAsync(1, 2);
    }

    private static bool IsMemory(string provider) => provider.StartsWith(Memory, StringComparison.Ordinal);

    private IScriptedGrain GrainOf(SubscriberScript script) =>
        silo.Client.GetGrain<IScriptedGrain>(script.Key, typeof(ExplicitScriptedGrain).FullName);

    private IAsyncStream<int> StreamOf(SubscriberScript script) =>
        silo.Services.GetRequiredKeyedService<IStreamProvider>(script.Provider).GetStream<int>(script.Space, script.Key);

    private async Task PublishAsync(SubscriberScript script, params int[][] batches)
    {
        foreach (var batch in batches)
            await StreamOf(script).OnNextBatchAsync(batch);
    }

    /// <summary>Adds another subscriber to the stream of a script.</summary>
    private async Task<SubscriberScript> ObserveAsync(SubscriberScript script, StreamSequenceToken? from = null)
    {
        var observer = new SubscriberScript(script.Provider);
        await StreamOf(script).SubscribeAsync(observer, from, null);
        return observer;
    }

    /// <summary>Delivers an event of a new stream.</summary>
    private async Task<StreamSequenceToken?> GetTokenAsync(string provider)
    {
        var script = new SubscriberScript(provider, nameof(ImplicitScriptedGrain));
        await PublishAsync(script, [0]);
        return await script.WaitForAsync(0);
    }

    public sealed class Silo : IAsyncLifetime
    {
        private SiloCluster _cluster = null!;

        internal IServiceProvider Services => _cluster.Services(0);

        internal IClusterClient Client { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            _cluster = await SiloCluster.CreateAsync(1, silo =>
            {
                silo.AddRaftGrainStorage("PubSubStore")
                    .AddStreamFilter<EvenFilter>(Raft + Filtered).AddStreamFilter<EvenFilter>(Memory + Filtered);
                SiloCluster.AdmitClients(silo);
                Add(silo, "", _ => { });
                Add(silo, Filtered, _ => { });
                Add(silo, Several, agent => agent.BatchContainerBatchSize = 4);
                Add(silo, Impatient, agent => agent.MaxEventDeliveryTime = TimeSpan.FromMilliseconds(300));
            });
            Client = await _cluster.ConnectClientAsync(client => client
                .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, _cluster.GatewayPort(0)))
                .UseGatewayToken(SiloCluster.GatewayToken)
                .AddRaftStreams(Raft, options => options.Queues = 1)
                .AddMemoryStreams(Memory, streams => streams.ConfigurePartitioning(1)));
        }

        public ValueTask DisposeAsync() => _cluster.DisposeAsync();

        private static void Add(ISiloBuilder silo, string variant, Action<StreamPullingAgentOptions> configure)
        {
            silo.AddRaftStreams(Raft + variant, options => options.Queues = 1)
                .AddMemoryStreams(Memory + variant, streams => streams.ConfigurePartitioning(1));
            foreach (var name in (string[])[Raft + variant, Memory + variant])
            {
                silo.Services.AddKeyedSingleton<IMessageDeliveryBackoffProvider, ShortBackoff>(name).Configure(name, configure)
                    .Configure<StreamPullingAgentOptions>(name, agent => agent.GetQueueMsgsTimerPeriod = TimeSpan.FromMilliseconds(20));
            }
        }
    }

    private sealed class EvenFilter : IStreamFilter
    {
        public bool ShouldDeliver(StreamId streamId, object item, string? filterData) => filterData is null || (int)item % 2 == 0;
    }

    private sealed class ShortBackoff : IMessageDeliveryBackoffProvider
    {
        public TimeSpan Next(int attempt) => TimeSpan.FromMilliseconds(50);
    }
}
