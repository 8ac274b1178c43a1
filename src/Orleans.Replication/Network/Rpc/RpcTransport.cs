using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Network.Rpc;

/// <summary>Sends requests over the transport of this process.</summary>
internal static class RpcTransport
{
    /// <summary>Opens a stream for one request, and a connection if there is none.</summary>
    /// <exception cref="IOException">The silo cannot be reached.</exception>
    public static async ValueTask<RpcExchange<TResponse>> OpenAsync<TResponse>(this ISiloTransport transport, string peerId, CancellationToken cancellationToken)
        where TResponse : class, IRpcResponse<TResponse>, new()
    {
        return new(transport.PeerId, peerId, await ConnectAsync(cancellationToken).ConfigureAwait(false), ConnectAsync);

        async ValueTask<ConnectionContext> ConnectAsync(CancellationToken token) =>
            await transport.ConnectAsync(peerId, RpcExchange<TResponse>.Protocol, token).ConfigureAwait(false);
    }
}
