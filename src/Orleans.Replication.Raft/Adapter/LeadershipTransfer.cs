using System.Diagnostics.CodeAnalysis;
using DotNext.Net.Cluster;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Runtime;
using NotLeaderException = Orleans.Replication.Raft.Model.NotLeaderException;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Transfers leadership to a successor (Raft thesis §3.10). The voters do not wait until their promises to the old leader have ended
/// (<see cref="VotePromise.Reserve"/>). So the group is without a leader for some tens of milliseconds.
/// <code>
/// Idle --> CatchingUp     the successor gets the whole log, and appends pause
///      --> Reserving      the lease is given up, and the voters are asked to vote only for the successor
///      --> SteppedDown    the successor starts its election
///      --> Idle           also after a failure in any phase
/// </code>
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle, and a late caller may still use it.")]
internal sealed class LeadershipTransfer(EngineContext engine, MemberSet members)
{
    private static readonly TimeSpan CatchUpInterval = TimeSpan.FromMilliseconds(5);

    /// <summary>Held during a transfer. Two at the same time would reserve the voters for different successors.</summary>
    private readonly SemaphoreSlim _turn = new(1, 1);
    private Phase _phase;

    private enum Phase
    {
        Idle,
        CatchingUp,
        Reserving,
        SteppedDown,
    }

    /// <inheritdoc cref="IConsensusEngine.TransferLeadershipAsync"/>
    public async Task RunAsync(LeaderTerm leadership, string? to, CancellationToken cancellationToken)
    {
        await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            leadership.ThrowIfEnded();
            if (to == engine.LocalId)
                return;
            var successor = await PrepareAsync(leadership, to, cancellationToken).ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            await engine.Cluster.StepDownAsync(leadership, cancellationToken).ConfigureAwait(false);
            _phase = Phase.SteppedDown;

            // Do not cancel this with the caller. The voters would wait for a successor that does not know that it can start.
            if (successor is not null)
                await TryHoldElectionAsync(successor, leadership, successor.Peer.Id, engine.Stopping).ConfigureAwait(false);
        }
        finally
        {
            if (_phase is Phase.CatchingUp or Phase.Reserving)
                engine.Log.ResumeAppends();
            _phase = Phase.Idle;
            _turn.Release();
        }
    }

    /// <inheritdoc cref="IConsensusEngine.FindSuccessor"/>
    public string? FindSuccessor(LeaderTerm leadership) => engine.Members.Voters
        .Where(voter => voter.Id != engine.LocalId && members.HasHeardFrom(voter.Id))
        .MaxBy(voter => (members.FindVoter(voter.Id)?.Progress.FlushedIndexIn(leadership.Term) ?? 0, Random.Shared.Next()))
        ?.Id;

    private static GroupUnavailableException Unreachable(string member) =>
        new($"Member '{member}' cannot be reached, or does not follow this leader.");

    /// <returns>
    /// The successor. Null if the caller has not chosen one, and no voter can take over at once. Then any voter can win the next election.
    /// </returns>
    private async Task<PeerMember?> PrepareAsync(LeaderTerm leadership, string? to, CancellationToken cancellationToken)
    {
        if ((to ?? FindSuccessor(leadership)) is not { } id)
            return null;
        try
        {
            if (!engine.Members.IsVoter(id) || members.FindVoter(id) is not { } successor)
                throw new ArgumentException($"'{id}' is not a voter of group '{engine.Options.Name}'.", nameof(to));
            if (!members.HasHeardFrom(id))
                throw Unreachable(id);
            await CatchUpAsync(successor, leadership, cancellationToken).ConfigureAwait(false);
            await ReserveAsync(successor, leadership, cancellationToken).ConfigureAwait(false);
            return successor;
        }
        catch (Exception e) when (to is null && e is GroupUnavailableException or ArgumentException)
        {
            return null;
        }
    }

    /// <summary>
    /// Waits a short time until the successor has the whole log. Under load, every voter is slightly behind. So when the successor has
    /// all committed entries, this leader stops accepting writes. Other voters would not vote for a successor that lacks an entry.
    /// </summary>
    private async Task CatchUpAsync(PeerMember successor, LeaderTerm leadership, CancellationToken cancellationToken)
    {
        Advance(Phase.Idle, Phase.CatchingUp);
        var patience = engine.Options.MinElectionTimeout + successor.Contact.Measure(pace => pace.DiskAllowance);
        for (var left = patience; ; left -= CatchUpInterval)
        {
            leadership.ThrowIfEnded();
            var flushed = successor.Progress.FlushedIndexIn(leadership.Term);
            if (flushed >= engine.Log.LastCommittedEntryIndex && flushed >= engine.Log.PauseAppends(leadership))
                return;
            if (left <= TimeSpan.Zero)
            {
                throw new GroupUnavailableException(
                    $"Member '{successor.Peer.Id}' does not have the whole log: it has entry {flushed}, and the last entry is "
                    + $"{engine.Log.LastEntryIndex}. Retry when it has caught up.");
            }

            await Task.Delay(CatchUpInterval, engine.Setup.Time, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task ReserveAsync(PeerMember successor, LeaderTerm leadership, CancellationToken cancellationToken)
    {
        Advance(Phase.CatchingUp, Phase.Reserving);

        // In this term, the lease does not start again, even if the transfer fails (SAFETY S9).
        engine.Lease.GiveUp(leadership);

        // Ask the successor first. If it cannot be reached, the other voters must not wait for it.
        var id = successor.Peer.Id;
        if (!await TryHoldElectionAsync(successor, leadership, id, cancellationToken).ConfigureAwait(false))
            throw Unreachable(id);
        leadership.ThrowIfEnded();
        engine.Promise.Reserve(leadership.Term, id);

        // Do not wait for members that do not answer. They keep their promises, and cannot disturb the election.
        await Task.WhenAll(members.OtherVoters
            .Where(member => member != successor && member.IsHeardWithin(engine.Options.MinElectionTimeout))
            .Select(member => TryHoldElectionAsync(member, leadership, id, cancellationToken))).ConfigureAwait(false);
    }

    /// <returns>False if the member cannot be reached, or does not follow this leader.</returns>
    private async Task<bool> TryHoldElectionAsync(
        PeerMember member, LeaderTerm leadership, string successor, CancellationToken cancellationToken)
    {
        Invariant.Holds(
            !engine.Lease.IsPossible(leadership), "A leader gives up its lease before it ends the promise of a voter.");
        try
        {
            return await member.HoldElectionAsync(leadership, successor, _phase == Phase.SteppedDown, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (MemberUnavailableException)
        {
            return false;
        }
    }

    private void Advance(Phase from, Phase to)
    {
        Invariant.Holds(_phase == from, "The phases of a transfer follow each other, one transfer at a time.");
        _phase = to;
    }
}
