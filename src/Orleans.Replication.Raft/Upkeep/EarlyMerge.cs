using System.Threading.Channels;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Merges new files early when short scans suffer from them, such as the queries of an index. A filter tells which file
/// has a key, but not which has a range. So such a scan reads a block of each new file.
/// </summary>
/// <remarks>
/// It waits until scans have read about as many bytes in vain as the merge has to write. So a few scans cause no merge.
/// </remarks>
internal sealed class EarlyMerge(StateStore state, TimeProvider time)
{
    /// <summary>A smaller state stays in the cache.</summary>
    private const long MinWastedBytes = 16 << 20;

    /// <summary>The size of the level into which new files are merged.</summary>
    private const long MaxWastedBytes = 256 << 20;

    /// <summary>The time in which RocksDB may start the merge. It then ends it by itself.</summary>
    private static readonly TimeSpan Chance = TimeSpan.FromSeconds(5);

    private readonly Channel<bool> _due = Channel.CreateBounded<bool>(1);
    private long _wasted;
    private long _enough = MinWastedBytes;

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        state.ReadInVain = Count;
        while (await _due.Reader.ReadAsync(cancellationToken).ConfigureAwait(false))
        {
            Volatile.Write(ref _enough, Math.Clamp(state.LiveFileBytes, MinWastedBytes, MaxWastedBytes));
            if (Volatile.Read(ref _wasted) < _enough)
                continue;

            // On a disk that is short of space, SpaceReturn does the merges.
            if (state.MayCompact
                && await Platform.Current.RunBlockingAsync(() => state.TryMergeEarly(true)).ConfigureAwait(false))
            {
                await Task.Delay(Chance, time, cancellationToken).ConfigureAwait(false);
                await Platform.Current.RunBlockingAsync(() => state.TryMergeEarly(false)).ConfigureAwait(false);
            }

            Volatile.Write(ref _wasted, 0);
        }
    }

    private void Count(long bytes)
    {
        if (Interlocked.Add(ref _wasted, bytes) >= Volatile.Read(ref _enough))
            _due.Writer.TryWrite(true);
    }
}
