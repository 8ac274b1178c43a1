using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// The metrics and alarms of one provider on this silo. The age of events comes from the checkpoints in the logs, so it also
/// rises while an agent is stuck or missing. Thread-safe.
/// </summary>
internal sealed partial class DeliveryWatch(EventLogs logs, DeliveryStatus status, LifecycleLoops loops, TimeProvider time, ILogger logger)
    : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>The age that raises an alarm, besides the lag of the checkpoint.</summary>
    public static readonly TimeSpan MaxAge = TimeSpan.FromMinutes(5);

    /// <summary>The time for a restart of the only silo with a class.</summary>
    public static readonly TimeSpan MaxAbsence = TimeSpan.FromMinutes(1);

    /// <summary>How long the alarm stays after an event was skipped.</summary>
    public static readonly TimeSpan SkipAlarmTime = TimeSpan.FromMinutes(15);

    private const int PageItems = 4096;

    /// <summary>Each silo names only the subscribers that have failed longest.</summary>
    private const int MaxNamedSubscribers = 3;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private volatile Backlog[] _backlogs = [];

    private long AlarmBytes => logs.Options.MaxQueueBytes / 4;

    private TimeSpan Age => _backlogs.Min(backlog => backlog.Oldest) is { } oldest
        ? TimeSpan.FromTicks(Math.Max(0, (time.GetUtcNow() - oldest).Ticks))
        : TimeSpan.Zero;

    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, $"watch of stream provider {logs.Provider}", ServiceLifecycleStage.Active, RunAsync);

    /// <summary>Returns the last measurement. The texts rarely change, so equal alarms of several silos are equal.</summary>
    public StreamProviderStatus Describe()
    {
        var (provider, age, skipped) = (logs.Provider, Age, status.ReadSkipped());
        var described = new StreamProviderStatus
        {
            Name = provider,
            OldestSeconds = age.TotalSeconds,
            Skipped = skipped.Count,
            AwaitedClasses = { status.ReadAwaited().Keys.Select(type => $"{type}") },
        };
        described.Alarms.AddRange(FindOverdue().Select(type =>
            $"Events of stream provider '{provider}' wait for the grain class '{type}', which no silo has. Start a silo with it. "
            + $"Or drop its events: orleans-replication streams release {Quote(provider)} {Quote($"{type}")} --at ADDRESS"));
        var failing = FindFailing();
        described.Alarms.AddRange(failing.Take(MaxNamedSubscribers).Select(Describe));
        if (failing.Count > MaxNamedSubscribers)
            described.Alarms.Add($"More subscribers of stream provider '{provider}' keep failing. The logs of the silos name them.");
        if (age > MaxAge + (3 * logs.Options.CheckpointInterval))
        {
            described.Alarms.Add(
                $"Stream provider '{provider}' has events that are undelivered for more than {MaxAge.TotalMinutes} minutes. "
                + "Look for a slow, failing or absent subscriber, and for stopped agents.");
        }

        if (skipped.Ago < SkipAlarmTime)
        {
            described.Alarms.Add(
                $"Stream provider '{provider}' has skipped events in the last {SkipAlarmTime.TotalMinutes} minutes. "
                + "The logs of the silos have their streams and tokens.");
        }

        return described;
    }

    /// <summary>Reads all logs. One that is unavailable keeps its last result, so its events still grow older.</summary>
    public async Task MeasureAsync(CancellationToken cancellationToken)
    {
        var last = _backlogs;
        var count = await TryAsync(logs.CountAsync(ReadConsistency.Stale, cancellationToken).AsTask(), last.Length).ConfigureAwait(false);
        var blocked = status.Failing.List().Where(one => count > 0 && one is { IsPublished: true, IsOwnFault: true } && one.Age >= Interval)
            .Select(one => EventLogs.NumberOf(one.Stream, count)).ToHashSet();
        var reads = Enumerable.Range(0, count)
            .Select(number => TryAsync(ReadAsync(number, blocked.Contains(number), cancellationToken), last.ElementAtOrDefault(number)));
        _backlogs = await Task.WhenAll(reads).ConfigureAwait(false);
    }

    /// <summary>Quotes a name for a shell. That of a generic class has a backtick.</summary>
    private static string Quote(string name) => name.All(c => char.IsLetterOrDigit(c) || c is '-' or '.' or '_')
        ? name
        : $"'{name.Replace("'", @"'\''", StringComparison.Ordinal)}'";

    private string Describe(FailingDelivery failing)
    {
        var text = $"Subscriber '{failing.Subscriber}' keeps failing for an event of stream '{failing.Stream}' of provider "
            + $"'{logs.Provider}', and its later events wait. ";
        if (FindBacklog(failing) is { Oldest: not null } backlog)
        {
            // In steps, because each new text is logged.
            var percent = (int)((logs.Options.MaxQueueBytes - backlog.Bytes - 1) * 10.0 / logs.Options.MaxQueueBytes) * 10;
            text += $"{(percent > 0 ? $"More than {percent}" : "Less than 10")} % of its queue of "
                + $"{logs.Options.MaxQueueBytes >> 10} KiB is free. Publishing is refused when it is full. ";
        }

        return text + "The log has the cause. Correct it, or skip the event: "
            + $"orleans-replication streams skip {Quote(logs.Provider)} {Quote($"{failing.Subscriber}")} --at ADDRESS";
    }

    /// <summary>Returns the deliveries that have failed for too long, or whose queue is filling.</summary>
    private List<FailingDelivery> FindFailing() => status.Failing.List()
        .FindAll(one => one.IsOwnFault && (one.Age >= FailingDeliveries.AlarmTime || FindBacklog(one).Bytes > AlarmBytes));

    private Backlog FindBacklog(FailingDelivery failing) =>
        failing.IsPublished && _backlogs is [_, ..] all ? all[EventLogs.NumberOf(failing.Stream, all.Length)] : default;

    /// <param name="isBlocked">True if a subscriber of the log keeps failing. Its alarm needs the whole size.</param>
    private async Task<Backlog> ReadAsync(int number, bool isBlocked, CancellationToken cancellationToken)
    {
        var log = logs.Open(number);
        var page = await log.ReadAsync(0, 0, 1, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        if (page.Consumed < page.Extent.NextOffset)
            page = await log.ReadAsync(page.Consumed, 1, 1, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        if (page is not { Items: [var first], Extent: var extent })
            return default;

        var last = _backlogs.ElementAtOrDefault(number);
        var backlog = last.Oldest == first.Timestamp ? last : new(first.Timestamp, first.Offset, 0);

        // Offsets have gaps, so only reading tells the size. For an absent class, it matters only until that has its alarm.
        var needsSize = extent.Bytes > AlarmBytes && status.ReadAwaited().Values.Any(absence => absence < MaxAbsence);
        while ((isBlocked || (needsSize && backlog.Bytes <= AlarmBytes)) && backlog.CountedTo < extent.NextOffset)
        {
            page = await log.ReadAsync(backlog.CountedTo, PageItems, OffsetLog.PageBytes, ReadConsistency.Stale, cancellationToken)
                .ConfigureAwait(false);
            if (page.Items.Count == 0)
                break;
            backlog = new(backlog.Oldest, page.Items[^1].Offset + 1, backlog.Bytes + page.Items.Sum(item => item.Value.Length));
        }

        return backlog;
    }

    private async Task<T> TryAsync<T>(Task<T> reading, T last)
    {
        try
        {
            return await reading.ConfigureAwait(false);
        }
        catch (ReplicationException error)
        {
            LogNotMeasured(error, logs.Provider);
            return last;
        }
    }

    /// <summary>Returns the classes that are absent for too long; all absent ones if a quarter of a queue is undelivered.</summary>
    private IEnumerable<GrainType> FindOverdue()
    {
        var isFilling = _backlogs.Any(backlog => backlog.Bytes > AlarmBytes);
        return status.ReadAwaited().Where(awaited => isFilling || awaited.Value >= MaxAbsence).Select(awaited => awaited.Key);
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        var tag = new KeyValuePair<string, object?>("provider", logs.Provider);
        using var meter = new Meter("Orleans.Replication");
        meter.CreateObservableGauge(
            "orleans.replication.streams.undelivered.age", () => new Measurement<double>(Age.TotalSeconds, tag),
            "s", "The age of the oldest published event that the checkpoint of its queue has not passed.");
        meter.CreateObservableCounter(
            "orleans.replication.streams.skipped", () => new Measurement<long>(status.ReadSkipped().Count, tag),
            "{batch}", "Events or batches that this silo has skipped for a subscriber.");
        meter.CreateObservableGauge(
            "orleans.replication.streams.absent_classes", () => new Measurement<int>(FindOverdue().Count(), tag),
            "{class}", "Absent grain classes for which this silo has an alarm.");
        using var timer = new PeriodicTimer(Interval, time);
        IEnumerable<string> logged = [];
        do
        {
            await MeasureAsync(cancellationToken).ConfigureAwait(false);
            var alarms = Describe().Alarms;
            foreach (var alarm in alarms.Except(logged))
                LogAlarm(alarm);
            logged = alarms;
        }
        while (await timer.WaitForNextTickAsync(cancellationToken).ConfigureAwait(false));
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Alarm}")]
    private partial void LogAlarm(string alarm);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not measure a queue of stream provider '{Provider}'. Retrying.")]
    private partial void LogNotMeasured(Exception error, string provider);

    /// <summary>The undelivered events of one log: the time of the first, and the size of those before an offset.</summary>
    private readonly record struct Backlog(DateTimeOffset? Oldest, long CountedTo, long Bytes);
}
