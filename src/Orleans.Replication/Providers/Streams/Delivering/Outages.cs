using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Tells an outage of the cluster from a subscriber's own failure. The exception alone often cannot: it may be a timeout, an
/// aborted transaction, or one of the application. So this class also asks all silos. Thread-safe.
/// </summary>
internal sealed class Outages(
    StreamSilos silos, KnownSets sets, IEnumerable<EventPublisher> publishers, [SiloClock] TimeProvider time,
    IReplicationHost? host = null, AccessClient? access = null)
{
    /// <summary>All failures within this time share one survey.</summary>
    private static readonly TimeSpan SurveyAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SurveyTimeout = TimeSpan.FromSeconds(5);

    /// <summary>An overload counts if it lasts for this time while the refused deliveries pause.</summary>
    private static readonly TimeSpan OverloadTime = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan OverloadStep = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private (Task<bool>? Task, long At) _survey;
    private Task<bool>? _overload;

    /// <summary>
    /// True if a write was refused as busy. The subscriber may have caused that itself, with many writes at once.
    /// </summary>
    public static bool WasBusy(Exception error) => Causes(error).Any(cause => cause is ReplicationBusyException);

    /// <summary>
    /// True if a group has refused the subscriber or refuses writes now, or if an active silo does not answer.
    /// </summary>
    /// <remarks>A refusal as busy does not count. Ask <see cref="StaysBusyAsync"/> about it.</remarks>
    public Task<bool> ExplainAsync(Exception error)
    {
        if (Causes(error).Any(cause => cause is not ReplicationBusyException) || RefusesWrites())
            return Task.FromResult(true);
        lock (_lock)
        {
            if (_survey.Task is null || (_survey.Task.IsCompleted && time.GetElapsedTime(_survey.At) > SurveyAge))
                _survey = (Task.Run(SurveyAsync), time.GetTimestamp());
            return _survey.Task;
        }
    }

    /// <summary>
    /// Returns false as soon as no silo is busy, and true if some are for the <see cref="OverloadTime"/>. All refused
    /// deliveries of this silo wait for the same result. So they cannot take each other's writes for an overload.
    /// </summary>
    public Task<bool> StaysBusyAsync()
    {
        lock (_lock)
            return _overload = _overload is { IsCompleted: false } running ? running : Task.Run(WatchLoadAsync);
    }

    /// <summary>True if this silo refuses writes or events as busy, or has just done so.</summary>
    public bool IsBusy() => access?.IsBusy == true || publishers.Any(publisher => publisher.IsBusy)
        || host?.Groups.Any(
            group => group.Started is { } replica && (replica.Proposer.IsBusy || replica.Queue.Waiting.IsFull)) == true;

    /// <summary>True if a replica of this silo knows no leader, or knows that the disks of its group are nearly full.</summary>
    public bool RefusesWrites() => host is not null && host.Groups.Any(group =>
        group.Started?.Engine is not { Leader: not null, IsGroupLow: false } && !sets.WasRemoved(group.Name));

    /// <summary>Returns the failures of groups within an exception.</summary>
    /// <remarks>A full collection is the application's matter. It may even be the queue that waits for this delivery.</remarks>
    private static IEnumerable<Exception> Causes(Exception? error) => error switch
    {
        null or CollectionFullException => [],
        ReplicationUnavailableException or ReplicationOutcomeUnknownException => [error],
        AggregateException several => several.InnerExceptions.SelectMany(Causes),
        _ => Causes(error.InnerException),
    };

    private async Task<bool> WatchLoadAsync()
    {
        // The context is that of an event's producer.
        RequestContext.Clear();
        for (var began = time.GetTimestamp(); silos.AllReportLoad && time.GetElapsedTime(began) < OverloadTime;)
        {
            if (!IsBusy() && !IsAny(await silos.AskOthersAsync(silo => silo.IsBusy(), SurveyTimeout).ConfigureAwait(false)))
                return false;
            await Task.Delay(OverloadStep, time).ConfigureAwait(false);
        }

        return true;
    }

    private static bool IsAny((SiloAddress Silo, bool HasAnswered, bool Answer)[] answers) =>
        answers.Any(one => one.Answer || !one.HasAnswered);

    private async Task<bool> SurveyAsync()
    {
        // The context is that of an event's producer.
        RequestContext.Clear();
        return IsAny(await silos.AskOthersAsync(silo => silo.RefusesWrites(), SurveyTimeout).ConfigureAwait(false));
    }
}
