using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>An entry from its append until the leader has applied it, or has stopped waiting for that.</summary>
/// <param name="Bytes">The memory that it needs: its own size, or that of its new values.</param>
/// <param name="MayBeFollowed">True if the next commands may run before this entry is applied.</param>
/// <param name="AppendedAt">In ticks of the clock.</param>
internal sealed record EntryUnderWay(LogEntryId Id, List<IProposal> Commands, long Bytes, bool MayBeFollowed, long AppendedAt);

/// <summary>
/// Owns the leader's entries that are under way, and decides whether another one may start (SAFETY 25).
/// <code>
/// Add --> appended --Commit--> answered --Remove--> applied        Remove without an apply: in doubt
/// </code>
/// </summary>
internal sealed class EntryPipeline(RaftGroupOptions options, TimeProvider time)
{
    /// <summary>For the threads of both members, in addition to link and disks.</summary>
    private static readonly TimeSpan Slack = TimeSpan.FromMilliseconds(10);

    private readonly Lock _gate = new();
    private readonly List<EntryUnderWay> _entries = [];
    private readonly HeapBudget.Share _share = HeapBudget.Buffers.Join();

    /// <summary>The first entries, this many, have answered their commands.</summary>
    private int _answered;
    private long _bytes;
    private bool _hasDoubt;
    private TaskCompletionSource? _removed;

    public int Count
    {
        get
        {
            lock (_gate)
                return _entries.Count;
        }
    }

    /// <summary>Returns null if an entry may start now, and otherwise a task after which to ask again.</summary>
    /// <param name="overlap">What the link allows.</param>
    /// <param name="flush">How long a flush takes.</param>
    public Task? FindWait(Overlap overlap, TimeSpan flush)
    {
        lock (_gate)
        {
            // Behind an entry that is late, more entries would only turn clear refusals into unknown outcomes.
            var hasRoom = _entries.Count == 0 || (_entries.Count < overlap.Depth && _entries[^1].MayBeFollowed
                && _bytes < Math.Min(options.MaxBatchBytes, _share.Limit)
                && time.GetElapsedTime(_entries[0].AppendedAt) < (2 * overlap.RoundTrip) + (4 * flush) + Slack);
            return hasRoom ? null : (_removed ??= new()).Task;
        }
    }

    public async ValueTask WaitUntilEmptyAsync()
    {
        while (FindWait(default, default) is { } wait)
            await wait.ConfigureAwait(false);
    }

    /// <summary>Returns true once after an entry has ended without being applied.</summary>
    public bool TakeDoubt() => Interlocked.Exchange(ref _hasDoubt, false);

    public void Add(EntryUnderWay entry)
    {
        lock (_gate)
        {
            Invariant.Holds(_entries.Count < Overlap.MaxDepth, "The entries under way are limited.");
            if (_entries is [.., var last])
            {
                Invariant.Holds(last.MayBeFollowed, "An entry follows only one whose changes it has seen.");
                Invariant.Holds(last.Id.Index < entry.Id.Index || last.Id.Term < entry.Id.Term, "Entries are in log order.");
            }

            _entries.Add(entry);
            _bytes = _share.Add(entry.Bytes);
        }
    }

    /// <summary>Answers the commands of the committed entries, before this member has applied them.</summary>
    public void Commit(long commitIndex)
    {
        while (TakeCommitted(commitIndex) is { } entry)
            End(entry, entry.Id.Index);
    }

    /// <summary>Ends an entry. The loop that waits for room continues on this thread.</summary>
    public void Remove(EntryUnderWay entry, bool isApplied)
    {
        bool isAnswered;
        TaskCompletionSource? removed;
        lock (_gate)
        {
            var place = _entries.IndexOf(entry);
            Invariant.Holds(place >= 0, "An entry ends once.");
            isAnswered = place < _answered;
            _answered -= isAnswered ? 1 : 0;
            if (!isApplied)
                _hasDoubt = true;
            _entries.RemoveAt(place);
            (_bytes, removed, _removed) = (_share.Add(-entry.Bytes), _removed, null);
        }

        if (!isAnswered)
            End(entry, isApplied ? entry.Id.Index : 0);
        removed?.SetResult();
    }

    private static void End(EntryUnderWay entry, long committed)
    {
        foreach (var command in entry.Commands)
            command.End(committed);
    }

    private EntryUnderWay? TakeCommitted(long commitIndex)
    {
        lock (_gate)
            return _answered < _entries.Count && _entries[_answered].Id.Index <= commitIndex ? _entries[_answered++] : null;
    }
}
