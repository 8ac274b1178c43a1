using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Raft.Diagnostics;

/// <summary>
/// Runs the background loops of one owner, so that none fails unnoticed. A loop that throws is logged, and is listed in
/// <see cref="Problem"/>. A loop that returns has finished its work. The returned tasks never fail.
/// </summary>
/// <param name="owner">The owner in messages, for example "group 'default'".</param>
/// <param name="giveUp">Takes the owner out of service. Called when a loop of <see cref="RunOnce"/> fails.</param>
internal sealed partial class Loops(string owner, ILogger logger, TimeProvider time, Action<string, Exception>? giveUp = null)
{
    public static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(100), TimeSpan.FromSeconds(10));

    /// <summary>A restarted loop is healthy again after it has run for this time.</summary>
    public static readonly TimeSpan Probation = TimeSpan.FromMinutes(1);

    private readonly ConcurrentDictionary<string, Failure> _failures = new(StringComparer.Ordinal);

    public TimeProvider Time => time;

    /// <summary>Describes the loops that have failed, and have not passed their probation since. Null if there are none.</summary>
    public string? Problem => _failures.IsEmpty ? null : Join(_failures
        .Where(loop => !IsOver(loop.Value))
        .OrderBy(loop => loop.Key, StringComparer.Ordinal)
        .Select(loop => $"The background task '{loop.Key}' of {owner} has failed: {loop.Value.Reason}"));

    /// <summary>Joins the problems of several owners. Null if none has a problem.</summary>
    public static string? Join(params IEnumerable<string?> problems) =>
        string.Join(' ', problems.OfType<string>().Distinct()) is { Length: > 0 } text ? text : null;

    /// <summary>Starts a loop on the caller's thread. After each failure, starts it again with a growing delay.</summary>
    /// <param name="name">Unique among the loops of the owner.</param>
    /// <param name="stopping">Stops the loop. An exception after this is not a failure.</param>
    public async Task Run(string name, Func<CancellationToken, Task> loop, CancellationToken stopping)
    {
        while (await TryAsync(name, loop, stopping).ConfigureAwait(false) is { } error)
        {
            var isRepeated = _failures.TryGetValue(name, out var last) && !IsOver(last);
            var delay = isRepeated ? Pauses.After(last!.Delay) : Pauses.First;
            var failure = _failures[name] = new Failure(Describe(error), delay);
            LogRestart(isRepeated ? LogLevel.Debug : LogLevel.Error, error, name, owner, delay);
            await Task.Delay(delay, time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (stopping.IsCancellationRequested)
                break;
            _failures[name] = failure with { RestartedAt = time.GetTimestamp() };
        }

        _failures.TryRemove(name, out _);
    }

    /// <summary>Starts a loop whose state is unknown after a failure. A failure takes the owner out of service.</summary>
    public async Task RunOnce(string name, Func<CancellationToken, Task> loop, CancellationToken stopping)
    {
        if (await TryAsync(name, loop, stopping).ConfigureAwait(false) is not { } error)
            return;
        _failures[name] = new Failure(Describe(error), Timeout.InfiniteTimeSpan);
        LogDead(error, name, owner);
        giveUp?.Invoke($"Its background task '{name}' failed.", error);
    }

    /// <returns>The failure; null if the loop has finished or was stopped.</returns>
    private async Task<Exception?> TryAsync(string name, Func<CancellationToken, Task> loop, CancellationToken stopping)
    {
        try
        {
            await loop(stopping).ConfigureAwait(false);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            return e;
        }
        catch (Exception e)
        {
            if (e is not OperationCanceledException)
                LogFailedAtStop(e, name, owner);
        }

        return null;
    }

    private bool IsOver(Failure failure) => failure.RestartedAt is { } at && time.GetElapsedTime(at) >= Probation;

    private static string Describe(Exception error) => $"{error.GetType().Name}: {error.Message}";

    [LoggerMessage(Message = "The background task '{Name}' of {Owner} has failed. It starts again in {Delay}.")]
    private partial void LogRestart(LogLevel level, Exception exception, string name, string owner, TimeSpan delay);

    [LoggerMessage(Level = LogLevel.Error, Message = "The background task '{Name}' of {Owner} has failed, and cannot start again.")]
    private partial void LogDead(Exception exception, string name, string owner);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The background task '{Name}' of {Owner} has failed while it was stopping.")]
    private partial void LogFailedAtStop(Exception exception, string name, string owner);

    private sealed record Failure(string Reason, TimeSpan Delay, long? RestartedAt = null);
}
