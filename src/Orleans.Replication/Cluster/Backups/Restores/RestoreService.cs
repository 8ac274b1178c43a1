using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>
/// Answers new silos that were given a backup (<see cref="FoundingRestore"/>). A caller needs the
/// <see cref="RaftReplicationOptions.ClusterSecret"/>, or is one of the <see cref="RaftReplicationOptions.Peers"/>.
/// </summary>
internal sealed class RestoreService(IOptions<RaftReplicationOptions> options, IOptions<ClusterOptions> cluster, FoundingRestore restore)
    : RpcService<RestoreRequest, RestoreReply>
{
    public override RpcCallers Callers => field ??= new()
    {
        Token = options.Value.ClusterSecrets(),
        Administrators = ClusterPeers.Parse(options.Value.Peers).Addresses.Keys.ToHashSet(),
    };

    public override string Cluster => options.Value.ClusterId ?? cluster.Value.ClusterId;
    public override int MaxRequestBytes => RestoreReply.MaxBytes;

    public override ValueTask<RestoreReply?> AnswerAsync(RpcCall<RestoreReply> call, RestoreRequest request, CancellationToken cancellationToken) =>
        new(new RestoreReply { Report = restore.Exchange(call.Peer, request.Report ?? new()) });
}

internal sealed partial class RestoreReply : IRpcResponse<RestoreReply>
{
    public static string Service => "restore";
    public static int MaxBytes => 256 << 10;
}
