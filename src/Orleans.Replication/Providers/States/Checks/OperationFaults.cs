using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.States;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>
/// Logs the exceptions of operations on the leader, with their stacks. The caller gets only a type and a message. Thread-safe.
/// </summary>
/// <remarks>
/// Operations refuse by throwing, and do so in the leader's loop. So only bugs are warnings, and the rate is limited.
/// </remarks>
internal sealed partial class OperationFaults(ILogger logger, TimeProvider time)
{
    /// <summary>For each level and interval. Each pair of an operation and a type of exception counts once.</summary>
    private const int MaxEntries = 20;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();

    /// <summary>When each entry was logged. It is not logged again for one <see cref="Interval"/>.</summary>
    private readonly Dictionary<(LogLevel Level, string Operation, Type Error), long> _logged = [];

    /// <summary>Does not throw.</summary>
    /// <param name="operation">Its name.</param>
    /// <param name="key">The key of its state or dictionary.</param>
    /// <param name="error">What it has thrown.</param>
    [SuppressMessage(
        "Design", "CA1031", Justification = "The text of the application's exception may throw. The leader must go on.")]
    public void Log(Func<string> operation, ReadOnlySpan<byte> key, Exception error)
    {
        var level = IsBug(error) ? LogLevel.Warning : LogLevel.Debug;
        try
        {
            if (logger.IsEnabled(level) && operation() is var name && TryCount(level, name, error.GetType()))
            {
                var state = StateKey.Describe(key).ReplaceLineEndings(" ");
                LogThrown(level, error, name, state);
            }
        }
        catch (Exception)
        {
            // The caller still gets the rejection.
        }
    }

    /// <summary>True for the exceptions that the runtime raises, and that code rarely throws on purpose.</summary>
    private static bool IsBug(Exception error) =>
        error is NullReferenceException or IndexOutOfRangeException or InvalidCastException
        or DivideByZeroException or ArrayTypeMismatchException or KeyNotFoundException or TypeInitializationException
        or TypeLoadException or MissingMemberException or NotImplementedException or DefaultResultException;

    private bool TryCount(LogLevel level, string operation, Type error)
    {
        lock (_lock)
        {
            foreach (var (entry, _) in _logged.Where(one => time.GetElapsedTime(one.Value) >= Interval))
                _logged.Remove(entry);
            return _logged.Count(one => one.Key.Level == level) < MaxEntries
                && _logged.TryAdd((level, operation, error), time.GetTimestamp());
        }
    }

    [LoggerMessage(Message = "The operation {Operation} on {State} has thrown. Nothing was written.")]
    private partial void LogThrown(LogLevel level, Exception error, string operation, string state);
}

/// <summary>An operation has returned <c>default</c>, which would erase its state.</summary>
[SuppressMessage("Design", "CA1032", Justification = "Only its name and its message leave the leader.")]
[SuppressMessage("Design", "CA1064", Justification = "Only its name and its message leave the leader.")]
internal sealed class DefaultResultException(Type operation) : SystemException(
    $"{operation} has returned 'default', which would erase its state. Nothing was written. To change nothing, return "
    + "(state, result). To store 0 or null, return it in such a tuple; null needs a nullable state.");
