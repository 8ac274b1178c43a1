using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>
/// Follows the start and the stop of this silo, so that votes go to silos that stay (SAFETY 39). A silo gets no vote while
/// its start can be refused. At its stop, it keeps its replicas running while the leaders move its votes.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer, and the groups read it after the container is disposed.")]
internal sealed partial class SiloLifetime(
    IReplicationHost host, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers,
    IHostApplicationLifetime? application = null) : IProcessLifetime
{
    /// <summary>How long the application's part of the start may take, before it is assumed to wait for a vote.</summary>
    public static readonly TimeSpan StartPatience = TimeSpan.FromSeconds(30);

    private const long Never = long.MinValue;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);
    private readonly CancellationTokenSource _stopping = new();
    private volatile bool _isChecking;
    private volatile bool _hasStarted;
    private volatile bool _hasOrleansEnded;
    private bool _hasWarned;

    /// <summary>When the start has last advanced with current replicas.</summary>
    private long _progressAt = Never;
    private long _stoppingAt = Never;

    public StartProgress Start
    {
        get
        {
            if (_hasStarted)
                return StartProgress.Complete;
            if (_isChecking || !HasCaughtUp())
                return StartProgress.UnderWay;
            Interlocked.CompareExchange(ref _progressAt, time.GetTimestamp(), Never);
            return time.GetElapsedTime(Interlocked.Read(ref _progressAt)) < StartPatience
                ? StartProgress.UnderWay
                : StartProgress.Overdue;
        }
    }

    public CancellationToken Stopping => _stopping.Token;

    public bool IsDisposable => options.Value.DisposableDataDirectory;

    /// <summary>
    /// Orleans' last writes have only <see cref="RaftReplicationOptions.ShutdownTimeout"/>, on all silos that stop. So the leader
    /// changes after them, unless the stop is so slow that the process may be killed before.
    /// </summary>
    public bool MayStepDown => _hasOrleansEnded || StoppingFor > options.Value.PeerShutdownTimeout / 2;

    private TimeSpan? StoppingFor => Interlocked.Read(ref _stoppingAt) is var at and not Never ? time.GetElapsedTime(at) : null;

    public void Participate(ISiloLifecycle lifecycle)
    {
        // The web server and later hosted services stop before Orleans does.
        application?.ApplicationStopping.Register(Announce);

        // The checks of the catalog and of the contracts may read much data, and never wait for a vote.
        lifecycle.Subscribe(nameof(SiloLifetime), ReplicationStages.ChecksBegin, _ => AdvanceAsync(isChecking: true));
        lifecycle.Subscribe(nameof(SiloLifetime), ReplicationStages.ChecksEnd, _ => AdvanceAsync(isChecking: false));
        lifecycle.Subscribe(nameof(SiloLifetime), ServiceLifecycleStage.BecomeActive, _ => AdvanceAsync(isChecking: false));
        lifecycle.Subscribe(nameof(SiloLifetime), ServiceLifecycleStage.Last, CompleteAsync, AnnounceAsync);
    }

    /// <summary>Limits a last step of the stop to the rest of <see cref="RaftReplicationOptions.PeerShutdownTimeout"/>.</summary>
    /// <param name="least">The time that the step gets in any case.</param>
    public CancellationTokenSource LimitStep(TimeSpan least)
    {
        var limit = options.Value.PeerShutdownTimeout;
        var rest = limit - (StoppingFor ?? limit);
        return new(rest > least ? rest : least, time);
    }

    /// <summary>Call this when Orleans has stopped. Waits while the leaders move votes to silos that stay.</summary>
    /// <param name="cancellationToken">The host's limit. A disposable silo ignores it, because its vote would be lost for good.</param>
    public async Task HandOverAsync(CancellationToken cancellationToken)
    {
        _hasOrleansEnded = true;
        var hostLimit = IsDisposable ? CancellationToken.None : cancellationToken;
        if (!_stopping.IsCancellationRequested || hostLimit.IsCancellationRequested)
            return;
        using var timeout = LimitStep(least: options.Value.PeerShutdownTimeout / 4);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, hostLimit);
        try
        {
            await Task.WhenAll(host.Groups.Select(group => group.WaitForHandoverAsync(either.Token))).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // A disposable silo reports that it stays a member.
            if (options.Value.PeerShutdownTimeout > TimeSpan.Zero && !IsDisposable)
                LogKeepsVote();
        }
    }

    /// <summary>Begins the notices to the other silos, unless they have begun.</summary>
    public void Announce()
    {
        if (Interlocked.CompareExchange(ref _stoppingAt, time.GetTimestamp(), Never) == Never)
            _stopping.Cancel();
    }

    public void OnNotReturned(string group, string member)
    {
        if (group == ReplicationGroups.Default && !Interlocked.Exchange(ref _hasWarned, true))
            LogNotReturned(member, options.Value.DeadVoterGracePeriod);
    }

    private bool HasCaughtUp()
    {
        try
        {
            return host.GetGroup(ReplicationGroups.Default) is { IsServing: true, Started.Engine.Leader: not null };
        }
        catch (ReplicationUnavailableException)
        {
            // The groups answer their peers before the host has started.
            return false;
        }
    }

    private Task AdvanceAsync(bool isChecking)
    {
        Interlocked.Exchange(ref _progressAt, time.GetTimestamp());
        _isChecking = isChecking;
        return Task.CompletedTask;
    }

    private Task CompleteAsync(CancellationToken cancellationToken)
    {
        _hasStarted = true;
        if (IsDisposable && options.Value is not { AutoAdmit: true, ReplaceDeadVoters: true }
            && host.Groups.Any(group => group.HasVote))
            LogVoteCannotMove();
        return Task.CompletedTask;
    }

    private Task AnnounceAsync(CancellationToken cancellationToken)
    {
        Announce();
        return Task.CompletedTask;
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "This silo stops with its vote, because no other silo could take it in time. The cluster may have no majority until it "
        + "runs again. Keep its data folder.")]
    private partial void LogKeepsVote();

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "This silo has a vote and DisposableDataDirectory, but AutoAdmit or ReplaceDeadVoters is off. So no other silo takes its "
        + "vote when it stops, and a rollout can end the majority. Switch both on, or give the votes to silos whose disks stay.")]
    private partial void LogVoteCannotMove();

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "Silo {Silo} has handed over its vote at its stop, and has not returned within {GracePeriod}. If the disks of your silos are "
        + "discarded with them, set DisposableDataDirectory. Run 'orleans-replication members remove' for each silo that is gone.")]
    private partial void LogNotReturned(string silo, TimeSpan gracePeriod);
}
