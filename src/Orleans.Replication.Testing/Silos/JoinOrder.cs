using Orleans.Runtime;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// Lets the silos of a cluster write their status to the membership table one after the other. Writes at the same time
/// conflict, and Orleans then waits for seconds before it tries again.
/// </summary>
/// <param name="turn">Shared by the silos. It has one permit.</param>
internal sealed class JoinOrder(SemaphoreSlim turn) : ILifecycleParticipant<ISiloLifecycle>
{
    private int _hasTurn;

    public void Participate(ISiloLifecycle observer)
    {
        // The stages in which Orleans writes Joining and Active. Other stages may wait for other silos.
        foreach (var stage in new[] { ServiceLifecycleStage.AfterRuntimeGrainServices, ServiceLifecycleStage.BecomeActive })
        {
            // A start that fails in the stage releases the turn when it is stopped.
            observer.Subscribe(nameof(JoinOrder), stage - 1, TakeAsync, ReleaseAsync);
            observer.Subscribe(nameof(JoinOrder), stage + 1, ReleaseAsync);
        }
    }

    private async Task TakeAsync(CancellationToken cancellationToken)
    {
        await turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        _hasTurn = 1;
    }

    private Task ReleaseAsync(CancellationToken cancellationToken)
    {
        if (Interlocked.Exchange(ref _hasTurn, 0) == 1)
            turn.Release();
        return Task.CompletedTask;
    }
}
