using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Jobs;

/// <summary>
/// One job in one group, for as long as it is due and this silo leads. It gives the job its pages and its pace, and turns
/// lasting failures into a backoff and an alarm.
/// </summary>
internal sealed partial class JobRun(LedGroup led, string subject, TimeProvider time, ILogger logger)
{
    /// <summary>A job that has failed for this time raises the alarm.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan MaxBackoff = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(2);

    private volatile string? _reported;
    private volatile Failure? _failure;
    private TimeSpan _pause;
    private long _pausedAt;

    public RaftGroup Group => led.Group;

    /// <inheritdoc cref="LedGroup.Term"/>
    public object Term => led.Term;

    public IGroupClient Client { get; } = new LocalGroupClient(led.Group);

    /// <inheritdoc cref="LedGroup.Ended"/>
    public CancellationToken Ended => led.Ended;

    /// <summary>Fails only after an unexpected exception.</summary>
    public Task Running { get; private set; } = Task.CompletedTask;

    /// <summary>The sentence for the alarm; null if all is well.</summary>
    public string? Problem =>
        Ended.IsCancellationRequested ? null
        : _reported is { } reported ? $"{subject}: {reported}"
        : Current is { } failure && Duration(failure) >= Patience
            ? $"{subject}: It is stuck in group '{Group.Name}'. {failure.Message}"
        : null;

    /// <summary>True for a quarter of the time that the job has failed, at most for <see cref="MaxBackoff"/>.</summary>
    public bool IsBackingOff => Current is { } failure
        && time.GetElapsedTime(failure.Last).Ticks < Math.Min(Duration(failure).Ticks / 4, MaxBackoff.Ticks);

    /// <remarks>A job that never ends, such as the clock of an expiry, recovers by failing no more.</remarks>
    private Failure? Current => _failure is { } failure && time.GetElapsedTime(failure.Last) < 2 * Patience ? failure : null;

    /// <summary>True for errors of a group or another store that can be transient.</summary>
    public static bool MayPass(Exception error) =>
        error is RaftException or ReplicationException or LoadRejectedException or RpcException
            or IOException or ObjectDisposedException;

    /// <summary>True if a move or a replacement has refused the job. That needs no operator.</summary>
    public static bool IsPlanned(Exception error) =>
        RefusalCodes.Of(error) != RefusalCode.None || error is LoadRejectedException or CommandFailedException { Code: not 0 };

    public void Start(LeaderJob job) => Running = RunAsync(job);

    /// <summary>Raises the alarm at once, for what the job waits for. Null ends that.</summary>
    public void Report(string? problem) => _reported = problem;

    /// <summary>Counts an error as if the job had thrown it, for a job that goes on with its other work.</summary>
    public void Note(Exception error)
    {
        LogDelayed(logger, error, subject, Group.Name);
        if (!IsPlanned(error) && time.GetTimestamp() is var now)
            _failure = new(error.Message, Current?.First ?? now, now);
    }

    /// <summary>Runs a step that writes. First it leaves the group to other writes, for as long as the last step took.</summary>
    /// <param name="share">The pause after this step, as a multiple of its duration.</param>
    public async Task<T> PaceAsync<T>(Func<Task<T>> step, int share = 1)
    {
        // The job's other work since the last step counts as part of the pause.
        if (_pause - time.GetElapsedTime(_pausedAt) is { Ticks: > 0 } left)
            await Task.Delay(new TimeSpan(Math.Max(left.Ticks, MinPause.Ticks)), time, Ended).ConfigureAwait(false);
        Ended.ThrowIfCancellationRequested();
        var began = time.GetTimestamp();
        var result = await step().ConfigureAwait(false);
        (_failure, _pausedAt) = (null, time.GetTimestamp());
        _pause = new(Math.Clamp(time.GetElapsedTime(began, _pausedAt).Ticks * share, MinPause.Ticks, MaxPause.Ticks));
        return result;
    }

    /// <summary>Reads a range of the local replica. No iterator of the store stays open between two pages.</summary>
    /// <param name="read">Copies what the job needs of a record.</param>
    public async IAsyncEnumerable<List<(byte[] Key, T Value)>> PagesAsync<T>(
        string table, byte[] first, ReadOnlyMemory<byte>? end, int size, Func<byte[], StateRecord, T> read)
    {
        while (ReadPage() is [.., var last] page)
        {
            yield return page;
            first = [.. last.Key, 0];
            await Task.Yield();
        }

        List<(byte[] Key, T Value)> ReadPage()
        {
            Ended.ThrowIfCancellationRequested();
            return
            [
                .. from row in Group.GetReader(table).ScanRange(first, end).Take(size)
                   let key = row.Key.ToArray()
                   select (key, read(key, row.Value)),
            ];
        }
    }

    private TimeSpan Duration(Failure failure) => time.GetElapsedTime(failure.First, failure.Last);

    private async Task RunAsync(LeaderJob job)
    {
        try
        {
            await Task.Yield();
            var before = _failure;
            await job.RunAsync(this).ConfigureAwait(false);
            if (ReferenceEquals(_failure, before))
                _failure = null;
        }
        catch (OperationCanceledException) when (Ended.IsCancellationRequested)
        {
            // The next leader finds the work that is left.
        }
        catch (Exception error) when (MayPass(error))
        {
            Note(error);
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "{Subject}: the work in group {Group} continues later")]
    private static partial void LogDelayed(ILogger logger, Exception exception, string subject, string group);

    /// <summary>The timestamps of the first and the last of some failures in a row.</summary>
    private sealed record Failure(string Message, long First, long Last);
}
