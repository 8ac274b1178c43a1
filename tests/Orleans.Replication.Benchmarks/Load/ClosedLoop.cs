using System.Diagnostics;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Load;

/// <summary>
/// A closed loop: each of N callers makes its next call as soon as the last one has ended, for a fixed time. Calls that end after it are not
/// counted, so that a round's rate does not depend on its stragglers.
/// </summary>
internal sealed class ClosedLoop(ILoadTarget target, LoadSettings settings) : ILoadedSystem
{
    private const int FillAttempts = 5;

    // Enough different values that no layer profits from seeing the same bytes again, made once so that the client does not pay for it.
    private readonly byte[][] _values = MakeValues(settings);

    /// <summary>Each key gets the values in turn, because a value that equals the last one would cost the log almost nothing.</summary>
    private readonly int[] _turns = [.. Enumerable.Range(0, settings.Keys)];

    public string Name => target.Name;

    public IReadOnlyList<int> ProcessIds => target.ProcessIds;

    public async Task FillAsync(CancellationToken cancellationToken)
    {
        await target.PrepareAsync(callers: 64, cancellationToken);
        await Parallel.ForEachAsync(
            Enumerable.Range(0, settings.Keys),
            new ParallelOptions { MaxDegreeOfParallelism = 64, CancellationToken = cancellationToken },
            FillAsync);
    }

    public async Task<LoadRound> RunAsync(int callers, TimeSpan time, CancellationToken cancellationToken)
    {
        await target.PrepareAsync(callers, cancellationToken);
        var countersBefore = await target.ReadCountersAsync(cancellationToken);
        var eachBefore = target.ProcessIds.ToDictionary(id => id, id => ProcessorTime.Now([id]).Servers);
        var timeBefore = ProcessorTime.Now(target.ProcessIds);
        var deadline = Stopwatch.GetTimestamp() + (long)(time.TotalSeconds * Stopwatch.Frequency);
        var loops = Enumerable.Range(0, callers).Select(caller => Task.Run(() => LoopAsync(caller, deadline, cancellationToken), cancellationToken));
        var results = await Task.WhenAll(loops);
        var used = ProcessorTime.Now(target.ProcessIds) - timeBefore;
        var busiest = eachBefore.Select(server => ProcessorTime.Now([server.Key]).Servers - server.Value).DefaultIfEmpty().Max();
        var counters = await target.ReadCountersAsync(cancellationToken) - countersBefore;
        return Summarize(results, time, used, busiest, counters);
    }

    /// <summary>Silos that still compile their code can refuse a write as busy. So a failed write is retried a few times.</summary>
    private async ValueTask FillAsync(int key, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await target.PutAsync(key, key, _values[key % _values.Length], cancellationToken);
                return;
            }
            catch (OrleansException) when (attempt < FillAttempts)
            {
                await Task.Delay(TimeSpan.FromSeconds(attempt), cancellationToken);
            }
        }
    }

    private async Task<CallerResult> LoopAsync(int caller, long deadline, CancellationToken cancellationToken)
    {
        var result = new CallerResult();
        var random = new Random((settings.Seed * 1_000_003) + caller);
        for (var lane = caller; ; lane++)
        {
            var key = random.Next(settings.Keys);
            var start = Stopwatch.GetTimestamp();
            if (start >= deadline)
                return result;
            try
            {
                await target.PutAsync(lane, key, _values[Interlocked.Increment(ref _turns[key]) % _values.Length], cancellationToken);
            }
            catch (Exception error) when (error is not OperationCanceledException || !cancellationToken.IsCancellationRequested)
            {
                // Whatever a cluster answers instead of an acknowledgement is an error of the round, and the loop goes on.
                result.Errors++;
                result.FirstError ??= error.Message;
                continue;
            }

            var end = Stopwatch.GetTimestamp();
            if (end <= deadline)
                result.Latencies.Record(Stopwatch.GetElapsedTime(start, end));
        }
    }

    public static LoadRound Summarize(CallerResult[] results, TimeSpan time, ProcessorTime used, TimeSpan busiest, RuntimeCounters? counters)
    {
        var latencies = new LatencyHistogram();
        foreach (var result in results)
            latencies.Add(result.Latencies);
        var calls = Math.Max(1, latencies.Count);
        return new LoadRound
        {
            OpsPerSecond = latencies.Count / time.TotalSeconds,
            Latencies = latencies,
            P50Ms = latencies.Percentile(0.50),
            P99Ms = latencies.Percentile(0.99),
            MaxMs = latencies.MaxMicroseconds / 1000d,
            Errors = results.Sum(result => result.Errors),
            FirstError = results.Select(result => result.FirstError).FirstOrDefault(error => error is not null),
            ServerCpuMicrosecondsPerOp = used.Servers.TotalMicroseconds / calls,
            BusiestServerCpuMicrosecondsPerOp = busiest.TotalMicroseconds / calls,
            ClientCpuMicrosecondsPerOp = used.Client.TotalMicroseconds / calls,
            PoolItemsPerOp = counters?.PoolItems / (double)calls,
            CompiledMethods = counters?.CompiledMethods ?? 0,
            AllocatedKiBPerOp = counters?.AllocatedBytes / 1024d / calls,
        };
    }

    private static byte[][] MakeValues(LoadSettings settings)
    {
        var random = new Random(settings.Seed);
        var values = new byte[Math.Clamp((16 << 20) / settings.ValueBytes, 16, 256)][];
        for (var i = 0; i < values.Length; i++)
            random.NextBytes(values[i] = new byte[settings.ValueBytes]);
        return values;
    }

    internal sealed class CallerResult
    {
        public LatencyHistogram Latencies { get; init; } = new();

        public long Errors { get; set; }

        public string? FirstError { get; set; }
    }
}
