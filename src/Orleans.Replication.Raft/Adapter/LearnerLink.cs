using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Sends the log to one learner, while this member is the leader in one term. The engine does not know the learner, because a
/// learner does not count for a majority. So this class also sends the heartbeats.
/// </summary>
internal sealed class LearnerLink : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping;
    private readonly Task _running;

    /// <param name="learner">The learner, with its own channels. They are closed with this object.</param>
    /// <param name="leadership">Ends the heartbeats.</param>
    public LearnerLink(PeerMember learner, long term, Loops loops, CancellationToken leadership)
    {
        Learner = learner;
        Term = term;
        _stopping = CancellationTokenSource.CreateLinkedTokenSource(leadership);
        _running = loops.Run($"heartbeats to {learner.Peer.Id}", token => RunAsync(loops.Time, token), _stopping.Token);
    }

    public PeerMember Learner { get; }

    /// <summary>The term of the leader.</summary>
    public long Term { get; }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(false);
        await Learner.CloseAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    private async Task RunAsync(TimeProvider time, CancellationToken cancellationToken)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        Learner.Log.Begin(Term);
        while (!cancellationToken.IsCancellationRequested)
        {
            await Task.Delay(Learner.MinElectionTimeout * ClusterTiming.HeartbeatPart, time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Learner.Log.SendHeartbeat();
        }
    }
}
