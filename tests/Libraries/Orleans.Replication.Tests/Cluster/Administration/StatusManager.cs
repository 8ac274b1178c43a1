using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>Knows a status, and does nothing.</summary>
internal sealed class StatusManager(Func<IReadOnlyList<RaftGroupStatus>> status) : ReplicationManager(host: null!)
{
    public override RaftGroupStatus GetStatus(string group) => status()[0];

    public override IReadOnlyList<RaftGroupStatus> GetStatus() => status();
}
