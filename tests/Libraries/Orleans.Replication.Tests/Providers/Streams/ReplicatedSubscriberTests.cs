using System.Collections;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>
/// Replicated grains as subscribers. Each provider has one agent, and each test subscribes once on each silo: so with and
/// without the agent.
/// </summary>
[Trait("Takes", "long")]
public sealed class ReplicatedSubscriberTests(ReplicatedSubscriberTests.Cluster cluster) : IClassFixture<ReplicatedSubscriberTests.Cluster>
{
    private const string Raft = "raft";
    private const string Memory = "memory";
    private const string OneWay = "not rewindable";

    [Theory]
    [InlineData(Raft, true)]
    [InlineData(Raft, false)]
    [InlineData(Memory, true)]
    public Task Events_arrive_until_any_activation_unsubscribes(string provider, bool resumes) => OnEachSiloAsync(async silo =>
    {
        var (script, witness) = (new SubscriberScript(provider) { Resumes = resumes }, new SubscriberScript(provider));
        var activations = await cluster.ActivateAsync(script);
        await cluster.StreamOf(script).SubscribeAsync(witness, null, null);
        await cluster.GrainOf(script, silo).SubscribeAsync();
        await cluster.StreamOf(script).OnNextBatchAsync([0, 1]);
        await script.WaitForAsync(1);
        await cluster.GrainOf(script, (silo + 1) % 3).UnsubscribeAsync();
        await cluster.StreamOf(script).OnNextAsync(2);
        await witness.WaitForAsync(2);
        Assert.Equal(activations, await cluster.ActivateAsync(script));
        await script.ExpectAsync(0, 1);
    });

    [Fact]
    public Task A_subscription_rewinds_and_gets_the_request_context() => OnEachSiloAsync(async silo =>
    {
        var (script, witness, tenant) = (new SubscriberScript(Raft) { Resumes = false }, new SubscriberScript(Raft), (object?)null);
        script.Handle = (_, _, _) => Task.FromResult(tenant = Runtime.RequestContext.Get("tenant"));
        await cluster.StreamOf(script).SubscribeAsync(witness, null, null);
        Runtime.RequestContext.Set("tenant", 7);
        await cluster.StreamOf(script).OnNextBatchAsync([0, 1, 2]);
        Runtime.RequestContext.Clear();
        script.Stored = await witness.WaitForAsync(1);
        await cluster.GrainOf(script, silo).SubscribeAsync();
        await script.ExpectAsync(1, 2);
        Assert.Equal(7, tenant);
    });

    /// <summary>Only a few of these deliveries both start without the flow of the context, and wait.</summary>
    [Fact]
    [Trait("Takes", "longest")]
    public Task Each_of_many_rewinds_gets_the_request_context() => Parallel.ForAsync(
        0, 200, new ParallelOptions { MaxDegreeOfParallelism = 5 }, (_, _) => new(A_subscription_rewinds_and_gets_the_request_context()));

    [Theory]
    [InlineData(Raft)]
    [InlineData(Memory)]
    [InlineData(OneWay)]
    public Task Another_activation_resumes_when_the_first_has_ended(string provider) => ResumeElsewhereAsync(cluster, provider);

    [Fact]
    public async Task Events_arrive_on_silos_without_raft_streams()
    {
        await using var own = new Cluster(_ => { });
        await own.InitializeAsync();
        await Task.WhenAll(ResumeElsewhereAsync(own, Memory), ResumeElsewhereAsync(own, OneWay));
    }

