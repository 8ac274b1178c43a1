using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>
/// Runs one phase of a move (<see cref="MoveRules"/>) on the leader of <c>default</c>, and writes the next phase to the catalog.
/// It keeps no state, so each new leader starts the phase again. A former leader that still runs can change nothing.
/// </summary>
/// <param name="name">The name of the data in the catalog.</param>
/// <param name="move">The move, in the phase to run.</param>
/// <param name="cluster">The replica of the group <c>default</c>.</param>
/// <param name="routes">Reads the catalog, and has the clients of the groups.</param>
/// <param name="time">The clock.</param>
/// <param name="logger">The log.</param>
internal sealed partial class MoveCoordinator(
    string name, DataMove move, RaftGroup cluster, DataRoutes routes, TimeProvider time, ILogger logger)
{
    private const int MaxParallelDeletions = 4;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(200);

    /// <summary>How long a step may wait before the reason is reported.</summary>
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(10);

    private readonly MoveLayout _layout = new(name, move);
    private readonly Wakeup _reported = new(time);
    private volatile string _problem = "";
    private long _deleted;

    /// <summary>Runs until the phase has ended.</summary>
    /// <exception cref="ReplicationException">The group <c>default</c> has not answered.</exception>
    /// <exception cref="RaftException">Its replica on this silo is out of service.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using var following = MoveTable.Of(cluster).Updated.Add(_reported.Signal);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        _deleted = MoveTable.Find(cluster, _layout, MoveTable.Coordinator).Report?.Records ?? 0;
        var reporting = ReportAsync(ended.Token);
        try
        {
            var next = await (move.Phase switch
            {
                MovePhase.Preparing => PrepareAsync(cancellationToken),
                MovePhase.Copying => AwaitCopyAsync(cancellationToken),
                MovePhase.Holding => HoldAsync(cancellationToken),
                MovePhase.Cleaning => CleanAsync(_layout.Sources, MovePhase.Done, cancellationToken),
                _ => CleanAsync(_layout.Targets, MovePhase.Cancelled, cancellationToken),
            }).ConfigureAwait(false);
            await AdvanceAsync(next, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            await ended.CancelAsync().ConfigureAwait(false);
            await reporting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task<DataMove> PrepareAsync(CancellationToken cancellationToken)
    {
        if (move.ToCount > 0)
            await FoundTargetAsync(cancellationToken).ConfigureAwait(false);
        await SetGatesAsync(cancellationToken).ConfigureAwait(false);
        var isInUse = false;
        await ForEachAsync(
            _layout.Targets,
            async group => isInUse = await _layout.IsInAsync(group, cancellationToken).ConfigureAwait(false) || isInUse,
            cancellationToken,
            parallel: 1).ConfigureAwait(false);
        return isInUse
            ? new(move) { Phase = MovePhase.Cancelled, Reason = $"'{move.To}' has other records of this kind." }
            : new(move) { Phase = MovePhase.Copying };
    }

    private async Task FoundTargetAsync(CancellationToken cancellationToken)
    {
        var set = new Configuration.RaftShardSetOptions { Count = move.ToCount };
        set.Replicas = routes.View.Catalog.Find(DataNames.Of(DataNames.Group, move.To))?.Replicas ?? set.Replicas;
        while (ShardMaps.Find(cluster, move.To) is null)
            await ShardMaps.TryCreateAsync(cluster, move.To, set, cancellationToken).ConfigureAwait(false);
        for (var began = time.GetTimestamp(); ShardMaps.Find(cluster, move.To)!.Value.Map.Shards.Any(shard => shard.Genesis is null);)
        {
            await Task.Delay(RetryPause, time, cancellationToken).ConfigureAwait(false);
            if (time.GetElapsedTime(began) > QuietTime)
                _problem = $"The shards of '{move.To}' are founded when every silo has answered. 'shards' shows the silos.";
        }

        _problem = "";
    }

    private async Task<DataMove> AwaitCopyAsync(CancellationToken cancellationToken)
    {
        // This ends a failed hold, so it must not wait for the targets.
        await SetGatesAsync(_layout.Sources, MoveRules.SourceGate(name, move), cancellationToken).ConfigureAwait(false);
        do
        {
            await AwaitReportsAsync(MoveRules.MayHold, cancellationToken).ConfigureAwait(false);

            // Changes nothing. No caller must wait for a group that does not answer.
            await SetGatesAsync(cancellationToken).ConfigureAwait(false);
        }
        while (!MoveRules.MayHold(move, MoveTable.FindAll(cluster, _layout)));
        return new(move) { Phase = MovePhase.Holding };
    }

    private async Task<DataMove> HoldAsync(CancellationToken cancellationToken)
    {
        var (began, limit) = (time.GetTimestamp(), MoveRules.HoldLimit(move, MoveTable.FindAll(cluster, _layout)));
        using var deadline = new CancellationTokenSource(limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            await SetGatesAsync(_layout.Sources, MoveRules.SourceGate(name, move), either.Token).ConfigureAwait(false);
            var reports = await AwaitReportsAsync(MoveRules.MaySwitch, either.Token).ConfigureAwait(false);
            var floor = reports.Max(report => MoveRules.CounterAbove(report!.Counter, report.TimeTicks));
            var timeTicks = reports.Max(report => report!.TimeTicks);
            var wait = MoveRules.WaitBeforeRaise(floor, timeTicks, time.GetUtcNow());
            await Task.Delay(wait, time, either.Token).ConfigureAwait(false);
            var raise = LoadTable.Raise(floor, new(timeTicks, TimeSpan.Zero));
            await ForEachAsync(_layout.Targets, group => group.ProposeAsync(raise, either.Token).AsTask(), either.Token)
                .ConfigureAwait(false);
            return new(move) { Phase = MovePhase.Cleaning, Floor = floor, HoldTicks = time.GetElapsedTime(began).Ticks };
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            LogHoldFailed(name, limit);
            return new(move) { Phase = MovePhase.Copying, FailedHolds = move.FailedHolds + 1 };
        }
    }

    /// <summary>Opens the place that keeps the data, and deletes the copy in the other one.</summary>
    private async Task<DataMove> CleanAsync(IReadOnlyList<string> groups, MovePhase next, CancellationToken cancellationToken)
    {
        await SetGatesAsync(cancellationToken).ConfigureAwait(false);
        await ForEachAsync(groups, group => DeleteAsync(group, cancellationToken), cancellationToken, MaxParallelDeletions)
            .ConfigureAwait(false);
        await ReportOnceAsync(cancellationToken).ConfigureAwait(false);
        return new(move) { Phase = next };
    }

    private async Task DeleteAsync(IGroupClient group, CancellationToken cancellationToken)
    {
        var ticket = new Ticket { Provider = name, Step = move.Step };
        var taken = await group.ProposeAsync(MoveGates.Take(ticket), cancellationToken).ConfigureAwait(false);
        RequireCurrent(group, taken);
        var load = new BulkLoad(group, cluster.Settings.MaxCommandBytes, time)
        {
            Flags = LoadFlags.PastFences,
            Guard = MoveGates.GuardOf(ticket, taken),
        };
        foreach (var table in _layout.Tables)
        {
            await foreach (var page in group.ScanAsync(table.ScanKeys(after: null, maxRecords: 0), cancellationToken).ConfigureAwait(false))
            {
                foreach (var record in page.Records)
                    await load.AddAsync(table.Name, LoadedRecord.Delete(record.Key), cancellationToken).ConfigureAwait(false);
                await load.FlushAsync(cancellationToken).ConfigureAwait(false);
                Interlocked.Add(ref _deleted, page.Records.Count);
            }
        }
    }

    private Task SetGatesAsync(CancellationToken cancellationToken) => Task.WhenAll(
        SetGatesAsync(_layout.Targets, MoveRules.TargetGate(name, move), cancellationToken),
        SetGatesAsync(_layout.Sources, MoveRules.SourceGate(name, move), cancellationToken));

    private Task SetGatesAsync(IReadOnlyList<string> groups, Gate? gate, CancellationToken cancellationToken) => ForEachAsync(
        gate is null ? [] : groups,
        async group => RequireCurrent(group, await group.ProposeAsync(MoveGates.Set(gate!), cancellationToken).ConfigureAwait(false)),
        cancellationToken);

    private static void RequireCurrent(IGroupClient group, CommandResult result)
    {
        if (result.Status != CommandStatus.Ok)
            throw new ReplicationUnavailableException(
                $"Group '{group.Name}' knows a later step. If this stays, cancel the move, and start it again.");
    }

    /// <summary>Repeats a step for each group until it has succeeded there.</summary>
    private Task ForEachAsync(
        IReadOnlyList<string> groups, Func<IGroupClient, Task> step, CancellationToken cancellationToken, int parallel = ShardSets.MaxCount) =>
        Task.WhenAll(groups.Index().GroupBy(group => group.Index % parallel, group => group.Item).Select(async share =>
        {
            foreach (var group in share)
                await RepeatAsync(group, step, cancellationToken).ConfigureAwait(false);
        }));

    private async Task RepeatAsync(string group, Func<IGroupClient, Task> step, CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        for (var hasFailed = false; ; hasFailed = true)
        {
            try
            {
                await step(routes.ClientOf(group)).ConfigureAwait(false);
                if (hasFailed)
                    _problem = "";
                return;
            }
            catch (Exception error) when (error is ReplicationException or LoadRejectedException or ArgumentException)
            {
                // A new shard refuses calls for a moment. That is no problem for the operator.
                if (time.GetElapsedTime(began) > QuietTime)
                    _problem = error.Message;
                await Task.Delay(RetryPause, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task<List<MoveReport?>> AwaitReportsAsync(
        Func<DataMove, IEnumerable<MoveReport?>, bool> suffice, CancellationToken cancellationToken)
    {
        while (true)
        {
            if (MoveTable.FindAll(cluster, _layout) is var reports && suffice(move, reports))
                return reports;
            await _reported.WaitAsync(MoveWorker.ReportInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Writes the next phase, unless this one has ended in another way.</summary>
    private async Task AdvanceAsync(DataMove next, CancellationToken cancellationToken)
    {
        for (var catalog = routes.View.Catalog;
            catalog.Find(name) is { } entry && entry.Move?.Step == move.Step;
            catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false))
        {
            var change = CatalogTable.Change(catalog, new() { Put = { MoveRules.Advance(entry, next, catalog) } });

            // The change itself cancels this phase, which must not hide the answer.
            if ((await cluster.ProposeAsync(change, CancellationToken.None).ConfigureAwait(false)).Status != CommandStatus.Ok)
                continue;
            LogPhase(name, move.From, move.To, next.Phase);
            return;
        }
    }

    private async Task ReportAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            await Task.Delay(MoveWorker.ReportInterval, time, cancellationToken).ConfigureAwait(false);
            await ReportOnceAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task ReportOnceAsync(CancellationToken cancellationToken)
    {
        var report = new MoveReport { Records = Interlocked.Read(ref _deleted), Problem = _problem };
        var last = MoveTable.Find(cluster, _layout, MoveTable.Coordinator).Report ?? new();
        if ((last.Records, last.Problem) != (report.Records, report.Problem))
            await cluster.ProposeAsync(MoveTable.Report(_layout, MoveTable.Coordinator, report), cancellationToken).ConfigureAwait(false);
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "The move of '{Name}' from '{From}' to '{To}' has reached the phase {Phase}.")]
    private partial void LogPhase(string name, string from, string to, MovePhase phase);

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The last changes of '{Name}' were not copied within {Limit}. Calls continue in the former place, and the move tries again.")]
    private partial void LogHoldFailed(string name, TimeSpan limit);
}
