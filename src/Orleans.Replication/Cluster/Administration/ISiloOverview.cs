using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Describes silos for the dashboard and the tool.</summary>
internal interface ISiloOverview
{
    /// <summary>True while the data folder of this silo, or the folder of one of its groups, is gone.</summary>
    bool HasLostFolder { get; }

    /// <exception cref="ReplicationUnavailableException">The silo has not started yet.</exception>
    Task<SiloOverview> DescribeAsync(OverviewRequest request, CancellationToken cancellationToken);

    /// <summary>Returns the members, and Orleans' other silos, ordered by name. Asks no silo.</summary>
    IReadOnlyList<ListedSilo> AddSilosWithoutReplicas(IReadOnlyList<ListedSilo> members);

    /// <summary>Asks a member, which may be this silo, for its overview.</summary>
    Task<AdminResponse> AskAsync(string peerId, CancellationToken cancellationToken);

    /// <summary>Finds Orleans' names of the members, by peer id. Leaves out those that are unknown. Needs no majority.</summary>
    Task<Dictionary<string, string>> FindNamesAsync(CancellationToken cancellationToken);
}