    [Fact]
    public async Task Only_a_silo_with_streams_has_their_two_call_filters()
    {
        await using var plain = new WithoutStreams();
        await plain.InitializeAsync();

        // Both silos also have the filters of grain storage and of replicated states.
        Assert.Equal((4, 2), (CountFilters(cluster), CountFilters(plain)));

        static int CountFilters(TestSilos silos)
        {
            var references = silos.Services(0).GetRequiredService<IGrainReferenceRuntime>();
            return Count(references, "filters")
                + Count(references.GetType().GetProperty("RuntimeClient")!.GetValue(references)!, "grainCallFilters");
        }

        static int Count(object owner, string field) =>
            ((ICollection)owner.GetType().GetField(field, BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(owner)!).Count;
    }

    [Fact]
    public Task An_activation_with_its_own_subscription_resumes_that_of_another() => OnEachSiloAsync(async silo =>
    {
        var script = new SubscriberScript(Raft);
        await cluster.ActivateAsync(script);
        await OnEachSiloAsync(each => cluster.GrainOf(script, each).SubscribeAsync());
        await cluster.GrainOf(script, silo).DeactivateAsync();
        await cluster.StreamOf(script).OnNextAsync(0);
        await Wait.UntilAsync("each subscription has the event", () => Task.FromResult(script.Received.Length == 3));
    });

    [Fact]
    public async Task A_subscription_that_nothing_resumes_counts_as_skipped_and_ends_no_other()
    {
        var script = new SubscriberScript(Raft) { Resumes = false };
        Assert.Equal(0, CountSkipped());
        await cluster.GrainOf(script, 0).SubscribeAsync();
        await cluster.GrainOf(script, 0).DeactivateAsync();
        await OnEachSiloAsync(silo => cluster.GrainOf(script, silo).SubscribeAsync());
        await cluster.StreamOf(script).OnNextAsync(0);
        await Wait.UntilAsync("the event is counted", () => Task.FromResult(CountSkipped() == 1 && script.Received.Length == 3));

        long CountSkipped() => cluster.All.Sum(silo => silo.Services.GetRequiredKeyedService<DeliveryStatus>(Raft).ReadSkipped().Count);
    }

    [Fact]
    public async Task Explicit_and_implicit_subscriptions_continue_while_each_silo_restarts()
    {
        await using var own = new Cluster();
        await own.InitializeAsync();
        SubscriberScript[] scripts = [new(Raft), new(Raft), new(Raft), new(Raft, nameof(ImplicitReplicatedGrain))];
        await OnEachSiloAsync(silo => own.ActivateAsync(scripts[silo]));
        await OnEachSiloAsync(silo => own.GrainOf(scripts[silo], silo).SubscribeAsync());
        for (var number = 0; number <= 3; number++)
        {
            if (number > 0)
                await own.RestartAsync(number - 1);
            await Task.WhenAll(scripts.Select(script => own.StreamOf(script).OnNextAsync(number)));
            await Task.WhenAll(scripts.Select(script => script.WaitForAsync(number)));
        }

        Assert.All(scripts, script => Assert.Equal([0, 1, 2, 3], script.Received.Distinct()));
    }

    private static Task OnEachSiloAsync(Func<int, Task> test) => Task.WhenAll(Enumerable.Range(0, 3).Select(test));

    private static Task ResumeElsewhereAsync(Cluster silos, string provider) => OnEachSiloAsync(async silo =>
    {
        var script = new SubscriberScript(provider);
        await silos.ActivateAsync(script);
        await silos.GrainOf(script, silo).SubscribeAsync();
        await silos.StreamOf(script).OnNextAsync(0);
        await script.WaitForAsync(0);
        await silos.GrainOf(script, silo).DeactivateAsync();
        await silos.StreamOf(script).OnNextAsync(1);
        await script.ExpectAsync(0, 1);
    });

    private sealed class WithoutStreams() : TestSilos(1, _ => { });

    private sealed class NotRewindable(MemoryAdapterFactory<DefaultMemoryMessageBodySerializer> memory) : IQueueAdapterFactory, IQueueAdapter
    {
        public string Name => memory.Name;

        public bool IsRewindable => false;

        public StreamProviderDirection Direction => memory.Direction;

        public static NotRewindable Create(IServiceProvider services, string name) =>
            new(MemoryAdapterFactory<DefaultMemoryMessageBodySerializer>.Create(services, name));

        public Task<IQueueAdapter> CreateAdapter() => Task.FromResult<IQueueAdapter>(this);

        public IQueueAdapterCache GetQueueAdapterCache() => memory;

        public IStreamQueueMapper GetStreamQueueMapper() => memory.GetStreamQueueMapper();

        public Task<IStreamFailureHandler> GetDeliveryFailureHandler(QueueId queueId) => memory.GetDeliveryFailureHandler(queueId);

        public IQueueAdapterReceiver CreateReceiver(QueueId queueId) => memory.CreateReceiver(queueId);

        public Task QueueMessageBatchAsync<T>(
            StreamId streamId, IEnumerable<T> events, StreamSequenceToken? token, Dictionary<string, object>? requestContext) =>
            memory.QueueMessageBatchAsync(streamId, events, token, requestContext);
    }

    public sealed class Cluster : TestSilos
    {
        public Cluster() : this(silo => silo.AddRaftStreams(Raft, options => options.Queues = 1))
        {
        }

        internal Cluster(Action<ISiloBuilder> more) : base(3, silo => more(silo
            .AddRaftGrainStorage("PubSubStore")
            .AddMemoryStreams(Memory, streams => streams.ConfigurePartitioning(1))
            .AddPersistentStreams(OneWay, NotRewindable.Create, streams => streams
                .Configure<HashRingStreamQueueMapperOptions>(queues => queues.Configure(options => options.TotalQueueCount = 1)))))
        {
        }

        internal IScriptedGrain GrainOf(SubscriberScript script, int silo) =>
            Grains(silo).GetGrain<IScriptedGrain>(script.Key, typeof(ReplicatedScriptedGrain).FullName);

        internal IAsyncStream<int> StreamOf(SubscriberScript script) =>
            Services(0).GetRequiredKeyedService<IStreamProvider>(script.Provider).GetStream<int>(script.Space, script.Key);

        internal Task<string[]> ActivateAsync(SubscriberScript script) =>
            Task.WhenAll(Enumerable.Range(0, 3).Select(silo => GrainOf(script, silo).GetActivationAsync()));
    }
}
