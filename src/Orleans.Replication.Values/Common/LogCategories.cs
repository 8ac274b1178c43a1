namespace Orleans.Replication.Model;

/// <summary>
/// The categories of this package's loggers. Users filter by them, so they do not follow the namespaces of internal types.
/// Do not inject <c>ILogger&lt;T&gt;</c> for such a type.
/// </summary>
internal static class LogCategories
{
    public const string AccessClient = "Orleans.Replication.Access.AccessClient";
    public const string RemoteJournals = "Orleans.Replication.Access.RemoteJournals";
    public const string AdminService = "Orleans.Replication.Administration.AdminService";
    public const string Audit = "Orleans.Replication.Audit";
    public const string Backups = "Orleans.Replication.Backups.Schedule";
    public const string Catalog = "Orleans.Replication.Catalog";
    public const string ClusterHandshake = "Orleans.Replication.Clustering.Connections.ClusterHandshake";
    public const string RaftGatewayListProvider = "Orleans.Replication.Clustering.Gateways.RaftGatewayListProvider";
    public const string LostProcesses = "Orleans.Replication.Clustering.Membership.LostProcesses";
    public const string RaftMembershipTable = "Orleans.Replication.Clustering.Membership.RaftMembershipTable";
    public const string StoppingSilos = "Orleans.Replication.Clustering.Membership.StoppingSilos";
    public const string TableNews = "Orleans.Replication.Clustering.Membership.TableNews";
    public const string SiloDiscovery = "Orleans.Replication.Discovery.SiloDiscovery";
    public const string SiloLease = "Orleans.Replication.GrainDirectories.SiloLease";
    public const string LifecycleLoops = "Orleans.Replication.Groups.LifecycleLoops";
    public const string ReplicationHost = "Orleans.Replication.Groups.ReplicationHost";
    public const string GroupIdentities = "Orleans.Replication.Identity.GroupIdentities";
    public const string FolderWatch = "Orleans.Replication.Health.FolderWatch";
    public const string StallWatch = "Orleans.Replication.Health.StallWatch";
    public const string Data = "Orleans.Replication.Data";
    public const string Grains = "Orleans.Replication.Grains";
    public const string Operations = "Orleans.Replication.Operations";
    public const string Internals = "Orleans.Replication.Internals";
    public const string Jobs = "Orleans.Replication.Jobs";
    public const string JoinClient = "Orleans.Replication.Joining.JoinClient";
    public const string JoinService = "Orleans.Replication.Joining.JoinService";
    public const string JournalProtocolServices = "Orleans.Replication.Journals.JournalProtocolServices";
    public const string Moves = "Orleans.Replication.Moves";
    public const string GroupActivations = "Orleans.Replication.Placement.GroupActivations";
    public const string ReadLeases = "Orleans.Replication.ReadLeases";
    public const string Restore = "Orleans.Replication.Restore";
    public const string RpcHost = "Orleans.Replication.Rpc.RpcHost";
    public const string ShardBalancer = "Orleans.Replication.Shards.ShardBalancer";
    public const string ShardReplicas = "Orleans.Replication.Shards.ShardReplicas";
    public const string RaftGrainStorage = "Orleans.Replication.Storage.RaftGrainStorage";
    public const string RenamedTypes = "Orleans.Replication.Storage.RenamedTypes";
    public const string StateRules = "Orleans.Replication.StateRules";
    public const string StoreMoves = "Orleans.Replication.StoreMoves";
    public const string HistoryReceiver = "Orleans.Replication.Streams.HistoryReceiver";
    public const string RaftStreamAdapter = "Orleans.Replication.Streams.RaftStreamAdapter";
}
