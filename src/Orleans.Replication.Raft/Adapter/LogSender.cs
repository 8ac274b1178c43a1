using System.Runtime.CompilerServices;
using DotNext.Net.Cluster;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Sends the leader's log to one member, as its <see cref="PeerProgress"/> decides. New entries are sent at once, on a
/// long link also while others are under way. Entries that have to wait follow together in the next message. So a member that is
/// slow or far behind delays no other member (SAFETY S6, S7).
/// </summary>
internal sealed class LogSender(
    PeerMember member, PeerProgress progress, GroupLog log, SnapshotTransfers snapshots, ILeader leader, MessageScale scale,
    TimeProvider time)
{
    /// <summary>True while one message can take longer than an election timeout (<see cref="MessageScale"/>).</summary>
    public bool IsScaled => scale.Factor > 1 || snapshots.IsScaled;

    /// <summary>Starts to send the log, if this is a new leadership.</summary>
    public void Begin(LeaderTerm leadership)
    {
        if (progress.TryBegin(leadership))
            Send(SendReason.Entries, isRetry: true);
    }

    /// <summary>Sends the new entries.</summary>
    public void SendEntries() => Send(SendReason.Entries);

    /// <summary>Sends the commit index, if the member does not know it.</summary>
    public void SendCommitIndex() => Send(SendReason.CommitIndex);

    /// <summary>Sends a message even if there is nothing new. Also tries again after a failure.</summary>
    public void SendHeartbeat() => Send(SendReason.Heartbeat, isRetry: true);

    /// <summary>
    /// Pads the messages until one is answered. If only small messages reach the leader, it gets no commands, and has no
    /// entries that could stall. The padded messages stall instead (<see cref="PeerProgress.IsStalled"/>).
    /// </summary>
    public void Probe()
    {
        progress.SetProbing(true);
        Send(SendReason.Heartbeat);
    }

    /// <summary>Call this when the member has answered a heartbeat. Then a message that has failed is sent again.</summary>
    /// <param name="term">The leader's term.</param>
    /// <param name="flushedBefore">The result of <see cref="PeerProgress.FlushedIndexIn"/> before the heartbeat was sent.</param>
    /// <param name="lastIndex">The last entry in the member's log.</param>
    /// <param name="commitIndex">The last entry that the member knows to be committed.</param>
    public void OnHeartbeat(long term, long flushedBefore, long lastIndex, long commitIndex)
    {
        // If entries are missing that the member has acknowledged, its disk was emptied.
        if (lastIndex < flushedBefore)
            progress.TakeBack(term, Math.Max(lastIndex, 0));
        progress.LowerCommit(commitIndex);
        Send(SendReason.CommitIndex, isRetry: true);
    }

    private void Send(SendReason reason, bool isRetry = false)
    {
        if (progress.Want(reason, isRetry))
            _ = RunAsync();
    }

    /// <summary>Sends messages until there is no reason for another one. The first message is sent on the caller's thread.</summary>
    private async Task RunAsync()
    {
        try
        {
            while (progress.TryTake(out var message))
                await SendAsync(message).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            progress.Fail();
            Report(e);
        }
    }

    private void Report(Exception failure)
    {
        scale.Reset();
        if (failure is not (MemberUnavailableException or OperationCanceledException))
            leader.OnLogFailed(failure);
        leader.Wake();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(NextMessage message)
    {
        var (reason, leadership, next, toldCommit, isProbe, _) = message;

        // This code may run on the thread that receives the messages of all groups. It must not wait for the disk.
        var factor = scale.Factor;
        if (factor > 1 || !log.IsInMemory(next))
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);

        // The log returns nothing if the leadership has ended.
        if (log.ReadAsLeader(leadership, member.Peer.Id, next, factor) is not { } read)
            return;
        if (read.Entries is not { } entries)
        {
            SendSnapshot(leadership, read.Previous.Index);
            return;
        }

        var isHeartbeat = reason == SendReason.Heartbeat;
        if (entries.Count == 0 && !isProbe && !isHeartbeat && (reason != SendReason.CommitIndex || read.Committed <= toldCommit))
            return;
        var exchange = ExchangeAsync(message, (read.Previous, read.Committed), entries, factor);
        if (member.Overlap is { IsUseful: true } overlap && !isProbe && !member.IsSendingPieces
            && entries.Sum(entry => entry.Payload.Length) is var bytes
            && progress.TryGoAhead(read.Previous.Index + entries.Count, read.Committed, bytes, 2 * overlap.Depth))
        {
            _ = EndAheadAsync(exchange, bytes);
        }
        else
        {
            await exchange.ConfigureAwait(false);
        }
    }

    private async Task EndAheadAsync(ValueTask exchange, long bytes)
    {
        try
        {
            await exchange.ConfigureAwait(false);
            progress.EndAhead(bytes, hasFailed: false);
        }
        catch (Exception e)
        {
            progress.EndAhead(bytes, hasFailed: true);
            Report(e);
        }

        Send(SendReason.None);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ExchangeAsync(
        NextMessage message, (LogEntryId Previous, long Committed) read, IReadOnlyList<ReceivedEntry> entries, int factor)
    {
        var (reason, leadership, _, _, isProbe, isBehind) = message;
        var (turn, began) = (isBehind ? Turn.Behind : Turn.Alone, time.GetTimestamp());
        var response = await member.AppendAsync(
            leadership, read.Previous, entries, read.Committed, reason == SendReason.Heartbeat, isProbe, turn)
            .ConfigureAwait(false);
        if (isProbe)
            progress.SetProbing(false);
        if (response.Term > leadership.Term)
        {
            leader.OnHigherTerm(member.Peer.Id, response.Term);
        }
        else if (response.Result == 0)
        {
            // The previous entry is missing there, or differs. Try again with earlier entries (Raft §5.3).
            progress.TakeBack(leadership.Term, Math.Clamp(response.LastIndex, 0, Math.Max(read.Previous.Index - 1, 0)));
            Send(SendReason.Heartbeat);
        }
        else
        {
            var last = read.Previous.Index + entries.Count;

            // Only a message that ends before the commit index is full, and delays no write.
            if (last < read.Committed)
                scale.Measure(factor, time.GetElapsedTime(began), member.PieceRoundTrip);
            else
                scale.Reset();
            Acknowledge(leadership, last, read.Committed);
            snapshots.OnAcknowledged(last, read.Committed);
            if (last < log.LastEntryIndex)
                Send(SendReason.Entries);
        }
    }

    /// <summary>Starts or continues the transfer of a snapshot. Does not wait, because snapshots have their own connection.</summary>
    private void SendSnapshot(LeaderTerm leadership, long minIndex) => snapshots.Ensure(leadership, minIndex, index =>
    {
        Acknowledge(leadership, index, toldCommit: 0);
        SendHeartbeat();
    });

    private void Acknowledge(LeaderTerm leadership, long index, long toldCommit)
    {
        if (progress.Acknowledge(leadership.Term, index, toldCommit))
            leader.Commit(leadership);
    }
}
