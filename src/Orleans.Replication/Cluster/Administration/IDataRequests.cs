using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Answers the requests about the data of grains. They need the providers, which are a higher layer.</summary>
internal interface IDataRequests
{
    Task<DataReply> AnswerAsync(RpcCall<AdminResponse> call, DataRequest request, CancellationToken cancellationToken);
}
