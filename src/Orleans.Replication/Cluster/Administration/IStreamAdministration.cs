using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>
/// The operators' commands for streams. The stream providers, which are a higher layer, implement it. It is not
/// registered on a silo without such a provider.
/// </summary>
internal interface IStreamAdministration
{
    /// <summary>Asks all silos, with a short time limit, and joins their answers. Needs no majority.</summary>
    Task<StreamsReply> DescribeAsync(CancellationToken cancellationToken);

    /// <summary>Lets no event wait for an absent grain class any more.</summary>
    /// <exception cref="ArgumentException">The provider or the class is unknown.</exception>
    /// <exception cref="Network.Rpc.RpcException">A silo has the class.</exception>
    Task ReleaseAsync(string provider, string grainClass, CancellationToken cancellationToken);

    /// <summary>Lets the agents skip the event for which a subscriber fails. They first try it once more.</summary>
    /// <exception cref="ArgumentException">The provider is unknown, or the subscriber fails in several streams.</exception>
    /// <exception cref="Network.Rpc.RpcException">No delivery to the subscriber fails.</exception>
    Task<SkipEventsReply> SkipAsync(SkipEventsRequest request, CancellationToken cancellationToken);
}
