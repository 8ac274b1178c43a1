using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>
/// Limits how long a stopping silo waits for a quorum. When the whole cluster stops, the last silos have no quorum, so they can no longer write that they and their grains have ended.
/// </summary>
internal sealed class ShutdownLimit(IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time)
    : ILifecycleParticipant<ISiloLifecycle>
{
    private volatile bool _stopping;
    private volatile bool _lostMajority;

    /// <summary>Raised when an access has timed out or failed. From now on, accesses fail at once while the group has no leader.</summary>
    public event Action? MajorityLost;

    /// <summary>True while the silo stops.</summary>
    public bool IsStopping => _stopping;

    /// <summary>Maximum time for an access while the silo stops.</summary>
    public TimeSpan Timeout => options.Value.ShutdownTimeout;

    /// <summary>Adds the limit to a silo's services. Can be called more than once.</summary>
    public static void AddTo(IServiceCollection services)
    {
        SiloTime.AddTo(services);
        services.TryAddSingleton<ShutdownLimit>();
        services.TryAddSingleton<PatientWriter>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<ILifecycleParticipant<ISiloLifecycle>, ShutdownLimit>(
            provider => provider.GetRequiredService<ShutdownLimit>()));
    }

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle)
    {
        lifecycle.Subscribe(nameof(ShutdownLimit), ServiceLifecycleStage.Last, static _ => Task.CompletedTask, BeginAsync);
        lifecycle.Subscribe(nameof(ShutdownLimit), ReplicationStages.BeforeDead, static _ => Task.CompletedTask, BeginAsync);
    }

    /// <summary>Uses a group. While the silo stops, the access has a time limit.</summary>
    /// <param name="group">The group.</param>
    /// <param name="argument">The argument of <paramref name="access"/>, so that the delegate can be static.</param>
    /// <param name="access">Uses the group.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="TimeoutException">The silo stops, and the access took longer than <see cref="RaftReplicationOptions.ShutdownTimeout"/>.</exception>
    /// <exception cref="ReplicationUnavailableException">The group is unavailable.</exception>
    public ValueTask<TResult> LimitAsync<TArgument, TResult>(
        IGroupClient group, TArgument argument, Func<IGroupClient, TArgument, CancellationToken, ValueTask<TResult>> access,
        CancellationToken cancellationToken) =>
        _stopping ? LimitWhileStoppingAsync(group, argument, access, cancellationToken) : access(group, argument, cancellationToken);

    private async ValueTask<TResult> LimitWhileStoppingAsync<TArgument, TResult>(
        IGroupClient group, TArgument argument, Func<IGroupClient, TArgument, CancellationToken, ValueTask<TResult>> access,
        CancellationToken cancellationToken)
    {
        var limit = Timeout;
        if (_lostMajority && !group.HasLeader)
            throw new TimeoutException("The silo is stopping, and does not wait again: an earlier access has failed, and it knows no leader.");

        using var timeout = new CancellationTokenSource(limit, time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            var result = await access(group, argument, linked.Token).ConfigureAwait(false);
            _lostMajority = false;
            return result;
        }
        catch (OperationCanceledException e) when (timeout.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            LoseMajority();
            throw TimedOut(group, limit, e);
        }
        catch (ReplicationUnavailableException)
        {
            LoseMajority();
            throw;
        }
    }

    private void LoseMajority()
    {
        _lostMajority = true;
        MajorityLost?.Invoke();
    }

    private static TimeoutException TimedOut(IGroupClient group, TimeSpan limit, Exception cause)
    {
        var finding = group.HasLeader
            ? "As far as this silo knows, the group has a leader. It may be slow or overloaded."
            : "This silo knows no leader, so the group may have lost its majority.";
        return new($"The group did not answer within {limit} (ShutdownTimeout) while the silo was stopping. {finding}", cause);
    }

    private Task BeginAsync(CancellationToken cancellationToken)
    {
        _stopping = true;
        return Task.CompletedTask;
    }
}
