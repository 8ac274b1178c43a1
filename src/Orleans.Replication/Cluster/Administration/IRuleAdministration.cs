using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>What operators see and change of indexes and of the expiry of states, which are a higher layer.</summary>
internal interface IRuleAdministration
{
    /// <exception cref="ArgumentException">The index or the rule is unknown, or a key does not fit.</exception>
    /// <exception cref="ReplicationException">A group has not answered.</exception>
    Task<RulesReply> AnswerAsync(RulesRequest request, CancellationToken cancellationToken);
}
