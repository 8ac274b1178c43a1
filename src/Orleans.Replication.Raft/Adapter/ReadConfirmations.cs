using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Confirms the leader for a read (SAFETY 6). It first asks only the nearest voters that make a majority, and several
/// such questions may be under way. If one of these voters is late, a round of the engine asks all.
/// </summary>
internal sealed class ReadConfirmations(EngineContext engine, MemberSet members)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(20);

    /// <summary>Completes when a majority has accepted a message of this term that was sent after the call.</summary>
    /// <exception cref="NotLeaderException">This member does not lead in this term any more.</exception>
    public async ValueTask ConfirmAsync(long term, CancellationToken cancellationToken)
    {
        var called = engine.Setup.LeaseClock.GetTimestamp();
        engine.Quiescence.BeginWaiting();
        try
        {
            var isAsked = await TryAskNearestAsync(term, cancellationToken).ConfigureAwait(false);

            // SAFETY S18: the wait for a round may end too early. So check that a majority has answered (Raft §8).
            for (; engine.Term == term; isAsked = true)
            {
                if (isAsked && engine.Lease.IsConfirmedSince(term, called, engine.Members))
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

    private async ValueTask<bool> TryAskNearestAsync(long term, CancellationToken cancellationToken)
    {
        var nearest = members.FindNearestMajority();
        if (nearest.Length == 0)
            return false;
        var answers = Array.ConvertAll(nearest, voter => voter.ConfirmAsync(term));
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
