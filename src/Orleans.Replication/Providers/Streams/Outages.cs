using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Providers;
using Orleans.Replication.Groups;
using Orleans.Runtime;
using Orleans.Runtime.Messaging;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Tells an outage of the cluster from a subscriber's own failure. The exception alone often cannot: it may be a timeout, an
/// aborted transaction, or one of the application. So this class also asks all silos. Thread-safe.
/// </summary>
internal sealed class Outages(IServiceProvider services, KnownSets sets, TimeProvider time) : IControllable
{
    private const string Name = "Orleans.Replication.Outages";

    /// <summary>All failures within this time share one survey.</summary>
    private static readonly TimeSpan SurveyAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SurveyTimeout = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private (Task<bool>? Task, long At) _survey;

    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton<Outages>();
        services.TryAddKeyedSingleton<IControllable>(Name, (all, _) => all.GetRequiredService<Outages>());
        services.Configure<TypeManifestOptions>(types => types.AllowedTypes.Add(typeof(Outages).FullName!));
    }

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

    public Task<object?> ExecuteCommand(int command, object? arg) => Task.FromResult<object?>(RefusesWrites());

    /// <remarks>A full collection is the application's matter. It may even be the queue that waits for this delivery.</remarks>
    private static bool IsOurs(Exception? error) => error switch
    {
        null or CollectionFullException => false,
        ReplicationUnavailableException or ReplicationOutcomeUnknownException => true,
        AggregateException several => several.InnerExceptions.Any(IsOurs),
        _ => IsOurs(error.InnerException),
    };

    private bool RefusesWrites() => services.GetService<IReplicationHost>() is { } host
        && host.Groups.Any(group => group.Started?.Engine is not { Leader: not null, IsGroupLow: false } && !sets.WasRemoved(group.Name));

    [SuppressMessage("Design", "CA1031", Justification = "A silo of an earlier release answers with an exception.")]
    private async Task<bool> SurveyAsync()
    {
        // The context is that of an event's producer.
        RequestContext.Clear();
        try
        {
            var asking = services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0)
                .SendControlCommandToProvider<Outages>(Name, 0, null, CancellationToken.None);
            asking.Ignore();
            return (await asking.WaitAsync(SurveyTimeout, time).ConfigureAwait(false)).Contains(true);
        }
        catch (Exception error)
        {
            return error is TimeoutException or OrleansMessageRejectionException or ConnectionFailedException;
        }
    }
}
