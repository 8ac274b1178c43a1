using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Log;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Sends the log to one learner, during one leadership. The engine does not know the learner, because a
/// learner does not count for a majority. So this class also sends the heartbeats.
/// </summary>
internal sealed class LearnerLink : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping;
    private readonly Task _running;

    /// <param name="learner">The learner, with its own channels. They are closed with this object.</param>
    /// <param name="cancellationToken">Ends the heartbeats before the leadership ends.</param>
    public LearnerLink(PeerMember learner, LeaderTerm leadership, Loops loops, CancellationToken cancellationToken)
    {
        Learner = learner;
        Leadership = leadership;
        _stopping = CancellationTokenSource.CreateLinkedTokenSource(leadership.Ended, cancellationToken);
        _running = loops.Run($"heartbeats to {learner.Peer.Id}", token => RunAsync(loops.Time, token), _stopping.Token);
    }

    public PeerMember Learner { get; }

    public LeaderTerm Leadership { get; }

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
        Learner.Log.Begin(Leadership);
        while (!cancellationToken.IsCancellationRequested)
        {
            await Task.Delay(Learner.MinElectionTimeout * ClusterTiming.HeartbeatPart, time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Learner.Log.SendHeartbeat();

            // That heartbeat waits for the message under way, and the learner would lose its leader meanwhile.
            if (Learner.Log.IsScaled && !cancellationToken.IsCancellationRequested)
                _ = Learner.ConfirmAsync(Leadership);
        }
    }
}
