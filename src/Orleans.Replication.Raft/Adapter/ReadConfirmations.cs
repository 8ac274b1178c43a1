using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Confirms the leader for a read (SAFETY 6). It first asks only the nearest voters that make a majority, and several
/// such questions may be under way. If one of these voters is late, a round of the engine asks all.
/// </summary>
internal sealed class ReadConfirmations(EngineContext engine, MemberSet members)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(20);

    /// <summary>Completes when a majority has accepted a message of this leadership that was sent after the call.</summary>
    /// <exception cref="NotLeaderException">The leadership has ended.</exception>
    public async ValueTask ConfirmAsync(LeaderTerm leadership, CancellationToken cancellationToken)
    {
        var sentBefore = engine.Lease.Sent;
        engine.Quiescence.BeginWaiting();
        try
        {
            var isAsked = await TryAskNearestAsync(leadership, cancellationToken).ConfigureAwait(false);

            // SAFETY S18: the wait for a round may end too early. So check that a majority has answered (Raft §8).
            for (; !leadership.HasEnded; isAsked = true)
            {
                if (isAsked && engine.Lease.IsConfirmedAfter(leadership, sentBefore, engine.Members))
                    return;
                await engine.Cluster.ForceReplicationAsync(cancellationToken).ConfigureAwait(false);
            }

            throw new NotLeaderException();
        }
        catch (Exception e) when (e is not (OperationCanceledException or NotLeaderException))
        {
            throw new NotLeaderException(e);
        }
        finally
        {
            engine.Quiescence.EndWaiting();
        }
    }

    private async ValueTask<bool> TryAskNearestAsync(LeaderTerm leadership, CancellationToken cancellationToken)
    {
        var nearest = members.FindNearestMajority();
        if (nearest.Length == 0)
            return false;
        var answers = Array.ConvertAll(nearest, voter => voter.ConfirmAsync(leadership));
        await Task.WhenAll(answers).WaitAsync((2 * nearest[^1].Overlap.RoundTrip) + Patience, engine.Setup.Time, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        for (var i = 0; i < nearest.Length; i++)
        {
            if (!answers[i].IsCompleted)
                nearest[i].Contact.OnLate();
        }

        return true;
    }
}
