using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>What operators see and change of indexes and of the expiry of states, which are a higher layer.</summary>
internal interface IRuleAdministration
{
    /// <exception cref="ArgumentException">The index or the rule is unknown, or a key does not fit.</exception>
    /// <exception cref="ReplicationException">A group has not answered.</exception>
    Task<RulesReply> AnswerAsync(RulesRequest request, CancellationToken cancellationToken);

    /// <summary>Sets the last known size of each index. It waits briefly for counts that are due, so a large index can lack it.</summary>
    Task AddSizesAsync(IReadOnlyList<IndexStatus> described, CancellationToken cancellationToken);
}
