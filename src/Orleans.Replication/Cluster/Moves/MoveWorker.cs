using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>
/// Copies the records of one source group to the targets, from the replica of this silo, in rounds. A round sends the current
/// record, or the deletion, for each key that has changed, and for a slice of the <see cref="Differences"/>. The first round
/// that begins during a hold, and leaves no difference, seals the copy.
/// </summary>
/// <remarks>
/// Each load needs a <see cref="Ticket"/>. The worker takes all tickets before it reads anything, and again after each failure.
/// So no load of an earlier worker or round can arrive late.
/// </remarks>
/// <param name="layout">The move.</param>
/// <param name="source">The position of the source group.</param>
/// <param name="replica">The replica of that group.</param>
/// <param name="cluster">The replica of the group <c>default</c>.</param>
/// <param name="routes">Has the catalog, and the clients of the targets.</param>
/// <param name="time">The clock.</param>
internal sealed class MoveWorker(MoveLayout layout, int source, RaftGroup replica, RaftGroup cluster, DataRoutes routes, TimeProvider time)
{
    public static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(1);

    /// <summary>The size of the records that wait in all loads together.</summary>
    private const int MaxUnsentBytes = 16 << 20;

    private static readonly TimeSpan RoundPause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);

    private readonly IGroupClient[] _targets = [.. layout.Targets.Select(routes.ClientOf)];
    private readonly FenceTable _fences = FenceTable.Of(replica)!;
    private readonly SortedSet<byte[]> _unsent = new(ByteKeyComparer.Instance);
    private readonly Wakeup _hasNews = new(time);
    private volatile MoveReport _report = new() { Silo = replica.LocalId };
    private LoadGuard[]? _guards;
    private Differences? _differences;
    private bool _hasBegun;
    private Pace _pace = Pace.Start;

    /// <summary>All targets accept versions up to this one.</summary>
    private long _raisedTo;

    /// <summary>Runs until the token is cancelled, the gates of the targets change, or another worker takes over.</summary>
    /// <exception cref="RaftException">A replica of this silo is out of service.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var claim = await cluster.ProposeAsync(MoveTable.Report(layout, replica.Name, _report), cancellationToken).ConfigureAwait(false);
        if (claim.Status != CommandStatus.Ok)
            return;
        _report = new(_report) { Epoch = claim.Version };
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        Task[] loops = [CopyAsync(ended.Token), ReportAsync(ended.Token)];
        var first = await Task.WhenAny(loops).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(loops).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await first.ConfigureAwait(false);
    }

    private async Task ReportAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            await _hasNews.WaitAsync(ReportInterval, cancellationToken).ConfigureAwait(false);
            try
            {
                var result = await cluster.ProposeAsync(MoveTable.Report(layout, replica.Name, _report), cancellationToken)
                    .ConfigureAwait(false);
                if (result.Status != CommandStatus.Ok)
                    return;
            }
            catch (RaftException)
            {
                // The copy goes on while 'default' has no leader.
            }
        }
    }

    private async Task CopyAsync(CancellationToken cancellationToken)
    {
        var wakeup = new Wakeup(time);
        var store = (replica.Started ?? throw new GroupUnavailableException($"The replica of '{replica.Name}' is closed.")).State;
        using var following = _fences.Updated.Add(wakeup.Signal);
        using var changes = new ChangedKeys(store.Watches, [.. layout.Prefixes]);

        // A replica that was opened again has another store.
        while (replica.Started?.State == store && replica.IsServing)
        {
            try
            {
                if (_guards is null && !await TakeTicketsAsync(cancellationToken).ConfigureAwait(false))
                    return;
                await RunRoundAsync(changes, cancellationToken).ConfigureAwait(false);
                if (_differences is null)
                    await wakeup.WaitAsync(RoundPause, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (error is ReplicationException or RaftException or LoadRejectedException or ArgumentException)
            {
                (_guards, _report) = (null, new(_report) { Problem = error.Message });
                await Task.Delay(RetryPause, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <returns>False if this worker must end.</returns>
    private async Task<bool> TakeTicketsAsync(CancellationToken cancellationToken)
    {
        var ticket = new Ticket { Provider = layout.Name, Source = replica.Name, Step = layout.Id, Epoch = _report.Epoch };
        var taken = await Task.WhenAll(_targets.Select(target => target.ProposeAsync(MoveGates.Take(ticket), cancellationToken).AsTask()))
            .ConfigureAwait(false);
        if (taken.Any(result => result.Status != CommandStatus.Ok))
            return false;
        _guards = [.. taken.Select(result => MoveGates.GuardOf(ticket, result))];
        if (!_hasBegun)
            _differences = new(layout, source, [.. _targets.Select((target, i) => MoveGates.IsFirst(taken[i]) ? null : target)]);
        _hasBegun = true;
        return true;
    }

    private async Task RunRoundAsync(ChangedKeys changes, CancellationToken cancellationToken)
    {
        var (began, isRetry, wasCompared) = (time.GetTimestamp(), _unsent.Count > 0, _differences is null);
        var hold = _fences.Gates.Closed.FirstOrDefault(gate => gate.Provider == layout.Name && gate.State == GateState.Held);

        // A replacement settles also behind a gate. Until then, some of its records are not in the moved tables.
        var isSettling = _fences.Replacements.Current?.Copy is { } copy && DataRange.Of(layout.Name)!.Contains(copy.Table, copy.Head.Span);

        // After this, the entry of the hold is applied, so the keys of all accepted writes are collected.
        await replica.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        if (!isRetry)
            TakeChanges(changes);
        using var pin = replica.Pin();
        var report = new MoveReport(_report) { Problem = "", Counter = pin.Position.Commands, TimeTicks = pin.Position.Time.UtcTicks };
        if (!isRetry && _differences is { } differences)
        {
            if (await differences.CompareAsync(pin, _unsent, cancellationToken).ConfigureAwait(false))
                _differences = null;
            (report.Records, report.Bytes) = (differences.Records, differences.Bytes);
            _report = new(_report) { Records = report.Records, Bytes = report.Bytes };
        }

        var (records, bytes) = (_unsent.Count, await SendAsync(pin, cancellationToken).ConfigureAwait(false));
        var isComplete = !isRetry && !isSettling && _differences is null;
        _pace = isComplete && wasCompared ? MoveRules.After(_pace, records, bytes) : Pace.Start;
        if (hold is null)
            report.RoundTicks = time.GetElapsedTime(began).Ticks;
        else if (isComplete)
            report.Sealed = hold.Step;
        report.CaughtUp = _pace.IsCaughtUp ? routes.View.Catalog.Find(layout.Name)?.Move?.Step ?? 0 : 0;
        var isNews = (report.CaughtUp, report.Sealed) != (_report.CaughtUp, _report.Sealed);
        _report = report;
        if (isNews)
            _hasNews.Signal();
    }

    private void TakeChanges(ChangedKeys changes)
    {
        if (changes.Take() is { } keys)
            _unsent.UnionWith(keys.Where(key => layout.Tables.Any(table => table.Contains(key))));
        else
            _differences = new(layout, source, _targets);
    }

    /// <summary>Makes the targets equal to the pinned state for all unsent keys.</summary>
    /// <returns>The size of the records.</returns>
    private async Task<long> SendAsync(PinnedState pin, CancellationToken cancellationToken)
    {
        if (_unsent.Count == 0)
            return 0;
        BulkLoad[] loads =
        [
            .. _targets.Select((target, i) => new BulkLoad(target, replica.Settings.MaxCommandBytes, time)
            {
                Flags = LoadFlags.PastFences,
                Guard = _guards![i],
                Patience = TimeSpan.Zero,
            }),
        ];
        if (pin.Position.Commands > _raisedTo)
        {
            var counter = MoveRules.CounterAbove(pin.Position.Commands, pin.Position.Time.UtcTicks);
            var wait = MoveRules.WaitBeforeRaise(counter, pin.Position.Time.UtcTicks, time.GetUtcNow());
            await Task.Delay(wait, time, cancellationToken).ConfigureAwait(false);
            await Task.WhenAll(loads.Select(load => load.RaiseAsync(counter, pin.Position.Time, cancellationToken).AsTask()))
                .ConfigureAwait(false);
            _raisedTo = counter;
        }

        var (bytes, flushedAt) = (0L, 0L);
        foreach (var table in layout.Tables)
        {
            var reader = pin.Table(table.Name);
            foreach (var key in _unsent.Where(table.Contains).Select(key => key.AsMemory(table.Prefix.Length)))
            {
                var record = reader.TryGet(key.Span, out var stored) ? new(key, stored.Value, stored.Version) : LoadedRecord.Delete(key);
                await loads[table.ShardOf(key.Span, loads.Length)].AddAsync(table.Name, record, cancellationToken).ConfigureAwait(false);
                if ((bytes += record.Bytes) - flushedAt < MaxUnsentBytes)
                    continue;
                await FlushAsync().ConfigureAwait(false);
                flushedAt = bytes;
            }
        }

        await FlushAsync().ConfigureAwait(false);
        _unsent.Clear();
        return bytes;

        Task FlushAsync() => Task.WhenAll(loads.Select(load => load.FlushAsync(cancellationToken).AsTask()));
    }
}
