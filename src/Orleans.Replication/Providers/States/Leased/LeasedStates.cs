using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Leased;

/// <summary>A state of any type.</summary>
internal readonly record struct LeasedStateId(GrainId Grain, string Name, string Group);

/// <summary>
/// The states with a declared read lease that this process reads. All activations and all other readers of a state share
/// one copy. A state that is no longer read is forgotten within ten seconds. Thread-safe.
/// </summary>
internal sealed class LeasedStates : IDisposable
{
    public const string MetricName = "orleans.replication.state.leased_reads";

    /// <summary>The approximate memory of a state, without its record.</summary>
    private const int OverheadBytes = 512;

    /// <summary>Longer than any lease, so a state that is in use has asked the leader in between.</summary>
    private static readonly TimeSpan SweepInterval = TimeSpan.FromSeconds(5);

    private static readonly HeapBudget Budget = new(() => HeapBudget.HeapBytes / 16);

    private readonly ConcurrentDictionary<LeasedStateId, LeasedState> _states = [];
    private readonly HeapBudget.Share _share = Budget.Join();
    private readonly ClusterDeclarations _declarations;
    private readonly Meter _meter;
    private readonly ITimer _sweep;
    private int _isSweeping;

    public LeasedStates(ClusterDeclarations declarations, [SiloClock] TimeProvider time, ILoggerFactory loggers)
    {
        (_declarations, Clock) = (declarations, LeaseClock.Of(time));
        Logger = loggers.CreateLogger(LogCategories.ReadLeases).WithPrintableText();
        _meter = new(new MeterOptions("Orleans.Replication") { Scope = this });
        Reads = _meter.CreateCounter<long>(
            MetricName, "{read}", "Reads of states with a ReadLease; tags grain_type, state and source: local, leader.");
        using (ExecutionContext.SuppressFlow())
            _sweep = time.CreateTimer(_ => Sweep(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Keeps the changes of each state in order while they wait for its lease.</summary>
    public RepeatOrder Order { get; } = new();

    /// <inheritdoc cref="LeaseClock"/>
    public TimeProvider Clock { get; }

    public Counter<long> Reads { get; }

    public ILogger Logger { get; }

    /// <summary>The number of states that this process keeps.</summary>
    public int Count => _states.Count;

    /// <summary>
    /// Returns null if no running build declares a lease for the state, or if the memory for copies is used up.
    /// </summary>
    public LeasedState? Find(LeasedStateId id, IGroupClient group)
    {
        if (DeclaredFor(id) == TimeSpan.Zero)
            return null;
        if (_states.TryGetValue(id, out var known) || !TryReserve(OverheadBytes))
            return known;
        var state = _states.GetOrAdd(id, new LeasedState(id, group, this));
        StartSweeping();
        return state;
    }

    /// <inheritdoc cref="ClusterDeclarations.FindReadLease"/>
    public TimeSpan DeclaredFor(LeasedStateId id) => _declarations.FindReadLease(id.Grain, id.Name, id.Group);

    /// <summary>Asks for more memory. Each sweep counts the memory anew, so nothing has to be given back.</summary>
    public bool TryReserve(long bytes)
    {
        if (bytes > 0 && !_share.HasRoomFor(bytes))
            return false;
        _share.Add(Math.Max(bytes, 0));
        return true;
    }

    public void Dispose()
    {
        _sweep.Dispose();
        _meter.Dispose();
    }

    private void StartSweeping()
    {
        if (Interlocked.Exchange(ref _isSweeping, 1) == 0)
            _sweep.Change(SweepInterval, Timeout.InfiniteTimeSpan);
    }

    private void Sweep()
    {
        var bytes = 0L;
        foreach (var (id, state) in _states)
        {
            if (state.TakeWasUsed() && DeclaredFor(id) > TimeSpan.Zero)
                bytes += OverheadBytes + state.Bytes;
            else if (_states.TryRemove(id, out _))
                state.Remove();
        }

        _share.Set(bytes);
        Interlocked.Exchange(ref _isSweeping, 0);
        if (!_states.IsEmpty)
            StartSweeping();
    }
}
