using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>
/// Notes the calls of a trigger that leave their states due, and derives the pause between sweeps and the alarm from them.
/// It remembers one example, and no list of grains. Thread-safe.
/// </summary>
internal sealed partial class TriggerFailures(string trigger, TimeProvider time, ILogger logger)
{
    /// <summary>Failures raise the alarm when they have gone on for this time, without a sweep that had none.</summary>
    private static readonly TimeSpan FailurePatience = TimeSpan.FromSeconds(30);

    /// <summary>A state that changes with each call raises the alarm when it has been due for this time.</summary>
    private static readonly TimeSpan ChangePatience = TimeSpan.FromMinutes(1);

    /// <summary>Failures that are further apart do not count together. It is above the longest pause between sweeps.</summary>
    private static readonly TimeSpan MaxGap = TimeSpan.FromMinutes(3);

    private static readonly Backoff Pauses = new(TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    private readonly Lock _lock = new();

    /// <summary>True if a call has failed since the last sweep began. The example is the first such call.</summary>
    private volatile bool _hasFailed;
    private string? _example;
    private int _inRow;

    /// <summary>The sweeps in a row that had failures.</summary>
    private int _sweeps;

    /// <summary>The timestamps of the first and the last failure since a sweep had none.</summary>
    private (long First, long Last)? _failing;

    /// <summary>The calls that have passed their time limit, and still run. Each of them fails until it ends.</summary>
    private int _overdue;
    private (GrainId Grain, long SeenAt)? _endless;

    /// <summary>True if a state may be due that only another sweep will call.</summary>
    public bool NeedSweep => _hasFailed;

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
                if (IsLasting)
                    return $"Its calls have left states due for at least {FailurePatience.TotalSeconds} s. {_example}";
                return _endless is var (grain, seenAt) && time.GetElapsedTime(seenAt) < FailurePatience
                    ? $"Each call of {grain} changes its state, but the state has stayed due for a minute."
                    : null;
            }
        }
    }

    private (long First, long Last)? Failing =>
        _failing is not var (first, last) ? null
        : _overdue > 0 ? (first, time.GetTimestamp())
        : time.GetElapsedTime(last) < MaxGap ? (first, last)
        : null;

    private bool IsLasting => Failing is var (first, last) && time.GetElapsedTime(first, last) >= FailurePatience;

    public void BeginSweep() => _hasFailed = false;

    public void EndSweep()
    {
        lock (_lock)
        {
            _sweeps = _hasFailed ? _sweeps + 1 : 0;
            if (!_hasFailed && _overdue == 0)
                _failing = null;
        }
    }

    /// <summary>Counts a running call as failed, until <see cref="EndOverdue"/>.</summary>
    public void BeginOverdue(GrainId grain, TimeoutException error)
    {
        lock (_lock)
        {
            NoteFailure(grain, error);
            _overdue++;
        }
    }

    public void EndOverdue()
    {
        lock (_lock)
        {
            _failing = Failing;
            _overdue--;

            // The call may succeed, and only a sweep without failures ends the alarm.
            _hasFailed = true;
        }
    }

    /// <summary>Counts a failure for <see cref="InRow"/>.</summary>
    public void CountInRow()
    {
        lock (_lock)
            _inRow = Math.Min(_inRow, int.MaxValue - 1) + 1;
    }

    /// <param name="error">Null if the call has returned without a change.</param>
    public void NoteFailure(GrainId grain, Exception? error)
    {
        lock (_lock)
        {
            var wasLasting = IsLasting;
            var now = time.GetTimestamp();
            _failing = (Failing?.First ?? now, now);
            if (_hasFailed && wasLasting == IsLasting)
                return;
            _hasFailed = true;

            // The message of an error may have the data of a user, so only the log gets it.
            _example = error is null
                ? $"The call of {grain} has returned without a change of its stored state."
                : $"The call of {grain} has failed with {error.GetType().Name}.";

            // A call that fails once is normal while silos stop.
            LogFailed(logger, _sweeps > 0 || IsLasting ? LogLevel.Warning : LogLevel.Information, error, trigger, _example);
        }
    }

    /// <param name="dueSince">For a state that is still due: the timestamp since which it has been called again and again.</param>
    public void NoteChange(GrainId grain, long? dueSince)
    {
        lock (_lock)
        {
            _inRow = 0;
            if (dueSince is { } since && time.GetElapsedTime(since) >= ChangePatience)
                _endless = (grain, time.GetTimestamp());
        }
    }

    [LoggerMessage(Message = "Trigger '{Trigger}' will call again. {Reason} The other failures of this round are not logged.")]
    private static partial void LogFailed(ILogger logger, LogLevel level, Exception? exception, string trigger, string reason);
}
