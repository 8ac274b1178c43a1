using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Clustering.Connections;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>Secures the connections of a client to Orleans' gateways, and authenticates it to <see cref="GatewayAdmission"/>.</summary>
/// <remarks>
/// Until the client knows that the gateways require a token, it appends <see cref="PortFrames.Noise"/> to Orleans' preamble. A gateway
/// without <see cref="GatewayAdmission"/> ignores those bytes, and answers with its own preamble. So no connection attempt fails.
/// </remarks>
/// <param name="libp2p">Null unless Orleans' connections use libp2p, which authenticates in the same way.</param>
internal sealed class ClientAuthentication(IOptions<RaftGatewayListOptions> options, PortHandshakes handshakes, ClientConnections? libp2p = null)
    : IDisposable
{
    private readonly PortIdentity _identity = PortIdentity.Generate();
    private volatile bool _isRequired;

    /// <summary>
    /// True if the application insists on authentication, or if an authenticated silo has reported that the gateways require it.
    /// The client then sends nothing in plain text, and refuses a gateway that does not authenticate with the same token.
    /// </summary>
    public bool IsRequired { get => _isRequired || options.Value.InsistsOnAuthentication; set => _isRequired = value; }

    private IReadOnlyList<RpcToken> Tokens =>
        field ??= [RpcTokens.OfClient(options.Value.AccessToken, options.Value.PreviousAccessToken, options.Value.GatewayToken)];

    public void AddTo(ClientConnectionOptions client)
    {
        if (libp2p is null)
            client.ConfigureConnection(all => all.Use(next => connection => ServeAsync(connection, next)));
    }

    public void Dispose() => _identity.Dispose();

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        var raw = connection.Transport;
        SecuredPipe? secured = null;
        try
        {
            // Orleans flushes its preamble before it reads, and then takes the transport from the connection again.
            connection.Transport = new DuplexPipe(raw.Input, new CollectingWriter(raw.Output, OfferAsync));
            await next(connection).ConfigureAwait(false);
        }
        finally
        {
            secured?.Dispose();
            await raw.Output.CompleteAsync().ConfigureAwait(false);
        }

        async ValueTask<FlushResult> OfferAsync(ReadOnlyMemory<byte> preamble, CancellationToken cancellationToken)
        {
            using var deadline = handshakes.Limit(connection.ConnectionClosed);
            connection.Transport = raw;
            if (!await AgreeOnNoiseAsync(connection, preamble[PortFrames.HeaderBytes..], deadline.Token).ConfigureAwait(false))
                return default;
            secured = await _identity.SecureAsync(raw, dials: true, deadline.Token).ConfigureAwait(false);
            await AuthenticateAsync(connection, secured, deadline.Token).ConfigureAwait(false);
            connection.Transport = secured;
            return await secured.Output.WriteAsync(preamble, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <returns>False if the gateway has taken the offer for the preamble. Orleans then reads its answer.</returns>
    private async Task<bool> AgreeOnNoiseAsync(
        ConnectionContext connection, ReadOnlyMemory<byte> preamble, CancellationToken cancellationToken)
    {
        var raw = connection.Transport;
        var insists = IsRequired || preamble.Length + PortFrames.Noise.Length > PortFrames.MaxContentBytes;
        byte[] offer = [.. insists ? [] : preamble.Span, .. PortFrames.Noise.Span];
        await PortFrames.WriteAsync(raw.Output, offer, cancellationToken).ConfigureAwait(false);
        var answer = await PortFrames.PeekAsync(raw.Input, cancellationToken).ConfigureAwait(false);
        if (!PortFrames.Noise.Span.SequenceEqual(answer))
            return insists ? throw NotAuthenticated(connection) : false;
        await PortFrames.ReadAsync(raw.Input, PortFrames.HeaderBytes + answer.Length, cancellationToken).ConfigureAwait(false);
        return true;
    }

    private async Task AuthenticateAsync(ConnectionContext connection, SecuredPipe pipe, CancellationToken cancellationToken)
    {
        var hello = new PortHello { Proofs = { Tokens.ProveAll(pipe.Self, pipe.Peer) } };
        await pipe.SendAsync(hello, cancellationToken).ConfigureAwait(false);
        var reply = await pipe.ReceiveAsync<PortReply>(cancellationToken).ConfigureAwait(false);
        if (reply.Failure is { } failure)
            throw new IOException($"The gateway at {PortLog.PeerOf(connection)} has refused this client: {failure.Message}");
        if (Tokens.Accept([reply.Proof], pipe.Peer, pipe.Self) is not null)
            IsRequired = reply.RequiresToken;
        else if (IsRequired && hello.Proofs.Count > 0)
            throw NotAuthenticated(connection);
    }

    private static IOException NotAuthenticated(ConnectionContext connection) => new(
        $"The gateway at {PortLog.PeerOf(connection)} has not authenticated with the token of this client, so it may not belong to the "
        + "cluster. Its silo needs UseRaftClustering() and the same token. If it has neither, do not call UseGatewayToken() on the client.");

    private sealed record DuplexPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
