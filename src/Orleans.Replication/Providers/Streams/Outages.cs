using Orleans.Replication.Groups;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Tells an outage of the cluster from a subscriber's own failure. The exception alone often cannot: it may be a timeout, an
/// aborted transaction, or one of the application. So this class also asks all silos. Thread-safe.
/// </summary>
internal sealed class Outages(StreamSilos silos, KnownSets sets, TimeProvider time, IReplicationHost? host = null)
{
    /// <summary>All failures within this time share one survey.</summary>
    private static readonly TimeSpan SurveyAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SurveyTimeout = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private (Task<bool>? Task, long At) _survey;

    /// <summary>True if a group has refused the subscriber or refuses writes now, or if an active silo does not answer.</summary>
    public Task<bool> ExplainAsync(Exception error)
    {
        if (IsOurs(error) || RefusesWrites())
            return Task.FromResult(true);
        lock (_lock)
        {
            if (_survey.Task is null || (_survey.Task.IsCompleted && time.GetElapsedTime(_survey.At) > SurveyAge))
                _survey = (Task.Run(SurveyAsync), time.GetTimestamp());
            return _survey.Task;
        }
    }

    /// <summary>True if a replica of this silo knows no leader, or knows that the disks of its group are nearly full.</summary>
    public bool RefusesWrites() => host is not null && host.Groups.Any(group =>
        group.Started?.Engine is not { Leader: not null, IsGroupLow: false } && !sets.WasRemoved(group.Name));

    /// <remarks>A full collection is the application's matter. It may even be the queue that waits for this delivery.</remarks>
    private static bool IsOurs(Exception? error) => error switch
    {
        null or CollectionFullException => false,
        ReplicationUnavailableException or ReplicationOutcomeUnknownException => true,
        AggregateException several => several.InnerExceptions.Any(IsOurs),
        _ => IsOurs(error.InnerException),
    };

    private async Task<bool> SurveyAsync()
    {
        // The context is that of an event's producer.
        Runtime.RequestContext.Clear();
        var answers = await silos.AskOthersAsync(silo => silo.RefusesWrites(), SurveyTimeout).ConfigureAwait(false);
        return answers.Any(one => one.Answer || !one.HasAnswered);
    }
}
