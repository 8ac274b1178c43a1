using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Storage;
using Orleans.Streams;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Values;

/// <summary>
/// Writes generated values to each kind of data, restarts the silo, and reads. A value is equal, or its write was refused
/// and the former value is there.
/// </summary>
[Trait("Takes", "long")]
public sealed class ReadBackTests
{
    private const int Former = 0;

    private static readonly int[] Seeds =
        [.. Enumerable.Range(1, int.TryParse(Environment.GetEnvironmentVariable("VALUE_SEEDS"), out var count) ? count : 66)];

    private static readonly Type[] Kinds =
    [
        typeof(StoredSample), typeof(WrittenSample), typeof(AppliedSample), typeof(ItemSample), typeof(QueuedSample),
        typeof(JournaledSample), typeof(TransactionalSample),
    ];

    private readonly List<string> _faults = [];

    [Theory, InlineData(false), InlineData(true)]
    public async Task What_was_acknowledged_is_read_after_a_restart(bool isBinary)
    {
        await using var cluster = Build(isBinary);
        await cluster.DeployAsync();
        Dictionary<(Type Kind, int Seed), int> kept = [];
        List<int> published = [];
        foreach (var seed in Seeds)
        {
            foreach (var kind in Kinds)
            {
                var grain = GrainOf(cluster, kind, seed);
                await grain.Write(Former);
                kept[(kind, seed)] = await TryAsync(kind.Name, seed, () => grain.Write(seed)) ? seed : Former;
            }

            if (await TryAsync("event", seed, () => StreamOf(cluster).OnNextAsync(Sample.Of(seed))))
                published.Add(seed);
        }

        await cluster.RestartSiloAsync(cluster.Silos[0]);

        foreach (var ((kind, seed), expected) in kept)
            await CompareAsync($"{kind.Name} {seed}", expected, GrainOf(cluster, kind, seed).Read);
        var events = Channel.CreateUnbounded<string>();
        await StreamOf(cluster).SubscribeAsync(new Observer(events), StreamSubscriptionStartPosition.EarliestAvailable);
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        foreach (var seed in published)
            await CompareAsync($"event {seed}", seed, () => events.Reader.ReadAsync(patience.Token).AsTask());
        Assert.True(_faults.Count == 0, $"{_faults.Count} faults:\n{string.Join('\n', _faults)}");
    }

    private static InProcessTestCluster Build(bool isBinary)
    {
        var builder = new InProcessTestClusterBuilder(1);
        builder.Options.ConfigureFileLogging = builder.Options.InitializeClientOnDeploy = false;
        return builder.AddRaftReplication().ConfigureSilo((_, silo) =>
        {
            silo.AddRaftGrainStorageAsDefault().AddRaftGrainStorage("PubSubStore").AddRaftLogConsistencyProviderAsDefault()
                .UseTransactions().AddRaftTransactionalStateStorageAsDefault()
                .AddRaftStreams("events", options => (options.Queues, options.StateChanges) = (1, false))
                .Configure<TransactionalStateOptions>(options => options.LockTimeout = TimeSpan.FromMinutes(1));
            if (isBinary)
                silo.Services.AddSingleton<IGrainStorageSerializer, OrleansGrainStorageSerializer>();
        }).Build();
    }

    private static IClusterClient ClientOf(InProcessTestCluster cluster) =>
        cluster.GetSiloServiceProvider().GetRequiredService<IClusterClient>();

    private static ISampleGrain GrainOf(InProcessTestCluster cluster, Type kind, int seed) =>
        ClientOf(cluster).GetGrain<ISampleGrain>(seed, kind.FullName);

    private static IAsyncStream<Sample> StreamOf(InProcessTestCluster cluster) =>
        ClientOf(cluster).GetStreamProvider("events").GetStream<Sample>("samples", "all");

    private async Task<bool> TryAsync(string kind, int seed, Func<Task> write)
    {
        var refusal = await Record.ExceptionAsync(write);
        if (refusal is not null && Sample.IsOrdinary(seed))
            _faults.Add($"{kind} {seed} was refused: {refusal.Message}");
        return refusal is null;
    }

    private async Task CompareAsync(string what, int seed, Func<Task<string>> read)
    {
        if (await Record.ExceptionAsync(async () => Assert.Equal($"{Sample.Of(seed)}", await read())) is { } fault)
            _faults.Add($"{what}: {fault.Message}");
    }

    private sealed class Observer(ChannelWriter<string> events) : IAsyncObserver<Sample>
    {
        public Task OnNextAsync(Sample item, StreamSequenceToken? token = null) => events.WriteAsync($"{item}").AsTask();

        public Task OnErrorAsync(Exception ex) => events.WriteAsync(ex.Message).AsTask();
    }
}
