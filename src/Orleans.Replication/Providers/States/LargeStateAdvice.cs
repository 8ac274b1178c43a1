using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.States;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States;

/// <summary>Logs once for each grain type and state name that a large state changes often. Thread-safe.</summary>
internal sealed partial class LargeStateAdvice(ILogger logger)
{
    public const int MinBytes = 128 << 10;
    public const int MinChanges = 60;

    private const int MaxCounted = 1024;

    private static readonly TimeSpan Window = TimeSpan.FromMinutes(1);

    private readonly Lock _gate = new();
    private readonly Dictionary<(GrainId Grain, string Name), int> _changes = [];
    private readonly HashSet<(GrainType Type, string Name)> _logged = [];
    private DateTimeOffset _since;

    /// <summary>Counts a change of a state that has at least <see cref="MinBytes"/>.</summary>
    public void Count(ReadOnlySpan<byte> key, long bytes, DateTimeOffset time)
    {
        var state = StateKey.Decode(key);
        lock (_gate)
        {
            if ((time - _since).Duration() > Window || _changes.Count >= MaxCounted)
            {
                _since = time;
                _changes.Clear();
            }

            var changes = _changes[state] = _changes.GetValueOrDefault(state) + 1;
            if (changes < MinChanges || _logged.Count >= MaxCounted || !_logged.Add((state.Grain.Type, state.StateName)))
                return;
        }

        LogLarge(state.StateName, state.Grain.Type, bytes >> 10, MinChanges);
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "A state '{State}' of grain type '{GrainType}' has {Size} KiB, and has changed {Changes} times in a minute. Each change "
            + "encodes all of it. If it is a collection, use IReplicatedDictionary or IReplicatedQueue, which store each item by itself.")]
    private partial void LogLarge(string state, GrainType grainType, long size, int changes);
}
