using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Reads;

/// <summary>
/// Gets read indexes for this replica (SAFETY 6). A read index is the leader's last committed or offered entry. A
/// quorum must confirm the leader after the request was sent (SAFETY S4). All waiting callers share one request. A
/// caller never joins a request that was sent already. On a long link, several are under way.
/// </summary>
/// <param name="options">The group's options.</param>
/// <param name="localId">This member.</param>
/// <param name="engine">Knows the leader. Returns the read index if this member is the leader.</param>
/// <param name="tenure">Cancels a request when its receiver is not the leader any more.</param>
/// <param name="peers">The other members.</param>
/// <param name="time">The clock.</param>
/// <param name="byLease">
/// If true, a leader that holds a lease may answer without asking the other members. A lease that is held after the request arrived proves as much as a confirmation by a quorum
/// (<see cref="Rules.LeaseRule"/>).
/// </param>
internal sealed class ReadIndexSource(
    RaftGroupOptions options, string localId, IConsensusEngine engine, LeaderTenure tenure, GroupPeers peers, TimeProvider time, bool byLease) : IAsyncDisposable
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);

    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _gate = new();
    private TaskCompletionSource? _gathering;
    private TaskCompletionSource? _idle;

    /// <summary>The number of loops that ask. Each has one request under way at most.</summary>
    private int _asking;

    /// <summary>What the link to the leader allows, or on the leader those to a majority.</summary>
    /// <remarks>
    /// A follower that only writes measures nothing, because commands wait for disks. It would keep a slow answer from
    /// its start, and take a short link for a long one. So the leader's measurement counts if it is shorter.
    /// </remarks>
    public Overlap Overlap => engine.Leader is not { } leader ? default
        : !peers.TryGetValue(leader, out var channel) ? engine.Overlap
        : engine.LinkToLeader is { } reported && reported < channel.RoundTrip ? new(reported)
        : new(channel.RoundTrip ?? default);

    /// <inheritdoc cref="RaftGroup.ReadBarrierAsync"/>
    public ValueTask WaitAsync(CancellationToken cancellationToken)
    {
        Task round;
        lock (_gate)
        {
            if (_gathering is null)
            {
                _gathering = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                if ((_asking == 0 ? default : Overlap) is var overlap && _asking < overlap.Depth)
                    _ = AskUntilNobodyWaitsAsync(overlap.PauseAt(_asking++));
            }

            round = _gathering.Task;
        }

        return new ValueTask(cancellationToken.CanBeCanceled ? round.WaitAsync(cancellationToken) : round);
    }

    /// <summary>Waits until an entry is applied that may only be offered. The next leader may never have it.</summary>
    /// <returns>False if the leader has changed.</returns>
    public async ValueTask<bool> TryWaitForOfferedAsync(long index, CancellationToken leadership, CancellationToken cancellationToken)
    {
        if (index <= engine.AppliedIndex)
            return true;
        using var either = new Deadline(Timeout.InfiniteTimeSpan, time, leadership, cancellationToken);
        try
        {
            await engine.WaitForApplyAsync(index, either.Token).ConfigureAwait(false);
            return true;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return false;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        Task asking;
        lock (_gate)
            asking = _asking == 0 ? Task.CompletedTask : (_idle = new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        await asking.ConfigureAwait(false);
        _stopping.Dispose();
    }

    private async Task AskUntilNobodyWaitsAsync(TimeSpan pause)
    {
        // Return to the caller first, so that it releases its lock and more callers can join this round.
        await Task.Delay(pause, time).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        while (true)
        {
            TaskCompletionSource round;
            lock (_gate)
            {
                if (_gathering is null)
                {
                    if (--_asking == 0)
                        _idle?.TrySetResult();
                    return;
                }

                round = _gathering;
                _gathering = null;
            }

            var began = time.GetTimestamp();
            try
            {
                try
                {
                    await AskAsync().ConfigureAwait(false);
                }
                catch (GroupUnavailableException) when (WasPausedSince(began))
                {
                    await AskAsync().ConfigureAwait(false);
                }

                round.SetResult();
            }
            catch (Exception e)
            {
                round.SetException(e as GroupUnavailableException ?? Unavailable(e));
            }
        }
    }

    /// <summary>True if the time limit has passed while this process was paused.</summary>
    private bool WasPausedSince(long began) => time.GetElapsedTime(began) > options.ReadTimeout + Deadline.MaxTimerDelay;

    private async Task AskAsync()
    {
        using var either = new Deadline(options.ReadTimeout, time, _stopping.Token, default);
        Exception? last = null;
        long? confirmed = null;
        while (true)
        {
            try
            {
                var present = tenure.Token;
                confirmed = await TryGetIndexAsync(present, either.Token).ConfigureAwait(false);
                if (confirmed is { } index && await TryWaitForOfferedAsync(
                    index, index > engine.CommitIndex ? present : default, either.Token).ConfigureAwait(false))
                {
                    return;
                }

                confirmed = null;
            }
            catch (Exception e) when (e is NotLeaderException or PeerUnavailableException)
            {
                last = e;
            }
            catch (OperationCanceledException e)
            {
                throw confirmed is { } index && !_stopping.IsCancellationRequested ? Behind(index, e) : Unavailable(last ?? e);
            }

            try
            {
                await Task.Delay(RetryDelay, time, either.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException e)
            {
                throw Unavailable(last ?? e);
            }
        }
    }

    /// <returns>The read index; null if no leader is known, or if the leader did not confirm itself.</returns>
    private async ValueTask<long?> TryGetIndexAsync(CancellationToken present, CancellationToken cancellationToken)
    {
        if (engine.Leader is not { } leader)
            return null;
        if (leader == localId)
        {
            var leadership = engine.Leadership ?? throw new NotLeaderException();
            return byLease && engine.TryGetLeaseIndex(leadership, out var index)
                ? index
                : await engine.GetReadIndexAsync(leadership, cancellationToken).ConfigureAwait(false);
        }

        if (!peers.TryGetValue(leader, out var channel))
            return null;
        var request = new GroupRequest { ReadIndex = new ReadIndex { ByLease = byLease, Term = engine.IsAdmitted ? engine.Term : 0 } };
        using var either = new Deadline(Timeout.InfiniteTimeSpan, time, present, cancellationToken);
        try
        {
            var response = await channel.CallAsync(request, engine.RequestTimeout, either.Token).ConfigureAwait(false);
            return response.Answer == Answer.Ok ? engine.Learn(response) : null;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return null;
        }
    }

    private GroupUnavailableException Behind(long index, Exception cause) => new(
        $"This member of group '{options.Name}' is behind: it needs entry {index} for this read, but has applied only entry {engine.AppliedIndex} within {options.ReadTimeout}. Reads work again when the member has caught up.", cause);

    private GroupUnavailableException Unavailable(Exception cause) => _stopping.IsCancellationRequested ? new($"This member's replica of group '{options.Name}' was closed during the read.", cause) : new(
        $"No leader of group '{options.Name}' was confirmed by a majority within {options.ReadTimeout}; known leader: {engine.Leader ?? "none"}, term {engine.Term}. "
        + "Reads work again when a majority of the members can reach each other.",
        cause);
}
