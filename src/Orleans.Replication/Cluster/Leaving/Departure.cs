using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>
/// Stops Orleans on a silo that is about to be removed, so that its grains can still save their states. Its replicas and
/// its web server run until the removal, because the request for it may wait on this silo.
/// </summary>
/// <param name="services">Has Orleans' <see cref="Silo"/>, which is created after the parts of its lifecycle.</param>
internal sealed partial class Departure(
    IReplicationHost host, KnownSets sets, IOptions<RaftReplicationOptions> options, IOptions<HostOptions> hosting,
    IServiceProvider services, [SiloClock] TimeProvider time, ILoggerFactory loggers) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource<bool> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile Lazy<Task>? _ownRemoval;
    private volatile bool _isOrleansStopping;
    private volatile bool _wasComplete;
    private bool _hasStoppedOrleans;
    private int _ownCalls;

    public bool HasBegun => Volatile.Read(ref _hasStoppedOrleans) || _ownRemoval is not null;

    /// <summary>The task in which this silo leaves its groups at its own request; null until that begins.</summary>
    public Task? OwnRemoval => _ownRemoval is { IsValueCreated: true } removal ? removal.Value : null;

    /// <summary>True if the silo has departed, and is no longer a member. It stays true when the replicas stop.</summary>
    public bool IsComplete => OwnRemoval is { IsCompletedSuccessfully: true }
        || (HasBegun && (host.GetGroup(ReplicationGroups.Default).HasLeft || _wasComplete));

    /// <summary>True once the stages of the silo's lifecycle have begun to stop, for any reason.</summary>
    public bool IsOrleansStopping => _isOrleansStopping;

    /// <summary>True if the silo has no active grain, and gets no new one.</summary>
    public bool HaveGrainsEnded =>
        _ended.Task.IsCompleted || HaveEnded(services.GetRequiredService<LocalActivations>().All);

    /// <summary>The time of a stop, and some more for the answer.</summary>
    public TimeSpan Limit => hosting.Value.ShutdownTimeout is { Ticks: >= 0, TotalDays: < 1 } grace
        ? grace + TimeSpan.FromSeconds(5)
        : TimeSpan.FromDays(1);

    /// <summary>The grain on whose turn the caller runs; null if there is none. Read it before the first await.</summary>
    public GrainId? CallingGrain =>
        services.GetService<IGrainContextAccessor>()?.GrainContext is { GrainInstance: IGrain } caller ? caller.GrainId : null;

    public void Participate(ISiloLifecycle observer)
    {
        observer.Subscribe(
            nameof(Departure), ServiceLifecycleStage.Last, _ => Task.FromResult(_started.TrySetResult()), NoteStopAsync);
        observer.Subscribe(nameof(Departure), ReplicationStages.Handover, _ => Task.CompletedTask, HoldReplicasAsync);
    }

    /// <summary>Keeps the replicas running during a call, within the time of the stop. Orleans may stop beside it.</summary>
    public void BeginOwnCall() => Interlocked.Increment(ref _ownCalls);

    public void EndOwnCall() => Interlocked.Decrement(ref _ownCalls);

    /// <summary>Keeps the replicas running until this silo has left its groups, even if the application stops.</summary>
    /// <param name="removal">Leaves the groups. It starts when Orleans has stopped, unless the caller starts it earlier.</param>
    /// <returns>The removal that the replicas wait for. All callers share the first one, unless it has failed.</returns>
    public Lazy<Task> FinishWith(Lazy<Task> removal)
    {
        if (_ownRemoval is { IsValueCreated: true, Value.IsFaulted: true } failed)
            Interlocked.CompareExchange(ref _ownRemoval, null, failed);
        return Interlocked.CompareExchange(ref _ownRemoval, removal, null) ?? removal;
    }

    /// <summary>Deactivates all grains, and leaves Orleans' cluster. Cannot be undone: the removal follows in any case.</summary>
    /// <param name="caller">The grain that has asked for the removal. It cannot end before this method returns.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    /// <returns>False if a grain has not ended in time, or is the caller.</returns>
    public async Task<bool> EndGrainsAsync(GrainId? caller, CancellationToken cancellationToken)
    {
        // A silo that has not joined has no grains.
        if (services.GetService<ISiloStatusOracle>()?.CurrentStatus
            is null or SiloStatus.None or SiloStatus.Created or SiloStatus.Joining)
        {
            return true;
        }

        await _started.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        if (!Interlocked.Exchange(ref _hasStoppedOrleans, true))
            Task.Run(StopOrleansAsync, CancellationToken.None).Ignore();
        if (caller is null)
            return await _ended.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        var activations = services.GetRequiredService<LocalActivations>();
        while (!_ended.Task.IsCompleted && !HaveEnded(activations.All?.Where(one => one.GrainId != caller)))
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        return false;
    }

    private bool HaveEnded(IEnumerable<IGrainContext>? activations) =>
        services.GetRequiredService<ISiloStatusOracle>().CurrentStatus != SiloStatus.Active
        && activations?.All(one => one.GrainId.IsSystemTarget() || one.Deactivated.IsCompleted) == true;

    private async Task StopOrleansAsync()
    {
        LogDeparting();
        using var grace = new CancellationTokenSource(Limit - TimeSpan.FromSeconds(5), time);
        await services.GetRequiredService<Silo>().StopAsync(grace.Token).ConfigureAwait(false);
    }

    private Task NoteStopAsync(CancellationToken grace)
    {
        _isOrleansStopping = true;
        return Task.CompletedTask;
    }

    private async Task FinishOwnRemovalAsync()
    {
        try
        {
            if (_ownRemoval is { } removal)
                await removal.Value.ConfigureAwait(false);
        }
        catch (RaftException error)
        {
            LogNotRemoved(error, host.PeerId);
        }
    }

    /// <summary>Waits until <see cref="RemovalWatch"/> stops the application.</summary>
    private async Task HoldReplicasAsync(CancellationToken grace)
    {
        _ended.TrySetResult(!grace.IsCancellationRequested);
        while (Volatile.Read(ref _ownCalls) > 0 && !grace.IsCancellationRequested)
            await Task.Delay(Interval, time, CancellationToken.None).ConfigureAwait(false);
        await FinishOwnRemovalAsync().ConfigureAwait(false);
        if (!HasBegun || services.GetService<IHostApplicationLifetime>() is not { } application)
            return;
        try
        {
            // The silo that has asked may be gone. Without Orleans, this one is of no use as a member.
            var stopping = application.ApplicationStopping;
            await Task.Delay(options.Value.ProposalTimeout, time, stopping).ConfigureAwait(false);
            foreach (var group in host.Groups.Where(group => !sets.IsShard(group.Name) && group.Role != RaftRole.Removed)
                .OrderBy(group => group.Name == ReplicationGroups.Default))
            {
                await group.RemoveAtOnceAsync(host.PeerId, stopping).ConfigureAwait(false);
            }

            await Task.Delay(options.Value.ProposalTimeout, time, stopping).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // The application stops.
        }
        catch (RaftException error)
        {
            LogNotRemoved(error, host.PeerId);
        }

        _wasComplete = IsComplete;

        // Its handlers may wait for the end of this stop.
        Task.Run(application.StopApplication, CancellationToken.None).Ignore();
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "This silo is about to be removed. It deactivates its grains first.")]
    private partial void LogDeparting();

    [LoggerMessage(Level = LogLevel.Error, Message =
        "This silo has left Orleans, but its removal has failed. Its application stops. Start it again to keep it, or "
        + "repeat 'orleans-replication members remove {PeerId}'.")]
    private partial void LogNotRemoved(Exception exception, string peerId);
}
