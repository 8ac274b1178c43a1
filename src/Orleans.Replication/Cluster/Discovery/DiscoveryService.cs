using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>Answers silos that search for other silos (<see cref="SiloDiscovery"/>). A caller needs the <see cref="RaftReplicationOptions.ClusterSecret"/>.</summary>
internal sealed class DiscoveryService(IOptions<RaftReplicationOptions> options, IOptions<ClusterOptions> cluster, SiloDiscovery discovery) : RpcService<DiscoveryRequest, DiscoveryReply>
{
    public override RpcCallers Callers { get; } = new() { Token = options.Value.ClusterSecrets() };
    public override string Cluster => options.Value.ClusterId ?? cluster.Value.ClusterId;

    public override ValueTask<DiscoveryReply?> AnswerAsync(RpcCall<DiscoveryReply> call, DiscoveryRequest request, CancellationToken cancellationToken)
    {
        var offer = discovery.Exchange(call.Peer, request.Offer ?? new Offer()) ?? throw new RpcException(
            FailureKind.Unavailable, $"The silo does not look for others, or not yet. It does so with {nameof(RaftReplicationOptions.Discovery)}.");
        discovery.EndPoints.LearnOwn(call.Peer, request.FoundAt);
        var token = discovery.ProveTo(call.Peer, call.Proof);
        return new(new DiscoveryReply { Token = token, Offer = offer, FoundAt = { discovery.EndPoints.Of(call.Peer) } });
    }
}

internal sealed partial class DiscoveryReply : IRpcResponse<DiscoveryReply>
{
    public static string Service => "discovery";
    public static int MaxBytes => 64 << 10;
}
