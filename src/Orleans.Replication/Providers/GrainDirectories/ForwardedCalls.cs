using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Keeps a stopping silo alive after its last grain has ended, until its callers have their answers. The silo forwards the calls
/// for these grains to other silos. But a caller knows only the silo to which it has sent a call, and fails the call when that
/// silo is dead.
/// </summary>
/// <remarks>
/// The silo waits only while another silo stays, and only if it was just called from outside or has forwarded a call.
/// It waits for a fixed time first, because it cannot ask clients. Then it waits for the <see cref="CallingSilos"/>.
/// If the application sets <see cref="SiloMessagingOptions.WaitForMessageToBeQueuedForOutboundTime"/>, Orleans waits instead.
/// </remarks>
/// <param name="services">For Orleans' services that depend on the call filters, and so cannot be injected.</param>
internal sealed class ForwardedCalls(
    ILocalSiloDetails self, LocalActivations activations, InternalParts parts, IOptions<SiloMessagingOptions> messaging,
    IOptions<HostOptions> host, [SiloClock] TimeProvider time, IServiceProvider services)
    : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    /// <summary>The fixed time. A call that is this long before the stop still shows that the silo is in use.</summary>
    private static readonly TimeSpan Wait = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan Resolution = TimeSpan.FromMilliseconds(50);

    private readonly long _origin = time.GetTimestamp();
    private readonly bool _seesActivations = parts.Has(LocalActivations.Parts);
    private GrainId _ownClient;

    /// <summary>The time of the last call from outside, in ticks, to the <see cref="Resolution"/>.</summary>
    private long _calledAt = -Wait.Ticks;

    // These two are set when the stop begins. The count stays null if the start has failed.
    private TimeSpan _stopBeganAt;
    private ForwardCount? _forwards;

    /// <summary>When the host began to stop, in ticks. Its time limit also covers the stop of a web server.</summary>
    private long _hostStoppedAt = long.MaxValue;
    private CancellationTokenRegistration _hostStop;

    /// <summary>The end of the fixed time; zero for no wait.</summary>
    private TimeSpan _end;

    private TimeSpan Now => time.GetElapsedTime(_origin);

    private TimeSpan CalledAt => TimeSpan.FromTicks(Volatile.Read(ref _calledAt));

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle)
    {
        if (messaging.Value.WaitForMessageToBeQueuedForOutboundTime != TimeSpan.Zero)
            return;

        var stopping = services.GetService<IHostApplicationLifetime>()?.ApplicationStopping ?? CancellationToken.None;
        _hostStop = stopping.Register(() => Volatile.Write(ref _hostStoppedAt, Now.Ticks));

        // The wait has two stages, because Orleans logs a warning for a stage that takes a second.
        lifecycle.Subscribe(nameof(ForwardedCalls), ReplicationStages.ForwardedCalls, FindOwnClientAsync, EndWaitAsync);
        lifecycle.Subscribe(nameof(ForwardedCalls), ReplicationStages.AfterDeactivations, static _ => Task.CompletedTask, BeginWaitAsync);
        lifecycle.Subscribe(nameof(ForwardedCalls), ServiceLifecycleStage.Last, static _ => Task.CompletedTask, BeginStopAsync);
    }

    /// <summary>Runs for each call on this silo.</summary>
    public void OnCall(IIncomingGrainCallContext call)
    {
        var now = Now;
        if (now - CalledAt >= Resolution && !call.TargetId.IsSystemTarget() && !call.TargetId.IsClient() && IsOutside(call.SourceId))
            Volatile.Write(ref _calledAt, now.Ticks);
    }

    public void Dispose()
    {
        _hostStop.Dispose();
        _forwards?.Dispose();
    }

    private bool IsOutside(GrainId? caller)
    {
        if (caller is not { } id)
            return false;
        if (id.IsClient())
            return id != _ownClient;
        if (SystemTargetGrainId.TryParse(id, out var systemTarget))
            return !self.SiloAddress.Equals(systemTarget.GetSiloAddress());
        return !_seesActivations || activations.Find(id) is null;
    }

    /// <summary>Outside any grain, the context is that of the silo's own client.</summary>
    private Task FindOwnClientAsync(CancellationToken cancellationToken) => Task.Run(
        () => _ownClient = services.GetRequiredService<IGrainContextAccessor>().GrainContext.GrainId, CancellationToken.None);

    private Task BeginStopAsync(CancellationToken cancellationToken)
    {
        _stopBeganAt = Now;

        // A stop that is cancelled from its beginning may come from the disposal of the services.
        if (!cancellationToken.IsCancellationRequested)
            _forwards = new ForwardCount(services.GetService<OrleansInstruments>()?.Meter);
        return Task.CompletedTask;
    }

    private Task BeginWaitAsync(CancellationToken cancellationToken)
    {
        using var forwards = _forwards;
        if (forwards is not null && (CalledAt > _stopBeganAt - Wait || forwards.HasRisen()))
            _end = Now + FindLimit();
        return WaitUntilAsync(_end - (Wait / 2), early: null, cancellationToken);
    }

    private async Task EndWaitAsync(CancellationToken cancellationToken)
    {
        await WaitUntilAsync(_end, early: null, cancellationToken).ConfigureAwait(false);
        if (_end == TimeSpan.Zero || cancellationToken.IsCancellationRequested)
            return;
        using var asking = new CancellationTokenSource();
        var answers = services.GetRequiredService<CallingSilos>().WaitForAnswersAsync(asking.Token);
        await WaitUntilAsync(Now + FindLimitOfAnswers(), answers, cancellationToken).ConfigureAwait(false);
        await asking.CancelAsync().ConfigureAwait(false);
        await answers.ConfigureAwait(false);
    }

    /// <param name="early">Ends the wait when it completes.</param>
    private async Task WaitUntilAsync(TimeSpan end, Task? early, CancellationToken cancellationToken)
    {
        // The steps are counted too, because the clock of a test may stand still.
        var steps = (end - Now) / Resolution;
        while (steps-- > 0 && Now < end && early is not { IsCompleted: true } && !cancellationToken.IsCancellationRequested
            && services.GetRequiredService<IClusterMembershipService>().CurrentSnapshot.Members.Values.Any(Stays))
        {
            await Task.Delay(Resolution, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private bool Stays(ClusterMember silo) => silo.Status == SiloStatus.Active && !silo.SiloAddress.Equals(self.SiloAddress);

    /// <summary>Leaves most of the host's remaining time to the rest of the stop.</summary>
    private TimeSpan FindLimit()
    {
        var timeout = host.Value.ShutdownTimeout;
        if (timeout == Timeout.InfiniteTimeSpan)
            return Wait;
        var share = (timeout - (Now - _stopBeganAt)) / 4;
        return share < Wait ? share : Wait;
    }

    /// <summary>Leaves a third of the host's remaining time to the rest of the stop. No caller waits longer than for a response.</summary>
    private TimeSpan FindLimitOfAnswers()
    {
        var timeout = host.Value.ShutdownTimeout;
        var response = messaging.Value.ResponseTimeout;
        if (timeout == Timeout.InfiniteTimeSpan)
            return response;
        var began = TimeSpan.FromTicks(Math.Min(Volatile.Read(ref _hostStoppedAt), _stopBeganAt.Ticks));
        var share = (timeout - (Now - began)) / 3 * 2;
        return share < response ? share : response;
    }

    /// <summary>Reads Orleans' metric of forwarded calls. They pass no call filter on this silo.</summary>
    internal sealed class ForwardCount : IDisposable
    {
        private const string Metric = "orleans-messaging-processing-dispatcher-forwarded";

        private readonly MeterListener _listener = new();
        private readonly long _first;
        private long _last;

        /// <param name="meter">The meter of this silo.</param>
        public ForwardCount(Meter? meter)
        {
            _listener.InstrumentPublished = (instrument, listener) =>
            {
                if (instrument.Meter == meter && instrument.Name == Metric)
                    listener.EnableMeasurementEvents(instrument);
            };
            _listener.SetMeasurementEventCallback<long>((_, count, _, _) => _last = count);
            _listener.Start();
            _listener.RecordObservableInstruments();
            _first = _last;
        }

        public bool HasRisen()
        {
            _listener.RecordObservableInstruments();
            return _last > _first;
        }

        public void Dispose() => _listener.Dispose();
    }
}
