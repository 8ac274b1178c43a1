using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>Runs the <see cref="LeaseHolder"/> of this silo: sends its requests, and lets callers wait for their answers.</summary>
internal sealed partial class SiloLease : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private readonly ILeaseClient _client;
    private readonly FormerLease _former;
    private readonly LifecycleLoops _loops;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly LeaseHolder _holder;
    private readonly bool _isOn;
    private readonly long _origin;
    private readonly TimeSpan _responseTimeout;
    private readonly Meter _meter = new("Orleans.Replication");
    private readonly Counter<long> _losses;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Wakeup _wakeup;

    // The lock guards the holder and the fields below it.
    private readonly Lock _lock = new();
    private readonly List<(SiloAddress Silo, bool IsDead)> _awaited = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _begunRound;
    private long _answeredRound;
    private bool _hasLoggedLapse;

    /// <summary>A copy of <see cref="LeaseHolder.ValidUntil"/> in ticks, which each call reads without the lock.</summary>
    private long _validUntil;
    private volatile bool _isUsed;

    public SiloLease(
        ILeaseClient client, IOptions<RaftReplicationOptions> options, IOptions<SiloMessagingOptions> messaging, ILocalSiloDetails self,
        FormerLease former, LifecycleLoops loops, [SiloClock] TimeProvider time, ILoggerFactory loggers)
    {
        (_client, _loops, _clock, _logger) = (client, loops, LeaseClock.Of(time), loggers.CreateLogger(LogCategories.SiloLease));
        (_holder, _responseTimeout) = (new(self.SiloAddress, options.Value.ActivationLease), messaging.Value.ResponseTimeout);
        (_isOn, _origin, _validUntil) = (options.Value.ActivationLease > TimeSpan.Zero, _clock.GetTimestamp(), _holder.ValidUntil.Ticks);
        _former = former;
        _wakeup = new(_clock);
        _losses = _meter.CreateCounter<long>(
            "orleans.replication.lease.lost", "{lease}", "How often this silo has lost its activation lease.");
        _meter.CreateObservableGauge(
            "orleans.replication.lease.lapsed", () => HasLapsed ? 1 : 0,
                description: "1 while the grains of the directory on this silo wait for its lease.");
    }

    /// <summary>Raised when the lease is lost, before the next one is valid.</summary>
    public event Action? Lost;

    /// <summary>Raised after each answer.</summary>
    public event Action? Answered;

    /// <summary>True while the activations under the current lease may work.</summary>
    public bool IsValid =>
        Volatile.Read(ref _validUntil) is var until && (until == long.MaxValue || Now.Ticks < until) && !_former.IsFolderUnlocked;

    /// <summary>True while activations must wait for the lease. A silo without a Raft directory takes no lease.</summary>
    public bool HasLapsed => _isUsed && !IsValid;

    /// <summary>The number of the current lease.</summary>
    public long Number
    {
        get
        {
            lock (_lock)
                return _holder.Number;
        }
    }

    /// <summary>The silos whose last lease has ended.</summary>
    public IEnumerable<SiloAddress> SilosWithoutLease =>
        _holder.Records.Values.Where(record => record.HasEnded).Select(record => record.Silo);

    private TimeSpan Now => _clock.GetElapsedTime(_origin);

    /// <inheritdoc cref="LeaseHolder.HasEnded"/>
    public bool HasEnded(SiloAddress silo, long number) => _holder.HasEnded(silo, number);

    /// <summary>True while the activations under this lease may work.</summary>
    public bool Covers(long number)
    {
        lock (_lock)
            return _holder.Number == number && IsValid;
    }

    /// <summary>Waits until this silo has a valid lease, for at most Orleans' response timeout.</summary>
    /// <returns>Its number; null if the time has passed, or if this silo stops or was declared dead.</returns>
    public async ValueTask<long?> WaitForAnyAsync(CancellationToken cancellationToken)
    {
        // The cluster version may have risen since the last request.
        if (_isOn && Volatile.Read(ref _validUntil) == long.MaxValue)
            _wakeup.Signal();
        long? number = null;
        await WaitUntilAsync(() => (number = IsValid ? _holder.Number : null) is not null || _holder.IsBarred, limit: null, cancellationToken)
            .ConfigureAwait(false);
        return number;
    }

    /// <summary>Waits until a lease is valid or lost.</summary>
    /// <inheritdoc cref="WaitUntilAsync"/>
    public Task<bool> WaitForVerdictAsync(long number, TimeSpan? limit, CancellationToken cancellationToken) =>
        WaitUntilAsync(() => _holder.Number != number || IsValid, limit, cancellationToken);

    /// <summary>Waits until another silo's activations do nothing any more, as far as leases can tell.</summary>
    /// <param name="silo">The silo.</param>
    /// <param name="isDead">True if Orleans has declared it dead. Then it gets no more time, even if it still runs.</param>
    /// <inheritdoc cref="WaitUntilAsync"/>
    public async Task<bool> WaitForEndAsync(SiloAddress silo, bool isDead, TimeSpan? limit, CancellationToken cancellationToken)
    {
        long round;
        lock (_lock)
        {
            if (_holder.Records.GetValueOrDefault(silo) is { IsBarred: true, HasEnded: true })
                return true;
            round = _begunRound;
            _awaited.Add((silo, isDead));
        }

        try
        {
            _wakeup.Signal();
            return await WaitUntilAsync(() => _answeredRound > round && IsOver(), limit, cancellationToken)
                .ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                _awaited.Remove((silo, isDead));
        }

        bool IsOver() => _holder.Records.GetValueOrDefault(silo) is { } record
            ? record.HasEnded && (record.IsBarred || !isDead) : !isDead;
    }

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle observer)
    {
        ArgumentNullException.ThrowIfNull(observer);
        _isUsed = true;

        // A call that waits for the lease would keep its grain from deactivating. So the waiting ends first.
        observer.Subscribe(nameof(SiloLease), ServiceLifecycleStage.Last, static _ => Task.CompletedTask, _ => _stopping.CancelAsync());
        _loops.Subscribe(observer, nameof(SiloLease), ReplicationStages.LeaseRenewal, RunAsync);
        observer.Subscribe(nameof(SiloLease), ReplicationStages.BeforeJoin, static _ => Task.CompletedTask, ReleaseAsync);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _meter.Dispose();
        _stopping.Dispose();
    }

    /// <param name="condition">Runs under the lock, after each round.</param>
    /// <param name="limit">The maximum time; null for Orleans' response timeout.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <returns>False if the time has passed, or if this silo stops.</returns>
    private async Task<bool> WaitUntilAsync(Func<bool> condition, TimeSpan? limit, CancellationToken cancellationToken)
    {
        if (NextChange() is not { } changed)
            return true;
        var time = limit ?? _responseTimeout;
        using var timeout = new CancellationTokenSource(time.TotalMilliseconds < int.MaxValue ? time : Timeout.InfiniteTimeSpan, _clock);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, _stopping.Token, cancellationToken);
        for (; changed is not null && !either.IsCancellationRequested; changed = NextChange())
            await changed.WaitAsync(either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return changed is null;

        Task? NextChange()
        {
            lock (_lock)
                return condition() ? null : _changed.Task;
        }
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            bool isNeeded;
            lock (_lock)
                isNeeded = _isOn || _awaited.Count > 0;
            var pause = isNeeded ? await TryRoundAsync(cancellationToken).ConfigureAwait(false) : LeaseHolder.MaxLength;
            await Task.Delay(MinPause, _clock, cancellationToken).ConfigureAwait(false);
            if (pause > MinPause)
                await _wakeup.WaitAsync(pause - MinPause, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <returns>The time until the next round.</returns>
    private async Task<TimeSpan> TryRoundAsync(CancellationToken cancellationToken)
    {
        try
        {
            lock (_lock)
                _begunRound++;
            return await AskAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationException error)
        {
            LogFailed(error);
            NoteLapse(error.Message);
            return RetryPause;
        }
    }

    private async Task<TimeSpan> AskAsync(CancellationToken cancellationToken)
    {
        // Only until the first answer, so that a release that keeps failing delays no renewal.
        if (_isOn && _answeredRound == 0)
            await _former.TryEndAsync(cancellationToken).ConfigureAwait(false);

        LeaseRequest request;
        var askedAt = Now;
        lock (_lock)
        {
            request = _holder.Ask(askedAt, _awaited.Where(awaited => awaited.IsDead).Select(awaited => awaited.Silo));
            Volatile.Write(ref _validUntil, _holder.ValidUntil.Ticks);
        }

        var answer = await _client.AskAsync(request, cancellationToken).ConfigureAwait(false);
        NoteLapse("The renewal was late: this process was paused, or the group was slow.");
        var pause = EndRound(() => _holder.OnAnswer(request, answer, askedAt, Now));
        if (Number != request.Number)
        {
            _losses.Add(1);
            LogLost();
            Lost?.Invoke();
        }
        else if (_hasLoggedLapse && IsValid)
        {
            _hasLoggedLapse = false;
            LogValid();
        }

        Answered?.Invoke();
        return pause;
    }

    private TimeSpan EndRound(Func<TimeSpan> change)
    {
        lock (_lock)
        {
            var pause = change();
            _answeredRound = _begunRound;
            Volatile.Write(ref _validUntil, _holder.ValidUntil.Ticks);
            _changed.SetResult();
            _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
            return pause;
        }
    }

    private void NoteLapse(string reason)
    {
        // Before the first lease, nothing has lapsed.
        if (_hasLoggedLapse || IsValid || Volatile.Read(ref _validUntil) == long.MinValue || _stopping.IsCancellationRequested)
            return;
        _hasLoggedLapse = true;
        LogLapsed(reason);
    }

    private async Task ReleaseAsync(CancellationToken cancellationToken)
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        LeaseRequest? request;
        lock (_lock)
        {
            request = _holder.Release();
            Volatile.Write(ref _validUntil, _holder.ValidUntil.Ticks);
        }

        try
        {
            if (request is not null)
            {
                if (cancellationToken.IsCancellationRequested)
                    return;
                await _client.AskAsync(request, cancellationToken).ConfigureAwait(false);
            }

            _former.OnReleased();
        }
        catch (Exception error) when (error is ReplicationException or TimeoutException or OperationCanceledException)
        {
            // The lease ends by itself.
            LogFailed(error);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The activation lease of this silo has lapsed. Its grains of the Raft grain directory wait until it is renewed. {Reason}")]
    private partial void LogLapsed(string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "This silo has lost its activation lease. Its grains of the Raft grain directory are deactivated, "
        + "because other silos may have activated them.")]
    private partial void LogLost();

    [LoggerMessage(Level = LogLevel.Information, Message = "This silo has a valid activation lease again.")]
    private partial void LogValid();

    [LoggerMessage(Level = LogLevel.Debug, Message = "A request for the activation lease has failed.")]
    private partial void LogFailed(Exception exception);
}
