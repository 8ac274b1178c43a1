using System.Threading.Channels;
using Google.Protobuf;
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
    private const int ManyCommands = 256;

    /// <summary>The maximum overhead for each command in a message, in bytes.</summary>
    private const int WireBytesPerCommand = 8;

    /// <summary>The commands to send. Its size is limited, because a finished command counts against the limits until it is removed from here.</summary>
    private readonly Channel<PendingCommand> _outbox = Channel.CreateUnbounded<PendingCommand>(new() { SingleReader = true, AllowSynchronousContinuations = true });
    private readonly SemaphoreSlim _inFlight = new(MaxMessagesInFlight, MaxMessagesInFlight);
    private readonly SemaphoreSlim _largeInFlight = new(MaxLargeMessagesInFlight, MaxLargeMessagesInFlight);
    private readonly SemaphoreSlim _wake = new(0, 1);
    private long _epoch;
    private PendingCommand? _untimed;
    private QueueSpace _waiting = null!;
    private Action<PendingCommand> _tooLate = null!;

    /// <summary>How long the current leader took for its last answer, in ticks of the clock.</summary>
    private long _answerTicks;

    /// <summary>The number of leadership changes. Commands that were sent in an earlier epoch may have been lost with their leader.</summary>
    public long Epoch => Volatile.Read(ref _epoch);

    /// <summary>True if this member was removed from the group, so that it cannot send commands any more.</summary>
    public bool IsRemoved => engine.Role == RaftRole.Removed;

    /// <summary>The last log entry that this member has applied.</summary>
    public long AppliedIndex => engine.AppliedIndex;

    /// <summary>
    /// The sequence number of the large command that is sent to its end, also after its caller has stopped waiting; 0 if there is
    /// none. Otherwise a command that needs longer than its time limit on a slow link could never be written.
    /// </summary>
    public ulong UntimedSequence => Volatile.Read(ref _untimed)?.Sequence ?? 0;

    private long Now => time.GetTimestamp();

    /// <summary>Called when there is a new leader, or none.</summary>
    public void OnLeadershipChanged()
    {
        Interlocked.Increment(ref _epoch);
        Volatile.Write(ref _answerTicks, 0);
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
    /// <param name="tooLate">Ends a command that was not written, and that has waited too long to get its result in time.</param>
    /// <param name="cancellationToken">Stops sending.</param>
    public async Task RunAsync(QueueSpace waiting, Action<PendingCommand> tooLate, CancellationToken cancellationToken)
    {
        (_waiting, _tooLate) = (waiting, tooLate);
        var batch = new List<PendingCommand>();
        while (await _outbox.Reader.WaitToReadAsync(cancellationToken).ConfigureAwait(false))
        {
            // Other callers are probably about to send their next commands. Let them run first, so that all these commands are sent in one message.
            if (waiting.Commands > 1 && engine.Leader != localId)
                await QueuedWork.RunFirstAsync().ConfigureAwait(false);

            var (leader, present) = tenure.Read();
            if (leader == localId && engine.Leadership is not null)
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
        var (now, epoch, term) = (Now, Epoch, engine.Term);
        var sent = BeginSend(batch, now, epoch);
        var committed = 0L;
        var large = places == _largeInFlight ? sent.Find(pending => pending.Encoded.Length >= LargeBytes) : null;
        var isUntimed = large is not null && Interlocked.CompareExchange(ref _untimed, large, null) is null;
        try
        {
            if (sent.Count == 0)
                return;

            // If the leader changes, cancel the request. A leader that hangs must not block requests to the next leader. Only
            // one large request may use the connection after its callers have stopped waiting.
            var limit = places == _largeInFlight && !isUntimed
                ? TimeLeft(now, sent.Max(pending => pending.Deadline))
                : Timeout.InfiniteTimeSpan;
            using var either = new Deadline(limit, time, present, cancellationToken);
            var request = new Propose { TimeLeftMs = (long)TimeLeft(now, sent.Min(pending => pending.Deadline)).TotalMilliseconds };
            foreach (var pending in sent)
            {
                Tracing.Sent(pending.Activity, channel.PeerId);
                request.Commands.Add(UnsafeByteOperations.UnsafeWrap(pending.Encoded));
            }

            // Behind many commands, a late answer is normal. Repeating the request would only make the leader's queue longer.
            var usual = engine.RequestTimeout;
            var patience = _waiting.Commands > ManyCommands && options.ProposalTimeout > usual ? options.ProposalTimeout : usual;
            var response = await channel.CallAsync(new GroupRequest { Propose = request }, patience, either.Token).ConfigureAwait(false);
            if (epoch == Epoch)
                Volatile.Write(ref _answerTicks, Now - now);
            Answered(sent, response);
            committed = response.Answer == Answer.Ok ? engine.Learn(response) : 0;
        }
        catch (PeerUnavailableException e) when (e.NothingSent)
        {
            sent.ForEach(pending => pending.Refused());
        }
        catch (Exception e)
        {
            engine.OnCommandsLost();

            // The leader may have received the commands. Commands without a result are sent again later.
            if (e is PeerUnavailableException { ConnectionLost: true })
                sent.ForEach(pending => pending.LeaderLost(term));
        }
        finally
        {
            foreach (var pending in sent)
                pending.AwaitedIndex = committed;
            if (isUntimed)
                Volatile.Write(ref _untimed, null);
            places.Release();
        }
    }

    /// <summary>Returns the commands of a batch that are worth sending, and marks them as sent.</summary>
    private List<PendingCommand> BeginSend(IReadOnlyList<PendingCommand> batch, long now, long epoch)
    {
        // The estimate is limited, so that a new command is always sent.
        var maxTicks = (long)(options.ProposalTimeout.TotalSeconds / 2 * time.TimestampFrequency);
        var answerTicks = Math.Min(Volatile.Read(ref _answerTicks) * 3 / 2, maxTicks);
        var sent = new List<PendingCommand>(batch.Count);
        foreach (var pending in batch)
        {
            if (pending.IsTooLateFor(now + answerTicks))
                _tooLate(pending);
            else if (pending.TryBeginSend(now, epoch))
                sent.Add(pending);
        }

        return sent;
    }

    private void Answered(List<PendingCommand> sent, GroupResponse response)
    {
        var skippedFrom = sent.Count - Math.Clamp(response.Skipped, 0, sent.Count);
        for (var i = response.Answer == Answer.Ok ? skippedFrom : 0; i < sent.Count; i++)
        {
            sent[i].Refused();
            if (response.TooLate && i >= skippedFrom && sent[i].InDoubt == 0)
                _tooLate(sent[i]);
        }

        if (response.Answer != Answer.Ok)
            return;
        foreach (var deferred in response.Deferred)
        {
            if (deferred >= 0 && deferred < skippedFrom)
                sent[deferred].Refused();
        }
    }

    private TimeSpan TimeLeft(long now, long deadline) =>
        TimeSpan.FromMilliseconds(Math.Clamp(time.GetElapsedTime(now, deadline).TotalMilliseconds, 1, int.MaxValue));

    private sealed class LocalProposal(PendingCommand pending, ProposalRouter router) : IProposal
    {
        public ReadOnlyMemory<byte> Encoded => pending.Encoded;

        public bool TryTake(long resultAt)
        {
            if (pending.IsTooLateFor(resultAt))
            {
                router._tooLate(pending);
                return false;
            }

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

        // The caller gets the result when this member applies the entry.
        public void End(long committed) => pending.AwaitedIndex = committed;
    }
}
