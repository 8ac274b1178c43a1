using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Hosting;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Streams;

namespace Orleans.Replication.Benchmarks.Streams;

/// <summary>
/// <c>streams --idle</c>: the CPU time of three silos for an event of 100 streams, while the agents know few or many other
/// streams. Each has had one event, and has an active subscriber. Each round has new silos.
/// </summary>
internal static class IdleStreams
{
    private const string Provider = "raft";
    private const int Few = 1_000;
    private const int Busy = 100;

    public static async Task<int> RunAsync(Func<string> newFolder, int many, int rounds)
    {
        var ratios = new List<Cost>();
        for (var round = 1; round <= Math.Max(1, rounds); round++)
        {
            var hosts = BenchSilo.Plan(newFolder(), 3).Select(plan => plan.Build(AddProvider)).ToList();
            try
            {
                await Task.WhenAll(hosts.Select(host => host.StartAsync()));
                await PublishAsync(hosts, Busy, 3000, TimeSpan.Zero);
                var (small, large) = (await MeasureAsync(hosts, Few), await MeasureAsync(hosts, many));
                await Console.Out.WriteLineAsync($"round {round}, microseconds: {Few} streams {small}, {many} streams {large}");
                ratios.Add(new(Math.Round(large.FullSpeed / small.FullSpeed, 2), Math.Round(large.Paced / small.Paced, 2)));
            }
            finally
            {
                await Task.WhenAll(hosts.Select(host => host.StopAsync()));
                hosts.ForEach(host => host.Dispose());
            }
        }

        var median = new Cost(ratios.Select(one => one.FullSpeed).Median(), ratios.Select(one => one.Paced).Median());
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(median, JsonSerializerOptions.Web));
        return 0;
    }

    /// <remarks>A <c>PubSubStore</c> costs a write when an agent finds or leaves a stream, and nothing in between.</remarks>
    private static void AddProvider(ISiloBuilder silo) =>
        silo.AddRaftStreams(Provider, configureStream: streams => streams.ConfigureStreamPubSub(StreamPubSubType.ImplicitOnly));

    private static async Task<Cost> MeasureAsync(List<IHost> hosts, int streams)
    {
        await PublishAsync(hosts, streams, 1, TimeSpan.Zero);
        GC.Collect();
        return new(await PublishAsync(hosts, Busy, 2000, TimeSpan.Zero), await PublishAsync(hosts, Busy, 100, TimeSpan.FromSeconds(0.1)));
    }

    /// <returns>The CPU time for each event until its delivery, in microseconds.</returns>
    private static async Task<double> PublishAsync(List<IHost> hosts, int streams, int each, TimeSpan pause)
    {
        var (before, goal) = (Environment.CpuUsage.TotalTime, SubscriberGrain.Received + (streams * each));
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(10));
        await Parallel.ForAsync(0, streams, new ParallelOptions { MaxDegreeOfParallelism = Busy }, async (number, _) =>
        {
            var stream = hosts[number % hosts.Count].Services.GetRequiredKeyedService<IStreamProvider>(Provider)
                .GetStream<byte[]>(StreamsCommand.Namespace, $"stream-{number}");
            for (var (i, value) = (0, new byte[256]); i < each; i++, await Task.Delay(pause, limit.Token))
                await stream.OnNextAsync(value);
        });
        while (SubscriberGrain.Received < goal)
            await Task.Delay(20, limit.Token);
        return Math.Round((Environment.CpuUsage.TotalTime - before).TotalMicroseconds / (streams * each));
    }

    /// <param name="Paced">At about 1,000 events a second.</param>
    private sealed record Cost(double FullSpeed, double Paced);
}
