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
}
