using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// Stops a starting silo whose Orleans connections use libp2p while those of a running silo do not, or the other way round. Such silos cannot connect. Orleans would only report that it cannot reach
/// an address.
/// </summary>
/// <remarks>
/// When all silos restart with another setting, the table still has their earlier incarnations. Each silo declares its own ones dead. So the check waits before it fails.
/// </remarks>
internal sealed class SameTransport(
    IMembershipTable table, ILocalSiloDetails self, IOptions<ClusterMembershipOptions> membership,
    [SiloClock] TimeProvider time) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(250);

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle observer)
    {
        ArgumentNullException.ThrowIfNull(observer);
        observer.Subscribe(nameof(SameTransport), ReplicationStages.BeforeJoin, CheckAsync);
    }

    private async Task CheckAsync(CancellationToken cancellationToken)
    {
        var usesLibp2p = PeerAddress.IsPeer(self.SiloAddress.Endpoint.Address);
        for (var start = time.GetTimestamp(); await FindOtherAsync(usesLibp2p, cancellationToken).ConfigureAwait(false) is { } other;)
        {
            if (time.GetElapsedTime(start) > Patience)
            {
                throw new ReplicationConfigurationException(
                    $"Orleans' connections use libp2p on {(usesLibp2p ? $"this silo, but not on silo {other}" : $"silo {other}, but not on this silo")}. Call UseLibp2pTransport() on every silo of the cluster, or on none. "
                    + "To change it, stop all silos first.");
            }

            await Task.Delay(RetryDelay, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Finds a running silo with the other setting; null if there is none. Also null if the table cannot be read: then the silo starts without this check.</summary>
    private async Task<SiloAddress?> FindOtherAsync(bool usesLibp2p, CancellationToken cancellationToken)
    {
        MembershipTableData rows;
        try
        {
            rows = await table.ReadAllAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationException)
        {
            return null;
        }

        var oldest = time.GetUtcNow().UtcDateTime - (membership.Value.IAmAliveTablePublishTimeout * membership.Value.NumMissedTableIAmAliveLimit);
        return rows.Members.Select(row => row.Item1)
            .FirstOrDefault(entry => entry.Status == SiloStatus.Active && entry.IAmAliveTime > oldest && PeerAddress.IsPeer(entry.SiloAddress.Endpoint.Address) != usesLibp2p)?.SiloAddress;
    }
}
