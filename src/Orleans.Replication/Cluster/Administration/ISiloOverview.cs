using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Describes this silo for the dashboard, which may run on another silo.</summary>
internal interface ISiloOverview
{
    /// <exception cref="ReplicationUnavailableException">The silo has not started yet.</exception>
    Task<SiloOverview> DescribeAsync(CancellationToken cancellationToken);
}
