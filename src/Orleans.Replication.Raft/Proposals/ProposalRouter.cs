using System.Threading.Channels;
using Google.Protobuf;
using Google.Protobuf.Collections;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>Sends this member's commands to the leader: to the local queue if this member is the leader, otherwise over the network.</summary>
internal sealed class ProposalRouter(
    RaftGroupOptions options, string localId, IConsensusEngine engine, LeaderTenure tenure, ProposalQueue queue,
    GroupPeers peers, TimeProvider time) : IAsyncDisposable
{
    private const int MaxMessagesInFlight = 64;
    private const int MaxLargeMessagesInFlight = 4;
    private const int LargeBytes = 64 << 10;

    /// <summary>The maximum overhead for each command in a message, in bytes.</summary>
    private const int WireBytesPerCommand = 8;

    /// <summary>The commands to send. Its size is limited, because a finished command counts against the limits until it is removed from here.</summary>
    private readonly Channel<PendingCommand> _outbox = Channel.CreateUnbounded<PendingCommand>(new() { SingleReader = true, AllowSynchronousContinuations = true });
    private readonly SemaphoreSlim _inFlight = new(MaxMessagesInFlight, MaxMessagesInFlight);
    private readonly SemaphoreSlim _largeInFlight = new(MaxLargeMessagesInFlight, MaxLargeMessagesInFlight);
    private readonly SemaphoreSlim _wake = new(0, 1);
    private long _epoch;

    /// <summary>The number of leadership changes. Commands that were sent in an earlier epoch may have been lost with their leader.</summary>
    public long Epoch => Volatile.Read(ref _epoch);

    /// <summary>True if this member was removed from the group, so that it cannot send commands any more.</summary>
    public bool IsRemoved => engine.Role == RaftRole.Removed;

    private long Now => time.GetTimestamp();

    /// <summary>Called when there is a new leader, or none.</summary>
    public void OnLeadershipChanged()
    {
        Interlocked.Increment(ref _epoch);
        Wake();
    }

    /// <summary>Wakes a sender that waits for a leader, so that it checks again.</summary>
    public void Wake()
    {
        if (_wake.CurrentCount == 0)
        {
            try
            {
                _wake.Release();
            }
            catch (SemaphoreFullException)
            {
                // Another thread has already woken the sender.
            }
        }
    }

    /// <summary>Describes the known leader, for error messages.</summary>
    public string Describe() => engine.Leader is { } leader
        ? $"Term {engine.Term}, led by {leader}."
        : $"Term {engine.Term}, without a leader.";

    /// <summary>Adds a command to the outbox. If no thread is sending, this thread also sends it, which avoids waking another thread.</summary>
    public void Enqueue(PendingCommand pending)
    {
        pending.Hold();
        _outbox.Writer.TryWrite(pending);
    }

    /// <summary>
    /// Sends the commands in the outbox, in batches, as soon as there is a leader. Does not wait for the answers. If the leader refuses a batch, its commands are parked, and sent
    /// again later.
    /// </summary>
    /// <param name="waiting">Counts the commands of this member that have no result yet.</param>
    /// <param name="cancellationToken">Stops sending.</param>
    public async Task RunAsync(QueueSpace waiting, CancellationToken cancellationToken)
    {
        var batch = new List<PendingCommand>();
        while (await _outbox.Reader.WaitToReadAsync(cancellationToken).ConfigureAwait(false))
        {
            // Other callers are probably about to send their next commands. Let them run first, so that all these commands are sent in one message.
            if (waiting.Commands > 1 && engine.Leader != localId)
                await QueuedWork.RunFirstAsync().ConfigureAwait(false);

            // Get this token before reading the leader. So if the leader changes, the token cancels the request to the old leader.
            var present = tenure.Token;
            var leader = engine.Leader;
            if (leader == localId && !engine.Leadership.IsCancellationRequested)
            {
                EnqueueLocally();
            }
            else if (leader is not null && peers.TryGetValue(leader, out var channel))
            {
                var places = Take(batch) < LargeBytes ? _inFlight : _largeInFlight;
                await places.WaitAsync(cancellationToken).ConfigureAwait(false);
                _ = ForwardAsync(batch, channel, places, present, cancellationToken);
            }
            else
            {
                await _wake.WaitAsync(cancellationToken).ConfigureAwait(false);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        for (var i = 0; i < MaxMessagesInFlight; i++)
            await _inFlight.WaitAsync().ConfigureAwait(false);
        for (var i = 0; i < MaxLargeMessagesInFlight; i++)
            await _largeInFlight.WaitAsync().ConfigureAwait(false);
        _inFlight.Dispose();
        _largeInFlight.Dispose();
        _wake.Dispose();
    }

    private void EnqueueLocally()
    {
        while (_outbox.Reader.TryRead(out var pending))
        {
            pending.LetGo();
            if (!queue.TryEnqueue(new LocalProposal(pending, this)))
                pending.Park();
        }
    }

    /// <summary>Moves commands for one message from the outbox to a batch.</summary>
    /// <returns>The size of the batch, in bytes.</returns>
    private int Take(List<PendingCommand> batch)
    {
        batch.Clear();
        var bytes = 0;
        while (bytes < options.MaxBatchBytes && _outbox.Reader.TryRead(out var pending))
        {
            pending.LetGo();
            batch.Add(pending);
            bytes += pending.Encoded.Length + WireBytesPerCommand;
        }

        return bytes;
    }

    /// <summary>Sends a batch to another member, and records the result for every command. Never throws. Always releases its place, because <see cref="DisposeAsync"/> waits for it.</summary>
    private async Task ForwardAsync(IReadOnlyList<PendingCommand> batch, GroupChannel channel, SemaphoreSlim places, CancellationToken present, CancellationToken cancellationToken)
    {
        // If the leader changes, cancel the request. A leader that hangs must not block requests to the next leader.
        using var either = new Deadline(Timeout.InfiniteTimeSpan, time, present, cancellationToken);
        var request = new GroupRequest { Propose = new Propose() };
        var now = time.GetTimestamp();
        var epoch = Epoch;
        var term = engine.Term;
        var sent = batch.Where(pending => pending.TryBeginSend(now, epoch)).ToList();
        foreach (var pending in sent)
            Tracing.Sent(pending.Activity, channel.PeerId);
        request.Propose.Commands.AddRange(sent.Select(pending => UnsafeByteOperations.UnsafeWrap(pending.Encoded)));
        try
        {
            var response = await channel.CallAsync(request, options.AppendTimeout, either.Token).ConfigureAwait(false);
            if (response.Answer != Answer.Ok)
                sent.ForEach(pending => pending.Refused());
            else
                engine.LearnCommit(new EntryId(response.Index, response.Term));
        }
        catch (PeerUnavailableException e) when (e.NothingSent)
        {
            sent.ForEach(pending => pending.Refused());
        }
        catch (Exception e)
        {
            // The leader may have received the commands. Commands without a result are sent again later.
            if (e is PeerUnavailableException { ConnectionLost: true })
                sent.ForEach(pending => pending.LeaderLost(term));
        }
        finally
        {
            places.Release();
        }
    }

    private sealed class LocalProposal(PendingCommand pending, ProposalRouter router) : IProposal
    {
        public ReadOnlyMemory<byte> Encoded => pending.Encoded;

        public bool TryTake()
        {
            if (!pending.TryBeginSend(router.Now, router.Epoch))
                return false;
            pending.IsAppending = true;
            return true;
        }

        public void Accept() => pending.TraceAppended();

        public void Refuse()
        {
            pending.IsAppending = false;
            pending.Refused();
        }

        public void End(long committed)
        {
            // The caller gets the result when this member applies the entry.
        }
    }
}

/// <summary>
/// Commands that another member has sent to this leader. They get one answer, when all of them are committed. The other member has the log entries already. With this answer, it
/// can apply them at once, and does not have to wait for the leader's next message.
/// </summary>
internal sealed class ForwardedProposals
{
    private readonly TaskCompletionSource<GroupResponse> _answer = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _open;
    private int _accepted;
    private long _committed;

    private ForwardedProposals(int count) => _open = count;

    /// <summary>Adds commands to the queue.</summary>
    /// <returns>
    /// <c>NOT_LEADER</c> or <c>BUSY</c> if no command was written to the log. <c>OK</c> if all commands were processed and at least one was written; this answer contains the last
    /// committed entry. The sender repeats commands without a result, which is harmless.
    /// </returns>
    /// <exception cref="LogFormatException">One of the commands is invalid. No command was added.</exception>
    public static async Task<GroupResponse> EnqueueAsync(RepeatedField<ByteString> commands, ProposalQueue queue, CancellationToken cancellationToken)
    {
        foreach (var command in commands)
            CommandFormat.Decode(command.Memory);
        var all = new ForwardedProposals(commands.Count);
        var queued = 0;
        while (queued < commands.Count && queue.TryEnqueue(new Item(all, commands[queued].Memory)))
            queued++;
        if (queued == 0)
            return new GroupResponse { Answer = commands.Count == 0 ? Answer.Ok : Answer.Busy };
        all.Settle(commands.Count - queued);
        return await all._answer.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    private void Settle(int count)
    {
        if (count > 0 && Interlocked.Add(ref _open, -count) == 0)
            _answer.TrySetResult(new GroupResponse { Answer = Volatile.Read(ref _accepted) > 0 ? Answer.Ok : Answer.NotLeader, Index = Volatile.Read(ref _committed) });
    }

    private sealed class Item(ForwardedProposals all, ReadOnlyMemory<byte> encoded) : IProposal
    {
        public ReadOnlyMemory<byte> Encoded => encoded;

        public bool TryTake() => true;

        public void Accept() => Interlocked.Increment(ref all._accepted);

        public void Refuse() => all.Settle(1);

        public void End(long committed)
        {
            Volatile.Write(ref all._committed, Math.Max(committed, Volatile.Read(ref all._committed)));
            all.Settle(1);
        }
    }
}
