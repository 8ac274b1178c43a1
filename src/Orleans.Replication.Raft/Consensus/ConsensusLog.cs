using System.Collections.Concurrent;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Consensus;

/// <summary>Proposes, reads and watches the encoded states of a consensus in its group.</summary>
internal sealed class ConsensusLog(RaftGroup group, ConsensusTable table)
{
    private const int MaxUpdatesInLook = 64;

    public RaftGroup Group => group;

    /// <summary>Proposes a command, and waits for its result.</summary>
    /// <returns>The number and the content of the new revision.</returns>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    public async ValueTask<(long Revision, RevisionRecord Record)> ProposeAsync(ConsensusCommand command, CancellationToken cancellationToken)
    {
        var ticket = table.Pending.Add();
        RevisionRecord? made;
        ConsensusReply reply;
        try
        {
            var payload = (command with { Ticket = ticket }).Encode();
            var result = await group.ProposeAsync(new Command(table.Name, ConsensusKeys.HeadMemory, payload), cancellationToken).ConfigureAwait(false);
            reply = ConsensusReply.Decode(result.Payload);
        }
        finally
        {
            made = table.Pending.Remove(ticket);
        }

        switch (reply.Kind)
        {
            case ConsensusReplyKind.Agreed:
                return (reply.Revision, made ?? ReadRevision(reply.Revision));
            case ConsensusReplyKind.NotKept:
                throw NotKept(command.Revision, reply.Revision, "Nothing was changed. To restore a state that is not kept, use RollbackToAsync.");
            default:
                using (var state = group.OpenSnapshot(table.Name))
                    throw Inconsistent(ConsensusHead.Read(state), reply);
        }
    }

    /// <summary>Returns the current status on this member.</summary>
    public ConsensusStatus GetStatus()
    {
        using var state = group.OpenSnapshot(table.Name);
        var head = ConsensusHead.Read(state);
        return new() { Revision = head.Newest, OldestRevision = head.Oldest, Failure = head.IsInconsistent ? head.Failure : null };
    }

    /// <summary>Returns the newest state. It includes every change that was acknowledged before the call, on any member.</summary>
    /// <inheritdoc cref="StateConsensus{TState}.GetCurrentStateAsync" path="/exception"/>
    public async ValueTask<(long Revision, RevisionRecord Record)> ReadHeadAsync(CancellationToken cancellationToken)
    {
        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        using var state = group.OpenSnapshot(table.Name);
        var head = ConsensusHead.Read(state);
        if (head.IsInconsistent)
            throw Inconsistent(head, new(ConsensusReplyKind.Inconsistent, head.Newest));
        return head.Newest == 0
            ? throw new NoStateException($"There is no state in '{table.Name}' of group '{group.Name}' yet. Commit a state or an operation first.")
            : (head.Newest, RevisionRecord.Read(state, head.Newest)!.Value);
    }

    /// <summary>Watches for new revisions from now on.</summary>
    public IRecordWatch Watch() => group.WatchRecord(table.Name, ConsensusKeys.Head);

    /// <summary>
    /// Returns the revisions after a given one that this member has applied, the oldest first. Returns only the first of them if there are many. Revisions that are not kept any
    /// more are missing.
    /// </summary>
    public IReadOnlyList<(long Revision, RevisionRecord Record)> ReadAfter(long after)
    {
        using var state = group.OpenSnapshot(table.Name);
        var head = ConsensusHead.Read(state);
        var first = Math.Max(after + 1, head.Oldest);
        var count = (int)Math.Clamp(head.Newest - first + 1, 0, MaxUpdatesInLook);
        var found = new (long, RevisionRecord)[count];
        for (var i = 0; i < count; i++)
            found[i] = (first + i, RevisionRecord.Read(state, first + i)!.Value);
        return found;
    }

    private RevisionRecord ReadRevision(long revision)
    {
        using var state = group.OpenSnapshot(table.Name);
        return RevisionRecord.Read(state, revision)
            ?? throw NotKept(revision, ConsensusHead.Read(state).Oldest, "The change was made, but this member was far behind and has only later states.");
    }

    private RevisionNotKeptException NotKept(long revision, long oldest, string consequence) =>
        new($"Revision {revision} of '{table.Name}' of group '{group.Name}' is not kept; the oldest is {oldest}. {consequence}")
        {
            Revision = revision,
            OldestRevision = oldest,
        };

    private InconsistentConsensusException Inconsistent(in ConsensusHead head, in ConsensusReply reply)
    {
        // The head is read after the reply, so another caller may have rolled back in between.
        var failure = head.IsInconsistent ? head.Failure : "an error that was resolved by a rollback since then";
        var what = reply.Kind == ConsensusReplyKind.Failed ? "The operation failed" : "An earlier operation failed, and nothing was changed";
        return new(
            $"{what}: {failure}. The state of '{table.Name}' of group '{group.Name}' is inconsistent. Roll back to continue, for example to revision {reply.Revision}.")
        {
            Revision = reply.Revision,
            Failure = failure,
        };
    }
}

/// <summary>
/// The callers on this member that wait for the result of their change. The table stores the result here when it applies the change. A caller cannot read it from the state later,
/// because the revision may already have been deleted after many other changes.
/// </summary>
internal sealed class WaitingCallers
{
    private readonly ConcurrentDictionary<Guid, RevisionRecord?> _waiting = new();

    /// <summary>Registers a caller.</summary>
    public Guid Add()
    {
        var ticket = Guid.NewGuid();
        _waiting[ticket] = null;
        return ticket;
    }

    /// <summary>Stores a copy of a new revision, if a caller waits for it. Called on the thread that applies log entries.</summary>
    public void Set(Guid ticket, in RevisionRecord revision)
    {
        if (_waiting.ContainsKey(ticket))
            _waiting.TryUpdate(ticket, revision with { State = revision.State.ToArray() }, null);
    }

    /// <summary>Removes a caller.</summary>
    /// <returns>The revision that the caller's change created. Null if this member received it in a snapshot.</returns>
    public RevisionRecord? Remove(Guid ticket) => _waiting.TryRemove(ticket, out var revision) ? revision : null;
}
