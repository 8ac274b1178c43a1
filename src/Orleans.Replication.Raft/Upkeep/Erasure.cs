using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Removes the values that were deleted or replaced so far from the state and the snapshots of a replica, and gives up the
/// log that has them. <see cref="Log.NodeLog.PurgeAsync"/> then removes that log from the files, for all groups together.
/// </summary>
internal sealed class Erasure(
    RaftGroupOptions options, GroupFolder folder, StateStore state, SnapshotStore snapshots, SnapshotTaker taker,
    LogRetention retention, SpaceReturn space, TimeProvider time)
{
    /// <summary>How long it waits for a reader that keeps former values. After that, the operator must repeat the request.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    /// <returns>The size of the state's files before and after the merge.</returns>
    /// <exception cref="IOException">The disk is too full, or a reader keeps former values.</exception>
    /// <exception cref="GroupUnavailableException">The replica was closed.</exception>
    public async Task<(long Before, long After)> RunAsync(CancellationToken closing, CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(closing, cancellationToken);
        try
        {
            return await EraseAsync(either.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (closing.IsCancellationRequested && error is not OutOfMemoryException)
        {
            throw new GroupUnavailableException($"The replica of group '{options.Name}' was closed before its files were merged.");
        }
    }

    private async Task<(long Before, long After)> EraseAsync(CancellationToken cancellationToken)
    {
        // Later entries stay, so that a follower that is a little behind needs no snapshot.
        var applied = state.Position.Index;
        var written = state.FindLastWrite();

        // A merge keeps each value that an open read can still see.
        var isUnread = await WaitAsync(() => Task.FromResult(!state.IsReadBefore(written)), cancellationToken).ConfigureAwait(false);
        var sizes = await space.RequestAsync(cancellationToken).ConfigureAwait(false);
        retention.GiveUpThrough(applied);
        var former = FindFormerFiles();
        var isDeleted = await WaitAsync(TryDeleteAsync, cancellationToken).ConfigureAwait(false);
        return isUnread && isDeleted ? sizes : throw new IOException(
            $"Files of group '{options.Name}' may still have deleted values, because a backup, an export, a move or the transfer "
            + "of a snapshot uses them. Repeat the command when that has ended.");

        async Task<bool> TryDeleteAsync()
        {
            snapshots.Reclaim(snapshots.Current?.Index ?? 0, needsSpace: true);
            former.IntersectWith(FindFormerFiles());
            if (former.Count == 0)
                return true;
            await taker.RenewAsync(cancellationToken).ConfigureAwait(false);
            return false;
        }
    }

    /// <summary>Returns the table files that the state no longer has, and those of other snapshots than the current one.</summary>
    private HashSet<string> FindFormerFiles()
    {
        var live = state.ListFiles().Select(file => Path.GetFileName(file.Name)).ToHashSet();
        var current = snapshots.Current?.Folder;
        return
        [
            .. TablesIn(folder.State).Where(IsMerged),
            .. TablesIn(folder.Snapshots).Where(file => IsMerged(file) || Path.GetDirectoryName(file) != current),
        ];

        bool IsMerged(string file) => !live.Contains(Path.GetFileName(file));

        static string[] TablesIn(string path) => Directory.GetFiles(path, "*.sst", new EnumerationOptions { RecurseSubdirectories = true });
    }

    private async Task<bool> WaitAsync(Func<Task<bool>> isDone, CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        while (!await isDone().ConfigureAwait(false))
        {
            if (time.GetElapsedTime(began) > Patience)
                return await isDone().ConfigureAwait(false);
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        }

        return true;
    }
}
