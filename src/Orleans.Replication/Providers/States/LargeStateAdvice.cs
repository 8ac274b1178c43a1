using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.States;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States;

/// <summary>Logs once for each grain type and state name that a large or slow state changes often. Thread-safe.</summary>
internal sealed partial class LargeStateAdvice(ILogger logger)
{
    public const int MinBytes = 128 << 10;
    public const int MinChanges = 60;

    private const int MaxCounted = 1024;
    private const string Cure =
        "Each change encodes all of it. If it is a collection, use IReplicatedDictionary or IReplicatedQueue, which store each "
        + "item by itself. If many callers run operations on it at once, put [BatchedOperations] on its class.";

    private static readonly TimeSpan Window = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan MinTime = TimeSpan.FromMilliseconds(0.2);
    private static readonly TimeSpan MinTimeInWindow = TimeSpan.FromSeconds(3);

    private readonly Lock _gate = new();
    private readonly Dictionary<(GrainId Grain, string Name), (int Changes, TimeSpan Took)> _changes = [];
    private readonly HashSet<(GrainType Type, string Name)> _logged = [];
    private DateTimeOffset _since;

    /// <summary>Counts a change if it was costly.</summary>
    /// <param name="bytes">The size of the new record.</param>
    /// <param name="took">How long an operation ran, with the encoding. A write only has its size.</param>
    public void Count(ReadOnlySpan<byte> key, long bytes, DateTimeOffset time, TimeSpan took = default)
    {
        if (bytes < MinBytes && took < MinTime)
            return;
        var state = StateKey.Decode(key);
        (int Changes, TimeSpan Took) sum;
        lock (_gate)
        {
            if ((time - _since).Duration() > Window || _changes.Count >= MaxCounted)
            {
                _since = time;
                _changes.Clear();
            }

            sum = _changes.GetValueOrDefault(state);
            sum.Changes++;
            sum.Took += took;
            _changes[state] = sum;
            var isCostly = sum.Changes >= MinChanges && (bytes >= MinBytes || sum.Took >= MinTimeInWindow);
            if (!isCostly || _logged.Count >= MaxCounted || !_logged.Add((state.Grain.Type, state.StateName)))
                return;
        }

        if (sum.Took >= MinTimeInWindow)
            LogCostly(state.StateName, state.Grain.Type, sum.Changes, (long)sum.Took.TotalMilliseconds);
        else
            LogLarge(state.StateName, state.Grain.Type, bytes >> 10, MinChanges);
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "A state '{State}' of grain type '{GrainType}' has {Size} KiB, and has changed {Changes} times in a minute. "
            + Cure)]
    private partial void LogLarge(string state, GrainType grainType, long size, int changes);

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "A state '{State}' of grain type '{GrainType}' is costly: {Changes} operations have taken {Milliseconds} ms "
            + "on the leader, within a minute. " + Cure)]
    private partial void LogCostly(string state, GrainType grainType, int changes, long milliseconds);
}
