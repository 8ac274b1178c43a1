using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Text;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// Decides when a silo compares its state contracts with those of the cluster, and when it notes them. Each state is judged once,
/// before this build uses it. The <see cref="BreakPolicy"/> only decides what a break does.
/// </summary>
/// <remarks>
/// No code of the application may run early because of a contract. So a state with <see cref="JsonExtensions"/> is deferred: it
/// is judged after the startup tasks, or at an earlier use. All other states are judged before the silo changes anything.
/// </remarks>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no handle, and grains may use it during the disposal.")]
internal sealed partial class ContractCheck(
    IDeclaredContracts declared,
    ContractRecorder noting,
    FormerSilos formerSilos,
    BreakPolicy policy,
    IOptions<RaftReplicationOptions> options,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : IBuildGate
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(20), TimeSpan.FromSeconds(5));

    /// <summary>How long a stop waits for a last attempt to note. A short run leaves records too.</summary>
    private static readonly TimeSpan StopWait = TimeSpan.FromSeconds(3);

    /// <summary>How often the silo looks whether a deferred state was admitted, or whether an empty state has a record.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog).WithPrintableText();

    /// <summary>The states that this build may use. Only these are noted in the background.</summary>
    private readonly ConcurrentDictionary<StateAddress, DeclaredContract> _admitted = [];

    /// <summary>What the replica of this silo shows for a state. With a break, the build may still pass if there is no record.</summary>
    private readonly ConcurrentDictionary<StateAddress, bool> _hasBreak = [];

    /// <summary>Held during each call of <see cref="ContractRecorder"/> that asks the leader.</summary>
    private readonly SemaphoreSlim _turn = new(1);
    private readonly TaskCompletionSource _wholeBuild = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _arePlainAdmitted;

    /// <inheritdoc/>
    /// <remarks>A leader has all noted contracts, so it needs no request. It cannot ask whether a state has records.</remarks>
    public string? Refusal => _arePlainAdmitted || !Refuses || MayDecode(declared.Describe(DescribedStates.Plain, CancellationToken.None))
        ? null
        : "The leader is starting with a build that may misread stored states. Retry in a moment.";

    public bool HasDeferredStates => _arePlainAdmitted && !AreAllAdmitted;

    /// <summary>Describes the breaks of the current contracts that nobody has accepted, from the replica of this silo.</summary>
    public IEnumerable<string> OpenBreaks =>
        from state in noting.Local.States
        where state.Value.Break is not null
        select ContractRules.Describe(state.Key, state.Value.Break!);

    private bool AreAllAdmitted => _wholeBuild.Task.IsCompleted;

    private bool Refuses => policy.Refuses;

    private List<DeclaredContract> Admitted => [.. _admitted.Values.OrderBy(own => own.Hash)];

    /// <summary>Adds the background work, and the step for deferred states. <c>CatalogWatch</c> calls the two earlier steps.</summary>
    public void Participate(ISiloLifecycle lifecycle, LifecycleLoops loops)
    {
        // Many classes take a moment, which the replicas need anyway to open.
        loops.Subscribe(lifecycle, "description of state contracts", ReplicationStages.BesideHost, DescribeAsync);
        lifecycle.Subscribe(nameof(ContractCheck), ReplicationStages.Accepted, _ => Task.CompletedTask, NoteAtStopAsync);
        loops.Subscribe(lifecycle, "noting of state contracts", ReplicationStages.ContractRecorder, RunAsync);
        lifecycle.Subscribe("deferred state contracts", ReplicationStages.AfterStartupTasks, AdmitDeferredAsync);

        Task DescribeAsync(CancellationToken stopping) => Task.FromResult(declared.Describe(DescribedStates.Plain, stopping));
    }

    /// <summary>
    /// The step before the silo creates or changes anything. A build that has not served waits for a leader. Idempotent.
    /// </summary>
    /// <exception cref="ReplicationConfigurationException">The build has a break.</exception>
    public Task RefuseAsync(CancellationToken cancellationToken) =>
        RefuseAsync(declared.Describe(DescribedStates.Plain, cancellationToken), waits: true, cancellationToken);

    /// <summary>The step after the catalog has accepted the silo. A failure to note does not stop the start.</summary>
    /// <exception cref="ReplicationConfigurationException">Another build was noted meanwhile, and this one has a break.</exception>
    public async Task AdmitAsync(CancellationToken cancellationToken)
    {
        var plain = declared.Describe(DescribedStates.Plain, cancellationToken);
        await AdmitAsync(plain, cancellationToken).ConfigureAwait(false);

        // A standby outside Orleans runs no startup task and no grain, so it neither can nor must describe a deferred state.
        if (plain.Count == declared.Count || options.Value.StaysOutOfOrleans)
            _wholeBuild.TrySetResult();
        _arePlainAdmitted = true;
        foreach (var problem in ContractRules.FindUnchecked(plain))
            LogUnchecked(Refuses ? LogLevel.Warning : LogLevel.Information, problem);
        foreach (var problem in ContractRules.FindObstacles(plain))
            LogUnchecked(LogLevel.Warning, problem);
    }

    public bool MayDecode(GrainType grainType) => AreAllAdmitted || !Refuses || MayDecode(StatesOf(grainType, CancellationToken.None));

    public Task BeforeUseAsync(GrainType grainType, CancellationToken cancellationToken) =>
        AreAllAdmitted ? Task.CompletedTask : AdmitEarlyAsync(grainType, cancellationToken);

    private IReadOnlyList<DeclaredContract> StatesOf(GrainType grainType, CancellationToken cancellationToken) =>
        declared.DescribeGrain(Encoding.UTF8.GetString(DataNames.WithoutArguments(grainType.AsSpan())), cancellationToken);

    private List<DeclaredContract> Unadmitted(IEnumerable<DeclaredContract> states) =>
        [.. states.Where(own => !_admitted.ContainsKey(own.Address))];

    private bool MayDecode(IReadOnlyList<DeclaredContract> states)
    {
        var open = Unadmitted(states);
        if (open.Exists(own => !_hasBreak.ContainsKey(own.Address)) && noting.Local is { Version: > 0 } noted)
            open.ForEach(own => _hasBreak.TryAdd(own.Address, noting.HasBreak(own, noted)));
        return !open.Exists(own => _hasBreak.GetValueOrDefault(own.Address));
    }

    /// <summary>A refusal fails only this use. <see cref="AdmitDeferredAsync"/> finds the same break, and ends the start.</summary>
    private async Task AdmitEarlyAsync(GrainType grainType, CancellationToken cancellationToken)
    {
        var states = StatesOf(grainType, cancellationToken);
        await RefuseAsync(states, waits: false, cancellationToken).ConfigureAwait(false);
        await AdmitAsync(states, cancellationToken).ConfigureAwait(false);
    }

    private async Task AdmitDeferredAsync(CancellationToken cancellationToken)
    {
        if (AreAllAdmitted)
            return;
        var states = declared.Describe(DescribedStates.All, cancellationToken);
        await RefuseAsync(states, waits: true, cancellationToken).ConfigureAwait(false);
        await AdmitAsync(states, cancellationToken).ConfigureAwait(false);
        _wholeBuild.TrySetResult();
        var logged = ContractRules.FindObstacles(declared.Describe(DescribedStates.Plain, cancellationToken));
        foreach (var problem in ContractRules.FindObstacles(states).Except(logged))
            LogUnchecked(LogLevel.Warning, problem);
    }

    /// <summary>Admits states whose contracts have served. That needs no leader, so a restart and a rollback never wait.</summary>
    /// <returns>The states that are still to be judged.</returns>
    private List<DeclaredContract> AdmitIfServed(IReadOnlyList<DeclaredContract> states)
    {
        var open = Unadmitted(states);
        if (open.Count > 0 && !noting.HasServed(open))
            return open;
        open.ForEach(own => _admitted[own.Address] = own);
        return [];
    }

    private async Task RefuseAsync(IReadOnlyList<DeclaredContract> states, bool waits, CancellationToken cancellationToken)
    {
        if (!policy.MayRefuse || AdmitIfServed(states) is [])
            return;
        var hasLogged = false;
        for (var pause = Pauses.First; ; pause = Pauses.After(pause))
        {
            try
            {
                if (await policy.RefusesAsync(cancellationToken).ConfigureAwait(false))
                    await InTurnAsync(() => noting.RefuseAsync(Unadmitted(states), cancellationToken), cancellationToken).ConfigureAwait(false);
                return;
            }
            catch (ReplicationUnavailableException error) when (waits)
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

    /// <summary>Notes new contracts before their first record exists. Without a leader, the background does that later.</summary>
    private async Task AdmitAsync(IReadOnlyList<DeclaredContract> states, CancellationToken cancellationToken)
    {
        if (AdmitIfServed(states) is not [_, ..] open)
            return;
        if (noting.HasLeader)
            await InTurnAsync(() => noting.TryNoteAsync(open, Refuses, cancellationToken), cancellationToken).ConfigureAwait(false);

        // The other silos and the clients must know of a new member before a record has it.
        if (noting.ReplacedAt is { } replaced && CatalogKeptRules.MaxDelay - time.GetElapsedTime(replaced) is { Ticks: > 0 } rest)
            await Task.Delay(rest, time, cancellationToken).ConfigureAwait(false);
        open.ForEach(own => _admitted[own.Address] = own);
        AddToFolder();
    }

    private void AddToFolder()
    {
        var admitted = Admitted;
        noting.AddToFolder(admitted, isWholeBuild: admitted.Count == declared.Count);
    }

    private async Task InTurnAsync(Func<Task> step, CancellationToken cancellationToken)
    {
        await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            await step().ConfigureAwait(false);
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task RunAsync(CancellationToken stopping)
    {
        for (var pause = Pauses.First; ; pause = Pauses.After(pause))
        {
            var isWholeBuild = AreAllAdmitted;
            var isNoted = false;
            var isWatching = false;
            AddToFolder();
            await InTurnAsync(NoteAsync, stopping).ConfigureAwait(false);
            if (isNoted && isWholeBuild && !isWatching)
                return;

            // The next build is compared with the one that was noted last. So deferred states are noted as soon as they are admitted.
            var delay = Task.Delay(isNoted ? Interval : pause, time, stopping);
            var first = isWholeBuild ? delay : await Task.WhenAny(delay, _wholeBuild.Task).ConfigureAwait(false);
            await first.ConfigureAwait(false);

            async Task NoteAsync()
            {
                isNoted = await noting.TryNoteAsync(Admitted, mayRefuse: false, stopping).ConfigureAwait(false);
                if (isNoted && noting.Waived.Count > 0)
                    await ReviewWaivedAsync(stopping).ConfigureAwait(false);
                isWatching = noting.Waived.Count > 0;
            }
        }
    }

    /// <summary>A state was empty when this build arrived. A silo of the former build can still write it.</summary>
    private async Task ReviewWaivedAsync(CancellationToken stopping)
    {
        noting.Forget(noting.Waived.Where(state => !formerSilos.HaveRun(state.GrainType)));
        var settled = noting.Waived.Where(state => !formerSilos.StillRun(state.GrainType)).ToList();
        await noting.ReviewWaivedAsync(settled, stopping).ConfigureAwait(false);
    }

    /// <summary>Runs after <see cref="RunAsync"/> has ended.</summary>
    private async Task NoteAtStopAsync(CancellationToken stopping)
    {
        using var deadline = new CancellationTokenSource(StopWait, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, stopping);
        var limit = either.Token;
        await Task.Run(() => InTurnAsync(NoteAsync, limit), limit).WaitAsync(limit).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        async Task NoteAsync()
        {
            AddToFolder();

            // The majority may have stopped already, so only news are worth a wait.
            if (noting.HasNews(Admitted))
                await noting.TryNoteAsync(Admitted, mayRefuse: false, limit).ConfigureAwait(false);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "This build has not served yet, so it waits for a leader to compare its state contracts. {Reason}")]
    private partial void LogWaiting(string reason);

    [LoggerMessage(Message = "{Problem}")]
    private partial void LogUnchecked(LogLevel level, string problem);
}
