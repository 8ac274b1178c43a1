using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// Decides when a silo compares its state contracts with those of the cluster, and when it notes them. Without
/// <see cref="RaftReplicationOptions.RefuseBreakingChanges"/>, all of that runs in the background.
/// </summary>
/// <remarks>
/// Without that option, no code of the application may run early because of a contract. So a state with
/// <see cref="JsonExtensions"/> is deferred: it is noted after the silo has started and has used it, or at the stop.
/// </remarks>
internal sealed partial class ContractCheck(
    IDeclaredContracts declared,
    ContractNoting noting,
    FormerSilos formerSilos,
    IOptions<RaftReplicationOptions> options,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : IBuildGate
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(20), TimeSpan.FromSeconds(5));

    /// <summary>How long a stop waits for a last attempt to note. A short run leaves records too.</summary>
    private static readonly TimeSpan StopWait = TimeSpan.FromSeconds(3);

    /// <summary>How often the silo looks whether it has used a deferred state, or whether an empty state has a record.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog).WithPrintableText();
    private volatile Phase _phase = options.Value.RefuseBreakingChanges ? Phase.Unjudged : Phase.Admitted;

    /// <summary>The steps of a start. The phase only rises.</summary>
    private enum Phase
    {
        Unjudged,

        /// <summary>The replica of this silo shows a break. The build may still pass, if that state has no record.</summary>
        Suspect,

        /// <summary>The replica of this silo shows no break, so the silo may run operations as a leader.</summary>
        MayLead,

        /// <summary>The build is not refused for its contracts.</summary>
        Admitted,

        /// <summary>The catalog has accepted the silo too, so its grains may store states.</summary>
        Serving,

        /// <summary>All startup tasks have run.</summary>
        Started,
    }

    /// <inheritdoc/>
    /// <remarks>A leader has all noted contracts, so it needs no request. It cannot ask whether a state has records.</remarks>
    public string? Refusal => MayLead()
        ? null
        : "The leader is starting with a build that may misread stored states. Retry in a moment.";

    /// <summary>Describes the breaks of the current contracts that nobody has accepted, from the replica of this silo.</summary>
    public IEnumerable<string> OpenBreaks =>
        from state in noting.Local.States
        where state.Value.Break is not null
        select ContractRules.Describe(state.Key, state.Value.Break!);

    private DescribedStates Due => options.Value.RefuseBreakingChanges ? DescribedStates.All
        : _phase == Phase.Started ? DescribedStates.Used
        : DescribedStates.Plain;

    /// <summary>Adds the background work. <c>CatalogWatch</c> calls the two steps of the start.</summary>
    public void Participate(ISiloLifecycle lifecycle, LifecycleLoops loops)
    {
        // Many classes take a moment, which the replicas need anyway to open.
        if (options.Value.RefuseBreakingChanges)
            loops.Subscribe(lifecycle, "description of state contracts", ReplicationStages.BesideHost, DescribeAsync);
        lifecycle.Subscribe(nameof(ContractCheck), ReplicationStages.Accepted, _ => EnterAsync(Phase.Serving), NoteAtStopAsync);
        loops.Subscribe(lifecycle, "noting of state contracts", ReplicationStages.ContractNoting, RunAsync);
        lifecycle.Subscribe("use of state contracts", ServiceLifecycleStage.Last, _ => EnterAsync(Phase.Started));

        Task DescribeAsync(CancellationToken stopping) => Task.FromResult(declared.Describe(Due, stopping));

        Task EnterAsync(Phase phase) => Task.FromResult(_phase = phase);
    }

    /// <summary>
    /// The step before the silo creates or changes anything. A build that has not served waits for a leader. Idempotent.
    /// </summary>
    /// <exception cref="ReplicationConfigurationException">The build has a break.</exception>
    public async Task RefuseAsync(CancellationToken cancellationToken)
    {
        if (_phase >= Phase.Admitted)
            return;
        var own = declared.Describe(Due, cancellationToken);
        if (noting.HasServed(own))
            _phase = Phase.Admitted;
        var hasLogged = false;
        for (var pause = Pauses.First; _phase < Phase.Admitted; pause = Pauses.After(pause))
        {
            try
            {
                await noting.RefuseAsync(own, cancellationToken).ConfigureAwait(false);
                return;
            }
            catch (ReplicationUnavailableException error)
            {
                if (!hasLogged && pause >= TimeSpan.FromSeconds(1))
                {
                    hasLogged = true;
                    LogWaiting(error.Message);
                }
            }

            await Task.Delay(TimeSpan.FromTicks(Math.Min(pause.Ticks, TimeSpan.TicksPerSecond)), time, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    /// <summary>The last step before the silo serves. A failure to note does not stop the start.</summary>
    /// <exception cref="ReplicationConfigurationException">Another build was noted meanwhile, and this one has a break.</exception>
    public async Task AdmitAsync(CancellationToken cancellationToken)
    {
        if (!options.Value.RefuseBreakingChanges)
            return;
        var own = declared.Describe(Due, cancellationToken);
        if (_phase < Phase.Admitted)
        {
            await noting.TryNoteAsync(own, mayRefuse: true, cancellationToken).ConfigureAwait(false);
            noting.AddToFolder(own);
            _phase = Phase.Admitted;
        }

        foreach (var problem in ContractRules.FindUnchecked(own))
            LogUnchecked(problem);
    }

    private bool MayLead()
    {
        if (_phase == Phase.Unjudged && noting.Local is { Version: > 0 } noted)
        {
            var hasBreak = noting.HasBreak(declared.Describe(Due, CancellationToken.None), noted);
            Interlocked.CompareExchange(ref _phase, hasBreak ? Phase.Suspect : Phase.MayLead, Phase.Unjudged);
        }

        return _phase != Phase.Suspect;
    }

    private async Task RunAsync(CancellationToken stopping)
    {
        for (var pause = Pauses.First; ; pause = Pauses.After(pause))
        {
            var own = declared.Describe(Due, stopping);
            noting.AddToFolder(own);
            var isNoted = await noting.TryNoteAsync(own, mayRefuse: false, stopping).ConfigureAwait(false);
            if (isNoted && noting.Waived.Count > 0)
                await ReviewWaivedAsync(stopping).ConfigureAwait(false);
            if (isNoted && noting.Waived.Count == 0 && declared.IsComplete)
                return;
            await Task.Delay(isNoted ? Interval : pause, time, stopping).ConfigureAwait(false);
        }
    }

    /// <summary>A state was empty when this build arrived. A silo of the former build can still write it.</summary>
    private async Task ReviewWaivedAsync(CancellationToken stopping)
    {
        noting.Forget(noting.Waived.Where(state => !formerSilos.HaveRun(state.GrainType)));
        var settled = noting.Waived.Where(state => !formerSilos.StillRun(state.GrainType)).ToList();
        await noting.ReviewWaivedAsync(settled, stopping).ConfigureAwait(false);
    }

    /// <summary>Runs after <see cref="RunAsync"/> has ended. A silo whose start has failed describes no deferred state.</summary>
    private async Task NoteAtStopAsync(CancellationToken stopping)
    {
        if (_phase < Phase.Serving)
            return;
        using var deadline = new CancellationTokenSource(StopWait, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, stopping);
        var limit = either.Token;
        await Task.Run(NoteAsync, limit).WaitAsync(limit).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        async Task NoteAsync()
        {
            var own = declared.Describe(_phase == Phase.Started ? DescribedStates.All : Due, limit);
            limit.ThrowIfCancellationRequested();
            noting.AddToFolder(own);

            // The majority may have stopped already, so only news are worth a wait.
            if (noting.HasNews(own))
                await noting.TryNoteAsync(own, mayRefuse: false, limit).ConfigureAwait(false);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "This build has not served yet. With RefuseBreakingChanges, it waits for a leader to compare its state contracts. {Reason}")]
    private partial void LogWaiting(string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message = "RefuseBreakingChanges is set. {Problem}")]
    private partial void LogUnchecked(string problem);
}
