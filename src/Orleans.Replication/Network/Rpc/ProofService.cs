using Microsoft.Extensions.Options;
using Orleans.Configuration;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// Proves to a caller that this silo knows the token that the caller has just proven. A caller that has only a name needs
/// this before it trusts the peer id of the silo. The service gives no rights: each other service checks its own token.
/// </summary>
internal sealed class ProofService(IOptions<RaftReplicationOptions> options, ISiloTransport transport, IReplicationHost replication)
    : RpcService<ProofRequest, ProofReply>
{
    /// <remarks>The command <c>init</c> accepts the secret of the cluster.</remarks>
    public override RpcCallers Callers { get; } =
        new() { Token = options.Value.TokensOfCallers(), OtherToken = options.Value.ClusterSecrets() };

    public override int MaxStreams => 256;

    public override ValueTask<ProofReply?> AnswerAsync(RpcCall<ProofReply> call, ProofRequest request, CancellationToken cancellationToken)
    {
        var token = Callers.Token!.IsProof(call.Proof, call.Peer, transport.PeerId) ? Callers.Token : Callers.OtherToken!;
        return new(new ProofReply { Token = token.Answer(call.Proof, call.Peer, transport.PeerId), Serves = Serves() });
    }

    private bool Serves()
    {
        try
        {
            return replication.GetGroup(ReplicationGroups.Default).GetStatus() is { Leader: not null, Fault: null };
        }
        catch (Exception error) when (error is ReplicationException or Raft.RaftException or InvalidOperationException)
        {
            return false;
        }
    }
}

internal sealed partial class ProofReply : IRpcResponse<ProofReply>
{
    public static string Service => "proof";
    public static int MaxBytes => 4 << 10;
}
