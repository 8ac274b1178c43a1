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
    public override RpcCallers Callers { get; } = new() { Token = options.Value.TokensOfCallers() };
    public override int MaxStreams => 256;

    public override ValueTask<ProofReply?> AnswerAsync(RpcCall<ProofReply> call, ProofRequest request, CancellationToken cancellationToken) =>
        new(new ProofReply { Token = Callers.Token!.Answer(call.Proof, call.Peer, transport.PeerId), Serves = Serves() });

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
