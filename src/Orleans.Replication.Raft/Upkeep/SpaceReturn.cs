using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Gives the space of cleared records back. RocksDB merges its files only when new ones are large, and a deletion is small. So
/// this merges all files when a quarter of them is cleared, and then replaces the snapshot, which shares the former files.
/// While the disk has no room for the merges of RocksDB, this also merges after snapshots, in steps that fit the reserve.
/// </summary>
internal sealed partial class SpaceReturn(
    RaftGroupOptions options, DiskSpace disk, StateStore state, SnapshotTaker snapshots, ILogger logger, TimeProvider time)
{
    /// <summary>Less than this is not worth a merge.</summary>
    private const long MinClearedBytes = 4 << 20;

    /// <summary>A merge waits for the end of a series of deletions, but only for this number of checks.</summary>
    private const int MaxWaitingChecks = 12;

    /// <summary>After a merge, the next automatic one waits this many times as long as it took.</summary>
    private const int PauseFactor = 4;

    /// <summary>The pause while RocksDB merges the files of a step by itself.</summary>
    private static readonly TimeSpan ConflictPause = TimeSpan.FromMilliseconds(200);

    private TaskCompletionSource<(long Before, long After)> _next = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isRequested;
    private volatile bool _hasEnded;

    /// <summary>The space that a step may use.</summary>
    private long Room => disk.FreeBytesNow - disk.LastReserveBytes;

    /// <summary>Merges at the next check.</summary>
    /// <returns>The size of the state's files before and after the merge.</returns>
    /// <exception cref="IOException">The disk is too full.</exception>
    /// <exception cref="GroupUnavailableException">The replica was closed.</exception>
    public Task<(long Before, long After)> RequestAsync(CancellationToken cancellationToken)
    {
        var next = Volatile.Read(ref _next);
        _isRequested = true;
        return _hasEnded ? throw Closed() : next.Task.WaitAsync(cancellationToken);
    }

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using var ending = cancellationToken.Register(() =>
        {
            _hasEnded = true;
            Fail(Volatile.Read(ref _next), Closed());
        });
        var (seen, waited, endedAt, pause) = (0L, 0, time.GetTimestamp(), TimeSpan.Zero);
        var (mergedCommands, leftCleared, leftFree) = (-1L, 0L, disk.FreeBytes);
        for (var taken = NextSnapshot(); ;)
        {
            var check = Task.Delay(options.DiskProbeInterval, time, cancellationToken);
            await (state.MayCompact || taken.IsCompleted ? check : Task.WhenAny(check, taken).Unwrap()).ConfigureAwait(false);
            state.NoteFlushed();
            var (cleared, commands) = (state.ClearedBytes, state.Position.Commands);
            var isDue = (cleared >= MinClearedBytes && cleared >= state.FileBytes / 4 && (cleared == seen || ++waited >= MaxWaitingChecks))
                || (!state.MayCompact && commands != mergedCommands && (taken.IsCompleted || disk.IsLow));

            // On a nearly full disk, there is no pause after deletions, or after writes that have borrowed from the reserve.
            var isUrgent = disk.IsLow && commands != mergedCommands && (cleared - leftCleared >= MinClearedBytes
                || disk.FreeBytes < Math.Min(leftFree, disk.ReserveBytes) - (disk.LastReserveBytes / 2));
            seen = cleared;
            if (!_isRequested && !isUrgent && !(isDue && time.GetElapsedTime(endedAt) >= pause))
                continue;
            var began = time.GetTimestamp();
            (mergedCommands, leftCleared) = await TryMergeAsync(cancellationToken).ConfigureAwait(false) ? (commands, 0L) : (-1L, cleared);
            leftFree = disk.FreeBytes;
            (waited, endedAt, pause, taken) = (0, time.GetTimestamp(), PauseFactor * time.GetElapsedTime(began), NextSnapshot());
        }
    }

    /// <summary>Also observes the error, because the merge may have no caller.</summary>
    private static void Fail(TaskCompletionSource<(long Before, long After)> merge, Exception error)
    {
        merge.TrySetException(error);
        _ = merge.Task.Exception;
    }

    private Task NextSnapshot()
    {
        var taken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        snapshots.Taken = () => taken.TrySetResult();
        return taken.Task;
    }

    private async Task<bool> TryMergeAsync(CancellationToken cancellationToken)
    {
        await disk.MergeTurn.WaitAsync(cancellationToken).ConfigureAwait(false);
        var erases = Interlocked.Exchange(ref _isRequested, false);
        var merge = Interlocked.Exchange(ref _next, new(TaskCreationOptions.RunContinuationsAsynchronously));
        try
        {
            var (before, cleared) = (state.FileBytes, state.ClearedBytes);
            await MergeAllAsync(erases, cancellationToken).ConfigureAwait(false);
            state.NoteMerged(cleared);
            var after = state.LiveFileBytes;
            await snapshots.RenewAsync(cancellationToken).ConfigureAwait(false);
            LogMerged(options.Name, before >> 20, after >> 20);
            merge.TrySetResult((before, after));
            return true;
        }
        catch (Exception error)
        {
            // A full disk has its own alarm, and so has a failed state.
            Fail(merge, cancellationToken.IsCancellationRequested ? Closed() : error);
            if (error is not IOException)
                throw;
            return false;
        }
        finally
        {
            disk.MergeTurn.Release();
        }
    }

    private async Task MergeAllAsync(bool erases, CancellationToken cancellationToken)
    {
        // This flushes the deletions, and frees the log and the files that an earlier merge has left.
        await snapshots.RenewAsync(cancellationToken).ConfigureAwait(false);
        var database = state.Acquire();
        try
        {
            // With enough space, one merge writes each record only once.
            var keptFree = disk.ReserveBytes * 5 / 4;
            if (disk.FreeBytes - database.FileBytes > keptFree
                && await CompactAsync(database, step: null, keptFree, cancellationToken).ConfigureAwait(false))
                return;
            var plan = new MergePlan(database.ListFiles(), state.Limits.FileBytes, erases);
            while (!database.IsReplaced && plan.Next(database.ListFiles(), StepBytes()) is { } step)
                await RunStepAsync(database, step, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            database.Release();
        }

        long StepBytes() => Math.Min(state.Limits.StepBytes, (Math.Min(Room, int.MaxValue) + snapshots.FormerBytes) * 3 / 4);
    }

    private async Task RunStepAsync(Database database, MergeStep step, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();

        // The snapshot keeps the files of the earlier steps. They must not cause the alarm, or prolong it.
        if (snapshots.FormerBytes is > 0 and var former
            && (step.Bytes > Room || (former > state.Limits.FileBytes && disk.FreeBytes - step.Bytes < disk.ReserveBytes * 5 / 4)))
            await snapshots.RenewAsync(cancellationToken).ConfigureAwait(false);
        if (step.Bytes <= Room)
        {
            if (!await Platform.Current.RunBlockingAsync(() => database.TryMerge(step)).ConfigureAwait(false))
                await Task.Delay(ConflictPause, time, cancellationToken).ConfigureAwait(false);
            return;
        }

        // A file can be too large, for example one of an earlier release. What is left of it may still fit.
        if (Room <= 0 || !await CompactAsync(database, step, disk.LastReserveBytes, cancellationToken).ConfigureAwait(false)
            || step.IsPossibleIn(database.ListFiles()))
            throw TooFull(step);
    }

    /// <summary>Lets RocksDB merge the keys of a step, or all. Returns false if it was stopped to keep space free.</summary>
    private Task<bool> CompactAsync(Database database, MergeStep? step, long keptFree, CancellationToken cancellationToken) =>
        Platform.Current.RunBlockingAsync(() => database.Compact(
            () => !cancellationToken.IsCancellationRequested && disk.FreeBytes > keptFree, step?.Files[0].FirstKey, step?.LastKey));

    private IOException TooFull(MergeStep step) => new(
        $"The disk of group '{options.Name}' has too little free space to merge its files. The next step needs up to "
        + $"{(step.Bytes + disk.LastReserveBytes) >> 20} MiB. Delete other files or add space, or wait for a running backup to end.");

    private GroupUnavailableException Closed() => new($"The replica of group '{options.Name}' was closed before its files were merged.");

    [LoggerMessage(Level = LogLevel.Information, Message = "The files of group '{Group}' were merged, from {Before} MiB to {After} MiB.")]
    private partial void LogMerged(string group, long before, long after);
}
