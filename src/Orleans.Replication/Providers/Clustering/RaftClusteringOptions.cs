using Orleans.Replication;

namespace Orleans.Configuration;

/// <summary>Options for the membership table in a Raft group.</summary>
public sealed class RaftClusteringOptions
{
    /// <summary>The group that stores the table. Must be the same on every silo of the cluster. Default: <c>"default"</c>.</summary>
    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>
    /// Whether the Raft directory is the default grain directory, unless the application registers one. With false, Orleans' own
    /// directory is used, which can activate a grain twice. To change this value, stop all silos. Default: true.
    /// </summary>
    public bool UseRaftDirectory { get; set; } = true;

    /// <summary>
    /// Whether this silo votes at once against a silo whose process has exited, without waiting for missed probes. A process has exited if a connection is lost and its silo address refuses
    /// connections. The number of votes needed does not change (<see cref="ClusterMembershipOptions.NumVotesForDeathDeclaration"/>). Orleans' probes detect processes that hang and machines that fail.
    /// Default: true.
    /// </summary>
    public bool VoteAgainstLostProcesses { get; set; } = true;

    /// <summary>
    /// Whether this silo serves Orleans clients without a token. Everyone who reaches its gateway can then call every grain, unless
    /// the application checks its clients, for example with mutual TLS. Everyone can also read the addresses of the gateways: up to
    /// 32 peers at once, each for up to 10 seconds. A gateway over libp2p still requires a token. Default: false. Set it on every silo.
    /// </summary>
    public bool ServeGateways { get; set; }
}
