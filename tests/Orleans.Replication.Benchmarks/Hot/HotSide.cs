using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>
/// One grain with callers in all silos. A round lasts until its last call has ended, and counts all calls: those of a
/// slow side can take longer than the planned time.
/// </summary>
/// <param name="seats">The seats of a concert; 0 for an account.</param>
internal sealed class HotSide(SiloCluster cluster, IReadOnlyList<ICallersGrain> silos, GrainId grain, int seats)
    : ILoadedSystem
{
    private const int AccountBytes = 256;

    private long _acknowledged;
    private long _failed;

    public string Name => $"{grain.Key}";

    public string State => seats > 0 ? $"{seats} seats" : $"{AccountBytes} bytes";

    /// <summary>The pause of a caller after each call.</summary>
    public TimeSpan Pause { get; init; }

    public IReadOnlyList<int> ProcessIds => cluster.ProcessIds;

    public Task FillAsync(CancellationToken cancellationToken) =>
        cluster.Grains.GetGrain<IHotGrain>(grain).Open(seats > 0 ? seats : AccountBytes);

    public async Task<LoadRound> RunAsync(int callers, TimeSpan time, CancellationToken cancellationToken)
    {
        var countersBefore = await cluster.ReadCountersAsync(cancellationToken);
        var eachBefore = ProcessIds.ToDictionary(id => id, id => ProcessorTime.Now([id]).Servers);
        var timeBefore = ProcessorTime.Now(ProcessIds);
        var calls = await CallAsync(callers, time).WaitAsync(cancellationToken);
        var used = ProcessorTime.Now(ProcessIds) - timeBefore;
        var busiest = eachBefore.Max(server => ProcessorTime.Now([server.Key]).Servers - server.Value);
        var counters = await cluster.ReadCountersAsync(cancellationToken) - countersBefore;
        var result = new ClosedLoop.CallerResult
        {
            Latencies = calls.Latencies,
            Errors = calls.Errors.Count,
            FirstError = calls.Errors.FirstOrDefault(),
        };
        return ClosedLoop.Summarize([result], calls.Elapsed, used, busiest, counters);
    }

    /// <summary>Runs callers. Fewer callers than silos visit each silo in turn, because only one silo leads.</summary>
    public async Task<HotCalls> CallAsync(int callers, TimeSpan time)
    {
        var turns = new HotCalls[callers < silos.Count ? silos.Count : 1];
        for (var turn = 0; turn < turns.Length; turn++)
        {
            var shares = Enumerable.Range(turn, callers).CountBy(caller => caller % silos.Count);
            var loads = shares.Select(share => silos[share.Key].Run(new(grain, seats, share.Value, time / turns.Length, Pause)));
            turns[turn] = HotCalls.Sum(await Task.WhenAll(loads));
        }

        var calls = HotCalls.Sum(turns) with { Elapsed = new(turns.Sum(turn => turn.Elapsed.Ticks)) };
        _acknowledged += calls.Latencies.Count;
        _failed += calls.Errors.Count;
        return calls;
    }

    /// <summary>Returns true if the store has each acknowledged change once. A failed one may be there too.</summary>
    public async Task<bool> CheckCountAsync(TextWriter output)
    {
        var stored = await cluster.Grains.GetGrain<IHotGrain>(grain).CountStored();
        var isRight = stored >= _acknowledged && stored <= _acknowledged + _failed;
        await output.WriteLineAsync(
            $"{State}, {Name}: {_acknowledged} acknowledged, {_failed} failed, {stored} stored{(isRight ? "" : ": WRONG")}");
        return isRight;
    }
}
