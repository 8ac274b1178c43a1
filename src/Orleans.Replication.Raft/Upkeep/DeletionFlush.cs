using System.Threading.Channels;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Flushes the state when deletions in memory slow down its scans. A scan steps over each deletion in its range, such as
/// the former items of a small dictionary, or removed reminders. Only a merge drops them, and RocksDB merges a new file
/// with many deletions at once. Deletions that no scan meets cause no flush.
/// </summary>
internal sealed class DeletionFlush(StateStore state, TimeProvider time)
{
    /// <summary>
    /// The deletions that scans must have skipped together before the state is checked. It is low, because the short
    /// scans of writes should cause the flush before a read of the whole range is slow.
    /// </summary>
    private const int MinSkipped = 64;

    /// <summary>
    /// A new file spans all keys, so its merge may rewrite the next level. This is the size of that level.
    /// </summary>
    private const long MaxMergedBytes = 256 << 20;

    /// <summary>Each share of this size in a merge prolongs the pause after it by <see cref="MinPause"/>.</summary>
    private const long BytesOfPause = 2 << 20;

    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(50);

    private readonly Channel<bool> _due = Channel.CreateBounded<bool>(1);
    private long _skipped;
    private volatile bool _hadSlowScan;

    /// <summary>
    /// The time until the next flush: from a quarter of a second for a small state to 32 s for a large one.
    /// </summary>
    public static TimeSpan PauseFor(long fileBytes) =>
        MinPause * Math.Max(1, Math.Min(fileBytes, MaxMergedBytes) / BytesOfPause);

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        state.Skipped = Count;
        while (await _due.Reader.ReadAsync(cancellationToken).ConfigureAwait(false))
        {
            // On a disk that is short of space, SpaceReturn does the merges.
            var flushes = state.UnwrittenDeletions >= Database.DeletionsBeforeMerge;
            var drops = state.MayCompact && (flushes || _hadSlowScan);
            if (drops)
            {
                await Platform.Current.RunBlockingAsync(() => TryDrop(flushes)).ConfigureAwait(false);
                Volatile.Write(ref _skipped, 0);
                _hadSlowScan = false;
            }

            await Task.Delay(drops ? PauseFor(state.LiveFileBytes) : CheckInterval, time, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    private void Count(long deletions)
    {
        if (deletions >= Database.DeletionsBeforeMerge)
            _hadSlowScan = true;
        if (Interlocked.Add(ref _skipped, deletions) >= MinSkipped)
            _due.Writer.TryWrite(true);
    }

    private bool TryDrop(bool flushes)
    {
        Database? database = null;
        try
        {
            database = state.Acquire();
            state.RequireRoom();
            if (flushes)
            {
                database.Flush();
                return true;
            }

            // RocksDB only moves a file to the last level if it overlaps no other, as the first one does. Its deletions
            // then stay.
            var moved = database.ListFiles().FirstOrDefault(file => file is { Level: MergePlan.LastLevel, HasDeletions: true });
            return moved is not null && database.TryMerge(new([moved], moved.Level, state.Limits.FileBytes));
        }
        catch (Exception error) when (error is IOException or RaftStorageException)
        {
            // A full disk has its own alarm, and so has a failed state.
            return false;
        }
        finally
        {
            database?.Release();
        }
    }
}
