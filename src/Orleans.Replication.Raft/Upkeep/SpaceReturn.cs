using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Gives the space of cleared records back. RocksDB merges its files only when new ones are large, and a deletion is small. So
/// this merges all files when a quarter of them is cleared, and then replaces the snapshot, which shares the former files.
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

    /// <summary>The groups of a process merge one at a time, so that they need the space and the disk for only one.</summary>
    private static readonly SemaphoreSlim Turn = new(1);

    private TaskCompletionSource<(long Before, long After)> _next = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isRequested;
    private volatile bool _hasEnded;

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
        while (true)
        {
            await Task.Delay(options.DiskProbeInterval, time, cancellationToken).ConfigureAwait(false);
            state.NoteFlushed();
            var cleared = state.ClearedBytes;
            var isDue = cleared >= MinClearedBytes && cleared >= state.FileBytes / 4 && state.MayCompact
                && (cleared == seen || ++waited >= MaxWaitingChecks) && time.GetElapsedTime(endedAt) >= pause;
            seen = cleared;
            if (!isDue && !_isRequested)
                continue;
            var began = time.GetTimestamp();
            await MergeAsync(cancellationToken).ConfigureAwait(false);
            (waited, endedAt, pause) = (0, time.GetTimestamp(), PauseFactor * time.GetElapsedTime(began));
        }
    }

    /// <summary>Also observes the error, because the merge may have no caller.</summary>
    private static void Fail(TaskCompletionSource<(long Before, long After)> merge, Exception error)
    {
        merge.TrySetException(error);
        _ = merge.Task.Exception;
    }

    private async Task MergeAsync(CancellationToken cancellationToken)
    {
        await Turn.WaitAsync(cancellationToken).ConfigureAwait(false);

        // An automatic merge must not cause the alarm of a full disk. An operator may ask for one because of that alarm.
        var keptFree = _isRequested ? disk.ReserveBytes / 2 : disk.ReserveBytes * 5 / 4;
        _isRequested = false;
        var merge = Interlocked.Exchange(ref _next, new(TaskCreationOptions.RunContinuationsAsynchronously));
        try
        {
            var before = state.FileBytes;
            if (!await Platform.Current.RunBlockingAsync(() => state.Compact(MayGoOn)).ConfigureAwait(false))
                throw new IOException($"The disk of group '{options.Name}' has too little free space to merge all files.");
            var after = state.LiveFileBytes;
            await snapshots.RenewAsync(cancellationToken).ConfigureAwait(false);
            LogMerged(options.Name, before >> 20, after >> 20);
            merge.TrySetResult((before, after));
        }
        catch (Exception error)
        {
            // A full disk has its own alarm, and so has a failed state.
            Fail(merge, cancellationToken.IsCancellationRequested ? Closed() : error);
            if (error is not IOException)
                throw;
        }
        finally
        {
            Turn.Release();
        }

        bool MayGoOn() => !cancellationToken.IsCancellationRequested && disk.FreeBytes > keptFree;
    }

    private GroupUnavailableException Closed() => new($"The replica of group '{options.Name}' was closed before its files were merged.");

    [LoggerMessage(Level = LogLevel.Information, Message = "The files of group '{Group}' were merged, from {Before} MiB to {After} MiB.")]
    private partial void LogMerged(string group, long before, long after);
}
