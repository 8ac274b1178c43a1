using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups.Access;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>Published events while silos come and go. Each stream has the numbers from 0.</summary>
[Trait("Takes", "long")]
public sealed class PublishedStreamClusterTests
{
    private const string Provider = "events";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    /// <summary>STREAM_EVENTS sets the number of events, and then kills each silo once.</summary>
    [Fact]
    public async Task No_event_is_lost_and_each_stream_stays_in_order_while_silos_are_killed()
    {
        const int Producers = 100;
        var wanted = Environment.GetEnvironmentVariable("STREAM_EVENTS");
        var (each, kills) = wanted is null ? (10, 1) : (int.Parse(wanted, CultureInfo.InvariantCulture) / Producers, 3);
        await using var cluster = await TestSilos.CreateAsync(3, silo => WithStreams(silo, _ => { }));
        var providers = Enumerable.Range(0, 3).Select(silo => ProviderOf(cluster.Services(silo))).ToArray();
        var (keys, published, allowed) = (NewKeys(Producers), 0, each / 2);
        var producing = Task.WhenAll(keys.Select((key, producer) => Task.Run(() => ProduceAsync(key, producer), Cancelled)));
        for (var kill = 0; kill < kills; kill++)
        {
            // Each kill finds producers at work.
            Volatile.Write(ref allowed, each * (kill + 1) / kills);
            await WhileProgressingAsync(
                "events are published", () => Volatile.Read(ref published), Producers * each * ((2 * kill) + 1) / (2 * kills));
            var leader = Enumerable.Range(0, 3).FirstOrDefault(silo => cluster[silo].Group.Role == RaftRole.Leader);
            var victim = kill == 1 ? (leader + 1) % 3 : leader;
            providers[victim] = providers[(victim + 1) % 3];
            await cluster.KillAsync(victim);
            await cluster.RestartAsync(victim);
            providers[victim] = ProviderOf(cluster.Services(victim));
        }

        await WhileProgressingAsync("all are published", () => Volatile.Read(ref published), Producers * each);
        await producing;
        await RequireReceivedAsync(keys, each);
        var repeated = keys.Sum(key => CountingGrain.Of(key).Count - each);
        TestContext.Current.TestOutputHelper!.WriteLine($"{Producers * each} events, {kills} kills, {repeated} delivered again");

        async Task ProduceAsync(string key, int producer)
        {
            for (var number = 0; number < each; number++, Interlocked.Increment(ref published))
            {
                while (number >= Volatile.Read(ref allowed) || !await TryPublishAsync(providers[producer % 3], key, number))
                    await Task.Delay(50, Cancelled);
            }
        }
    }

    [Fact]
    public async Task Undelivered_events_survive_restarts_with_other_numbers_of_queues()
    {
        var (queues, keys) = (3, NewKeys(12));
        var state = StreamLifecycleOptions.RunState.AgentsStopped;
        await using var cluster = await TestSilos.CreateAsync(1, silo => WithStreams(silo, options => options.Queues = queues)
            .Services.Configure<StreamLifecycleOptions>(Provider, options => options.StartupState = state));
        await PublishAsync(ProviderOf(cluster.Services(0)), keys, 0);
        queues = 5;
        await cluster.RestartAsync(0);
        await PublishAsync(ProviderOf(cluster.Services(0)), keys, 1);
        (queues, state) = (2, StreamLifecycleOptions.RunState.AgentsStarted);
        await cluster.RestartAsync(0);
        await PublishAsync(ProviderOf(cluster.Services(0)), keys, 2);
        await RequireReceivedAsync(keys, 3);
    }

    [Fact]
    public async Task A_restore_delivers_the_undelivered_events_of_the_backup_and_no_others()
    {
        using var folder = new TestFolder();
        var keys = NewKeys(1);
        await using (var original = await StartAsync("original", restoreFrom: null))
        {
            var (provider, log) = (ProviderOf(original.Services), original.Services.GetRequiredKeyedService<EventLogs>(Provider).Open(0));
            await PublishAsync(provider, keys, 0);
            await Wait.UntilAsync("the checkpoint is saved", async () =>
                await log.ReadAsync(0, 0, 1, null, Cancelled) is var page && page.Consumed == page.Extent.NextOffset);
            await ((Orleans.Providers.IControllable)provider).ExecuteCommand((int)PersistentStreamProviderCommand.StopAgents, null);
            await PublishAsync(provider, keys, 1);
            await original.Services.GetRequiredService<IClusterBackup>().WriteAsync(folder.Sub("backup"), Cancelled);
            await PublishAsync(provider, keys, -1);
        }

        await using var restored = await StartAsync("restored", folder.Sub("backup"));
        await RequireReceivedAsync(keys, 2);
        await PublishAsync(ProviderOf(restored.Services), keys, 2);
        await RequireReceivedAsync(keys, 3);
        Assert.Equal([0, 1, 2], CountingGrain.Of(keys[0]));

        async Task<TestSilo> StartAsync(string name, string? restoreFrom)
        {
            var started = TestSilo.Create(silo => WithStreams(silo, options => (options.Group, options.Queues) = ("orders", 1))
                .UseRaftClustering()
                .AddRaftReplication(options => (options.DataDirectory, options.RestoreFrom, options.Shards["orders"]) =
                    (folder.Sub(name), restoreFrom, new() { Count = 2, Replicas = 1 })));
            await started.StartAsync(Cancelled);
            return started;
        }
    }

