using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>The first leader of a group writes its settings and its version in the background. A test must not race with that.</summary>
internal static class FoundedCluster
{
    /// <summary>Waits until every running member has the group's settings, and has applied its whole log.</summary>
    public static Task WaitForSettingsAsync(this TestCluster cluster) =>
        WaitForSettingsAsync(cluster.Members.Select(member => member.RunningGroup).OfType<RaftGroup>());

    /// <summary>Waits until these replicas have the group's settings, and have applied their whole logs.</summary>
    public static Task WaitForSettingsAsync(IEnumerable<RaftGroup> groups) => Eventually.TrueAsync(
        "the settings of the group", () => groups.All(group => IsFounded(group.Replica!)));

    private static bool IsFounded(GroupReplica replica) =>
        replica.State.Get([.. StateKeys.Table(SettingsTable.TableName), .. SettingsTable.RecordKey]) is not null
        && (replica.Upgrading.IsCompleted || replica.Versions.Obstacles.Count > 0)
        && replica.Proposer.Waiting.Commands == 0
        && replica.Engine.AppliedIndex == replica.Engine.LastIndex;
}
