using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Data;

/// <summary>Answers <c>orleans-replication changes</c>. Feeds are a higher layer.</summary>
internal interface IFeedRows
{
    /// <summary>Writes one page of a feed as JSON Lines.</summary>
    /// <exception cref="ArgumentException">The feed is unknown, or the cursor does not fit.</exception>
    Task<DataReply> WriteAsync(ChangesRequest request, DataMap map, Stream destination, CancellationToken cancellationToken);
}
