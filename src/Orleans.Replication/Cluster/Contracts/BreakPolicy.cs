using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// Decides whether this silo refuses a break, or only warns of it. A development build without a setting follows the cluster:
/// it refuses if a production build has ever run there. Thread-safe.
/// </summary>
/// <param name="host">Null on a silo without a replica.</param>
internal sealed class BreakPolicy(
    IOptions<RaftReplicationOptions> options, DevelopmentMode development, DataRoutes routes, ILocalReplicas? host = null)
{
    private static readonly byte[] NoteKey = ContractTable.ProductionNote.Key.ToArray();

    private volatile bool _hasSeenNote;

    /// <summary>False if no answer of the cluster can make this silo refuse.</summary>
    public bool MayRefuse => options.Value.RefuseBreakingChanges || FollowsCluster;

    /// <summary>The decision, from what this silo knows without a request.</summary>
    public bool Refuses => options.Value.RefuseBreakingChanges || (FollowsCluster && (_hasSeenNote || ReplicaHasNote()));

    private bool FollowsCluster => development.IsActive && !options.Value.IsAssigned(nameof(options.Value.RefuseBreakingChanges));

    /// <summary>Like <see cref="Refuses"/>, but asks the leader. Without an answer, the replica of this silo decides.</summary>
    /// <exception cref="ReplicationUnavailableException">The group has not answered, and this silo has no replica.</exception>
    public async Task<bool> RefusesAsync(CancellationToken cancellationToken)
    {
        var group = routes.ClientOf(ReplicationGroups.Default);
        if (!FollowsCluster || Refuses || (host is not null && !group.HasLeader))
            return Refuses;
        try
        {
            if (await group.FindAsync(ContractTable.TableName, NoteKey, cancellationToken).ConfigureAwait(false) is not null)
                _hasSeenNote = true;
        }
        catch (ReplicationUnavailableException) when (host is not null)
        {
            // A developer's silo must start without a majority.
        }

        return Refuses;
    }

    /// <summary>Returns the <see cref="ContractTable.ProductionNote"/>, if this is the first production build.</summary>
    public ContractTable.Change[] PlanNote(CatalogContracts noted)
    {
        // Only a silo with a replica may begin the table.
        var isDue = !development.IsActive && !noted.HasRunProduction && (host is not null || noted.Version > 0);
        return isDue ? [ContractTable.ProductionNote] : [];
    }

    private bool ReplicaHasNote()
    {
        try
        {
            using var table = host?.Find(ReplicationGroups.Default)?.OpenSnapshot(ContractTable.TableName);
            if (table?.TryGet(NoteKey, out _) == true)
                _hasSeenNote = true;
        }
        catch (GroupUnavailableException)
        {
            // The replica is not in service.
        }

        return _hasSeenNote;
    }
}