    [Fact]
    public async Task Clients_and_silos_without_a_replica_publish_and_receive()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, silo => WithStreams(silo, OnlyEvents)
            .AddRaftReplication(options => options.AccessToken = AccessCluster.Token));
        await using var remote = TestSilo.Create(silo => WithStreams(silo, OnlyEvents)
            .Configure<ClusterOptions>(options => (options.ClusterId, options.ServiceId) =
                (ClusterOptions.DefaultClusterId, ClusterOptions.DefaultServiceId))
            .UseRemoteRaftReplication(options => (options.Seeds, options.AccessToken) = ([cluster.Peer(0)], AccessCluster.Token))
            .UseRaftClustering());
        await remote.StartAsync(Cancelled);
        var client = await cluster.ConnectClientAsync(client => client
            .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, cluster.GatewayPort(0)))
            .UseGatewayToken(AccessCluster.Token)
            .AddRaftStreams(Provider));
        var (keys, seen) = (NewKeys(16), new ConcurrentQueue<int>());
        await client.GetStreamProvider(Provider).GetStream<int>(CountingGrain.Namespace, keys[0]).SubscribeAsync((number, _) =>
        {
            seen.Enqueue(number);
            return Task.CompletedTask;
        });

        await PublishAsync(client.GetStreamProvider(Provider), keys, 0);
        await PublishAsync(ProviderOf(remote.Services), keys, 1);
        await RequireReceivedAsync(keys, 2);
        await Wait.UntilAsync("the client has both", () => Task.FromResult(seen.Contains(1)));
        Assert.Equal([0, 1], seen.Distinct());

        static void OnlyEvents(RaftStreamOptions options) => (options.StateChanges, options.Queues) = (false, 8);
    }

    private static ISiloBuilder WithStreams(ISiloBuilder silo, Action<RaftStreamOptions> configure) => silo
        .AddRaftGrainStorage("PubSubStore")
        .AddRaftStreams(Provider, options =>
        {
            options.CheckpointInterval = TimeSpan.FromMilliseconds(100);
            configure(options);
        });

    private static IStreamProvider ProviderOf(IServiceProvider services) => services.GetRequiredKeyedService<IStreamProvider>(Provider);

    private static string[] NewKeys(int count) => [.. Enumerable.Range(0, count).Select(_ => Guid.NewGuid().ToString("N"))];

    private static Task PublishAsync(IStreamProvider provider, string[] keys, int number) =>
        Task.WhenAll(keys.Select(key => provider.GetStream<int>(CountingGrain.Namespace, key).OnNextAsync(number)));

    private static async Task<bool> TryPublishAsync(IStreamProvider provider, string key, int number)
    {
        try
        {
            await PublishAsync(provider, [key], number);
            return true;
        }
        catch (Exception error) when (error is ReplicationException or ObjectDisposedException)
        {
            return false;
        }
    }

    /// <summary>An event may come again, but never before an earlier one has come.</summary>
    private static async Task RequireReceivedAsync(string[] keys, int each)
    {
        await WhileProgressingAsync(
            "all events arrive", () => keys.Sum(key => CountingGrain.Of(key).DefaultIfEmpty(-1).Max() + 1), keys.Length * each);
        Assert.All(keys, key => Assert.Equal(Enumerable.Range(0, each), CountingGrain.Of(key).Distinct()));
    }

    private static async Task WhileProgressingAsync(string what, Func<int> count, int goal)
    {
        while (count() is var last && last < goal)
            await Wait.UntilAsync($"{what}: more than {last} of {goal}", () => Task.FromResult(count() > last));
    }
}

/// <summary>Receives the numbers of the stream with its key.</summary>
public interface ICountingGrain : IGrainWithStringKey;

/// <inheritdoc cref="ICountingGrain"/>
[ImplicitStreamSubscription(Namespace)]
public sealed class CountingGrain : Grain, ICountingGrain, IStreamSubscriptionObserver
{
    public const string Namespace = "counted";

    private static readonly ConcurrentDictionary<string, ConcurrentQueue<int>> Received = [];

    /// <summary>What all activations for a key have received.</summary>
    public static ConcurrentQueue<int> Of(string key) => Received.GetOrAdd(key, _ => []);

    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => handleFactory.Create<int>().ResumeAsync((number, _) =>
    {
        Of(this.GetPrimaryKeyString()).Enqueue(number);
        return Task.CompletedTask;
    });
}
