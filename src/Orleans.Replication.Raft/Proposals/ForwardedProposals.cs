using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// Commands that another member has sent to this leader. They get one answer, when all of them are committed or
/// offered. The other member has the log entries already. With this answer, it can apply them at once, and does not
/// have to wait for the leader's next message.
/// </summary>
internal sealed class ForwardedProposals
{
    /// <summary>The thread that completes this also sends the answer. That never blocks, and saves a thread switch.</summary>
    private readonly TaskCompletionSource<GroupResponse> _answer = new();
    private readonly long _deadline;
    private readonly string _sender;
    private int _open;
    private int _accepted;
    private long _committed;

    /// <summary>
    /// The last entry that was offered to the sender. Only the leader's loop writes it, before it settles a command.
    /// </summary>
    private LogEntryId _offer;

    /// <summary>The commands that did not fit into the queue. They are the last ones of the request.</summary>
    private int _unqueued;

    /// <summary>The commands that were skipped because of their time limit.</summary>
    private int _late;

    /// <summary>The positions of the commands that wait for the end of a hold.</summary>
    private List<int>? _deferred;

    /// <summary>
    /// The commands after the last one that was taken. Only they can be reported as not written: a command may have overtaken
    /// a late one (<see cref="CostlyLanes"/>). The sender repeats that one.
    /// </summary>
    private int _afterTaken;

    private ForwardedProposals(string sender, int count, long deadline) =>
        (_sender, _open, _afterTaken, _deadline) = (sender, count, count, deadline);

    /// <summary>Adds commands to the queue.</summary>
    /// <returns>
    /// <c>NOT_LEADER</c> or <c>BUSY</c> if no command was written to the log. <c>OK</c> if all commands were processed
    /// and at least one was written; this answer contains the last committed entry. The sender repeats commands without
    /// a result, which is harmless.
    /// </returns>
    /// <exception cref="LogFormatException">One of the commands is invalid. No command was added.</exception>
    public static Task<GroupResponse> EnqueueAsync(
        string sender, Propose request, ProposalQueue queue, CancellationToken cancellationToken)
    {
        var commands = request.Commands;
        foreach (var command in commands)
            CommandFormat.Decode(command.Memory);
        var deadline = request.TimeLeftMs is > 0 and <= int.MaxValue ? queue.DeadlineIn(request.TimeLeftMs) : long.MaxValue;
        var all = new ForwardedProposals(sender, commands.Count, deadline);
        var queued = 0;
        while (queued < commands.Count && queue.TryEnqueue(new Item(all, commands[queued].Memory, queued, commands.Count - queued - 1)))
            queued++;
        if (queued == 0)
            return Task.FromResult(new GroupResponse { Answer = commands.Count == 0 ? Answer.Ok : Answer.Busy });
        all.Settle(all._unqueued = commands.Count - queued);
        return all._answer.Task.WaitAsync(cancellationToken);
    }

    private void Settle(int count)
    {
        if (count == 0 || Interlocked.Add(ref _open, -count) > 0)
            return;
        _answer.TrySetResult(new GroupResponse
        {
            Answer = Volatile.Read(ref _accepted) > 0 ? Answer.Ok : _late > 0 || _deferred is not null ? Answer.Busy : Answer.NotLeader,
            Index = Volatile.Read(ref _committed),
            OfferedIndex = _offer.Index,
            OfferedTerm = _offer.Term,
            Skipped = _late > 0 ? _afterTaken : _unqueued,
            TooLate = _late > 0,
            Deferred = { _deferred ?? Enumerable.Empty<int>() },
        });
    }

    private sealed class Item(ForwardedProposals all, ReadOnlyMemory<byte> encoded, int position, int following) : IProposal
    {
        private bool _isEnded;

        public ReadOnlyMemory<byte> Encoded => encoded;

        public bool TryTake(long resultAt)
        {
            // After the first late command, skip all others. The answer can name only the end of the request.
            if (all._late == 0 && all._deadline >= resultAt)
            {
                all._afterTaken = Math.Min(all._afterTaken, following);
                return true;
            }

            all._late++;
            all.Settle(1);
            return false;
        }

        public void Accept() => Interlocked.Increment(ref all._accepted);

        public void Refuse() => all.Settle(1);

        public void Defer()
        {
            (all._deferred ??= []).Add(position);
            all.Settle(1);
        }

        public void Offer(LeaderTerm leadership, LogEntryId entry, IConsensusEngine engine)
        {
            if (_isEnded || (all._offer != entry && !engine.TryOffer(leadership, entry.Index, all._sender))
                || Interlocked.Exchange(ref _isEnded, true))
            {
                return;
            }

            all._offer = entry;
            all.Settle(1);
        }

        public void End(long committed)
        {
            if (Interlocked.Exchange(ref _isEnded, true))
                return;
            Volatile.Write(ref all._committed, Math.Max(committed, Volatile.Read(ref all._committed)));
            all.Settle(1);
        }
    }
}
