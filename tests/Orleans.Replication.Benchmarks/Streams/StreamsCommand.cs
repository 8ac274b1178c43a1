using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Hosting;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Benchmarks.Streams;

/// <summary>Counts the events of the stream with its key.</summary>
public interface ISubscriberGrain : IGrainWithStringKey;

/// <inheritdoc cref="ISubscriberGrain"/>
[ImplicitStreamSubscription(StreamsCommand.Namespace)]
public sealed class SubscriberGrain : Grain, ISubscriberGrain, IStreamSubscriptionObserver
{
    private static long _received;

    /// <summary>The events that all subscribers in this process have received.</summary>
    public static long Received => Interlocked.Read(ref _received);

    /// <inheritdoc/>
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => handleFactory.Create<byte[]>().ResumeAsync((_, _) =>
    {
        Interlocked.Increment(ref _received);
        return Task.CompletedTask;
    });
}

/// <summary>
/// <c>streams</c>: events a second, from the first publish to the last delivery, beside Orleans' memory streams. Three silos in this
/// process have both providers, with four queues each. Each producer awaits each event, and has a stream with one subscribing
/// grain. The rounds alternate. The last line is one JSON object.
/// </summary>
internal sealed class StreamsCommand : Command
{
    public const string Namespace = "measured";

    private const string Raft = "raft";
    private const string Memory = "memory";
    private const int EventBytes = 256;

    private static readonly TimeSpan DeliveryTimeout = TimeSpan.FromMinutes(5);

    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { Description = "Rounds of each provider.", DefaultValueFactory = _ => 5 };
    private readonly Option<int> _events = new("--events") { Description = "Events in a round.", DefaultValueFactory = _ => 100_000 };
    private readonly Option<int> _producers = new("--producers") { Description = "Producers and streams.", DefaultValueFactory = _ => 100 };
    private readonly Option<int?> _idle = new("--idle") { Description = "Compares the CPU time of an event beside this many streams, and 1,000." };

    public StreamsCommand() : base("streams", "Measures published events beside Orleans' memory streams.")
    {
        foreach (var option in (Option[])[_work, _rounds, _events, _producers, _idle])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private static void AddProviders(ISiloBuilder silo) => silo
        .AddRaftGrainStorage("PubSubStore")
        .AddRaftStreams(Raft)
        .AddMemoryStreams(Memory, streams => streams.ConfigurePartitioning(4));

    private static async Task<double> MeasureAsync(List<IHost> hosts, string provider, int producers, int each)
    {
        var (start, goal) = (Stopwatch.GetTimestamp(), SubscriberGrain.Received + ((long)producers * each));
        await Task.WhenAll(Enumerable.Range(0, producers).Select(async producer =>
        {
            var stream = hosts[producer % hosts.Count].Services.GetRequiredKeyedService<IStreamProvider>(provider)
                .GetStream<byte[]>(Namespace, $"{provider}-{producer}");
            var value = new byte[EventBytes];
            for (var i = 0; i < each; i++)
                await stream.OnNextAsync(value);
        }));
        for (var published = Stopwatch.GetTimestamp(); SubscriberGrain.Received < goal; await Task.Delay(5))
        {
            if (Stopwatch.GetElapsedTime(published) > DeliveryTimeout)
                throw new TimeoutException($"{goal - SubscriberGrain.Received} events of '{provider}' have not arrived.");
        }

        return Math.Round(producers * each / Stopwatch.GetElapsedTime(start).TotalSeconds);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        if (arguments.GetValue(_idle) is { } idle)
            return await IdleStreams.RunAsync(() => _work.Empty(arguments).FullName, idle, arguments.GetValue(_rounds));
        var producers = Math.Max(1, arguments.GetValue(_producers));
        var each = Math.Max(1, arguments.GetValue(_events) / producers);
        var hosts = BenchSilo.Plan(_work.Empty(arguments).FullName, 3).Select(silo => silo.Build(AddProviders)).ToList();
        try
        {
            await Task.WhenAll(hosts.Select(host => host.StartAsync(cancellationToken)));

            // Round 0 warms up.
            var rounds = new List<(double Raft, double Memory)>();
            for (var round = 0; round <= Math.Max(1, arguments.GetValue(_rounds)); round++)
            {
                var (ours, theirs) = (await MeasureAsync(hosts, Raft, producers, each), await MeasureAsync(hosts, Memory, producers, each));
                await Console.Out.WriteLineAsync($"round {round}: {ours} events/s, memory streams {theirs} events/s");
                if (round > 0)
                    rounds.Add((ours, theirs));
            }

            var result = new Result(
                rounds.Select(round => round.Raft).Median(),
                rounds.Select(round => round.Memory).Median(),
                Math.Round(rounds.Select(round => round.Raft / round.Memory).Median(), 2));
            await Console.Out.WriteLineAsync(JsonSerializer.Serialize(result, JsonSerializerOptions.Web));
            return 0;
        }
        finally
        {
            await Task.WhenAll(hosts.Select(host => host.StopAsync(CancellationToken.None)));
            hosts.ForEach(host => host.Dispose());
        }
    }

    private sealed record Result(double EventsPerSecond, double MemoryEventsPerSecond, double Ratio);
}
