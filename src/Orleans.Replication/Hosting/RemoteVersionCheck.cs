using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Refuses the start of a silo without replicas in a cluster below <see cref="ClusterVersions.Oldest"/>. This silo would use formats
/// that the other silos may not read, and its gateway would refuse clients without a token.
/// </summary>
internal sealed class RemoteVersionCheck(AccessClient access, [SiloClock] TimeProvider time) : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>Members with this release upgrade the version within seconds after they have a leader.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    /// <remarks>With another clustering provider, the first member answers only after the silo has joined.</remarks>
    public void Participate(ISiloLifecycle observer)
    {
        observer.Subscribe(nameof(RemoteVersionCheck), ReplicationStages.BeforeJoin, CheckAsync);
        observer.Subscribe(nameof(RemoteVersionCheck), ReplicationStages.ChecksEnd, CheckAsync);
    }

    private async Task CheckAsync(CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        while (access.ClusterVersion is > 0 and < ClusterVersions.Oldest)
        {
            var hadAnswer = await TryAskAsync(cancellationToken).ConfigureAwait(false);
            if (access.ClusterVersion >= ClusterVersions.Oldest)
                return;
            if (!hadAnswer)
                began = time.GetTimestamp();
            if (time.GetElapsedTime(began) > Patience)
                throw new ReplicationConfigurationException(ClusterVersions.RefuseBesideOlder("a silo with a replica"));
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Reads no records. Each answer contains the cluster version.</summary>
    private async Task<bool> TryAskAsync(CancellationToken cancellationToken)
    {
        try
        {
            var probe = new ScanRequest { Table = AccessClient.ProbedTable };
            await access.ScanAsync(ReplicationGroups.Default, probe, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (ReplicationUnavailableException)
        {
            return false;
        }
    }
}
