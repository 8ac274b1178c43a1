using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Waits until the replicas have all writes that were acknowledged while this silo was down. Otherwise the silo would serve old states after its start.
/// </summary>
internal sealed partial class CatchUp(ILogger logger)
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>Waits for all groups. Logs a warning and returns after <paramref name="timeout"/>.</summary>
    /// <exception cref="ReplicationUnavailableException">A replica is out of service, so waiting cannot help.</exception>
    public Task WaitAsync(IEnumerable<RaftGroup> groups, TimeSpan timeout, CancellationToken cancellationToken) =>
        timeout == TimeSpan.Zero ? Task.CompletedTask : Task.WhenAll(groups.Select(group => WaitAsync(group, timeout, cancellationToken)));

    private static async Task<bool> TryBarrierAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        try
        {
            await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (GroupUnavailableException) when (group.GetStatus().Fault is null)
        {
            return false;
        }
        catch (GroupUnavailableException error)
        {
            throw new ReplicationUnavailableException(error.Message);
        }
    }

    private async Task WaitAsync(RaftGroup group, TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        try
        {
            while (!await TryBarrierAsync(group, deadline.Token).ConfigureAwait(false))
                await Task.Delay(RetryDelay, deadline.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            var status = group.GetStatus();
            var reason = status.WaitsFor ?? $"Reads that need the leader wait until enough peers are up: {group.NeededVoters}.";
            LogGaveUp(group.Name, timeout, status.Leader ?? "none", reason);
        }
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "Group '{Group}' did not catch up within {Timeout}; its leader: {Leader}. The silo starts anyway. {Reason}")]
    private partial void LogGaveUp(string group, TimeSpan timeout, string leader, string reason);
}
