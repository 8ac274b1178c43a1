using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>
/// Counts the calls of a trigger that leave their states due, and derives the pause between sweeps and the alarm from them.
/// It remembers one example, and no list of grains. Thread-safe.
/// </summary>
internal sealed partial class TriggerFailures(string trigger, TimeProvider time, ILogger logger)
{
    /// <summary>Failures raise the alarm when each sweep has had some for this time.</summary>
    private static readonly TimeSpan FailurePatience = TimeSpan.FromSeconds(30);

    /// <summary>A state that changes with each call raises the alarm when it has been due for this time.</summary>
    private static readonly TimeSpan ChangePatience = TimeSpan.FromMinutes(1);

    private static readonly Backoff Pauses = new(TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    private readonly Lock _lock = new();

    /// <summary>The failures since the last sweep began, and the first of them.</summary>
    private int _count;
    private string? _example;
    private int _inRow;

    /// <summary>The sweeps in a row that had failures, and the end of the first of them.</summary>
    private int _sweeps;
    private long _firstSweepEnd;
    private string? _sweepProblem;
    private (GrainId Grain, long SeenAt)? _endless;

    /// <summary>True if a state may be due that only another sweep will call.</summary>
    public bool NeedSweep => Volatile.Read(ref _count) > 0;

    /// <summary>The number of failures since the last call that has changed its state.</summary>
    public int InRow => Volatile.Read(ref _inRow);

    public TimeSpan PauseBeforeSweep => Pauses.At(Math.Max(Volatile.Read(ref _sweeps), 1));

    /// <summary>The text for the alarm; null if all is well.</summary>
    public string? Problem
    {
        get
        {
            lock (_lock)
            {
                return _sweepProblem ?? (_endless is var (grain, seenAt) && time.GetElapsedTime(seenAt) < FailurePatience
                    ? $"Each call of {grain} changes its state, but the state has stayed due for a minute."
                    : null);
            }
        }
    }

    public void BeginSweep()
    {
        lock (_lock)
            _count = 0;
    }

    public void EndSweep()
    {
        lock (_lock)
        {
            _sweeps = _count > 0 ? _sweeps + 1 : 0;
            if (_sweeps == 1)
                _firstSweepEnd = time.GetTimestamp();
            var isLasting = _sweeps > 1 && time.GetElapsedTime(_firstSweepEnd) >= FailurePatience;
            _sweepProblem = isLasting ? $"In its last round, {_count} of its calls have left their states due. {_example}" : null;
        }
    }

    /// <param name="error">Null if the call has returned without a change.</param>
    public void NoteFailure(GrainId grain, Exception? error)
    {
        lock (_lock)
        {
            _inRow = Math.Min(_inRow, int.MaxValue - 1) + 1;
            if (++_count > 1)
                return;

            // The message of an error may have the data of a user, so only the log gets it.
            _example = error is null
                ? $"The call of {grain} has returned without a change of its stored state."
                : $"The call of {grain} has failed with {error.GetType().Name}.";

            // A call that fails once is normal while silos stop.
            LogFailed(logger, _sweeps > 0 ? LogLevel.Warning : LogLevel.Information, error, trigger, _example);
        }
    }

    /// <param name="dueFor">For a state that is still due: how long it has been called again and again.</param>
    public void NoteChange(GrainId grain, TimeSpan dueFor)
    {
        lock (_lock)
        {
            _inRow = 0;
            if (dueFor >= ChangePatience)
                _endless = (grain, time.GetTimestamp());
        }
    }

    [LoggerMessage(Message = "Trigger '{Trigger}' will call again. {Reason} The other failures of this round are not logged.")]
    private static partial void LogFailed(ILogger logger, LogLevel level, Exception? exception, string trigger, string reason);
}
