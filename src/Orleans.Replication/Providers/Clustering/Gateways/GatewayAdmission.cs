using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>Lets only clients with a token use Orleans' gateway. <see cref="ClientAuthentication"/> is the other end.</summary>
/// <param name="access">Null on a silo with replicas.</param>
internal sealed class GatewayAdmission(
    IOptions<RaftClusteringOptions> clustering, IOptions<EndpointOptions> endPoints, PortHandshakes handshakes,
    SiloCredentials credentials, SingleSilo single, PortLog log, Serializer serializer, AccessClient? access = null) : IDisposable
{
    private const string GatewayToken = nameof(RaftReplicationOptions.GatewayToken);

    /// <summary>Unauthenticated peers cause these requests. They must leave room for those of the grains.</summary>
    private readonly SemaphoreSlim _checks = new(4);

    /// <summary>True if the gateway serves only clients that authenticate with a token.</summary>
    public bool RequiresToken => !clustering.Value.ServeGateways && !single.TrustsClients(endPoints.Value);

    public void AddTo(SiloConnectionOptions options)
    {
        if (!handshakes.IsSecuredByTransport)
            options.ConfigureGatewayInboundConnection(all => all.Use(next => connection => ServeAsync(connection, next)));
    }

    public void Dispose() => _checks.Dispose();

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        SecuredPipe? secured = null;
        try
        {
            bool isAdmitted;
            using (var deadline = handshakes.Limit(connection.ConnectionClosed))
            {
                var first = await PortFrames.PeekAsync(connection.Transport.Input, deadline.Token).ConfigureAwait(false);
                if (first.AsSpan().EndsWith(PortFrames.Noise.Span))
                    connection.Transport = secured = await SecureAsync(connection, first, deadline.Token).ConfigureAwait(false);
                isAdmitted = secured is null
                    ? await AdmitPlainAsync(connection, deadline.Token).ConfigureAwait(false)
                    : await AdmitAsync(connection, secured, deadline.Token).ConfigureAwait(false);
            }

            if (isAdmitted)
                await next(connection).ConfigureAwait(false);
        }
        finally
        {
            secured?.Dispose();
        }
    }

    private async Task<SecuredPipe> SecureAsync(ConnectionContext connection, byte[] offer, CancellationToken cancellationToken)
    {
        var raw = connection.Transport;
        await PortFrames.ReadAsync(raw.Input, PortFrames.HeaderBytes + offer.Length, cancellationToken).ConfigureAwait(false);
        await PortFrames.WriteAsync(raw.Output, PortFrames.Noise, cancellationToken).ConfigureAwait(false);
        return await credentials.Identity.SecureAsync(raw, dials: false, cancellationToken).ConfigureAwait(false);
    }

    private async Task<bool> AdmitPlainAsync(ConnectionContext connection, CancellationToken cancellationToken)
    {
        if (!RequiresToken)
            return true;
        var reason = Explain(hasProofs: false);
        log.Refused(PortLog.GatewayPort, connection, FailureKind.NotAllowed, reason);
        var refusal = serializer.SerializeToArray(new RefusingPreamble { ClusterId = $"The gateway has refused this client: {reason}" });
        await PortFrames.WriteAsync(connection.Transport.Output, refusal, cancellationToken).ConfigureAwait(false);
        await PortFrames.WaitForEndAsync(connection.Transport.Input, cancellationToken).ConfigureAwait(false);
        return false;
    }

    private async Task<bool> AdmitAsync(ConnectionContext connection, SecuredPipe pipe, CancellationToken cancellationToken)
    {
        var hello = await pipe.ReceiveAsync<PortHello>(cancellationToken).ConfigureAwait(false);
        var proof = credentials.OfClients.Accept(hello.Proofs, pipe.Peer, pipe.Self);
        log.Accepted(connection, proof);
        var answer = proof?.Answer ?? await AskMemberAsync(hello, pipe, cancellationToken).ConfigureAwait(false);
        var requiresToken = RequiresToken;
        if (answer is { Length: > 0 } || !requiresToken)
        {
            var reply = new PortReply { Proof = answer ?? "", RequiresToken = requiresToken };
            await pipe.SendAsync(reply, cancellationToken).ConfigureAwait(false);
            return true;
        }

        var kind = answer is null ? FailureKind.Unavailable : FailureKind.NotAllowed;
        var reason = answer is null
            ? "its token cannot be checked now, because no silo with replicas answers. Retry later."
            : Explain(hello.Proofs.Count > 0);
        log.Refused(PortLog.GatewayPort, connection, kind, reason);
        await pipe.RefuseAsync(kind, reason, cancellationToken).ConfigureAwait(false);
        return false;
    }

    /// <summary>A silo without replicas has only the access token. So a silo with replicas checks the other proofs for it.</summary>
    /// <returns>The proof for the client; empty if the client has no valid token; null if that is not known.</returns>
    private async Task<string?> AskMemberAsync(PortHello hello, SecuredPipe pipe, CancellationToken cancellationToken)
    {
        if (access is null || hello.Proofs.Count == 0)
            return "";
        var request = new AccessRequest { CheckClient = new() { Client = pipe.Peer, Gateway = pipe.Self, Proofs = { hello.Proofs } } };
        await _checks.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            return (await access.AskAsync(ReplicationGroups.Default, request, cancellationToken).ConfigureAwait(false)).ProofForClient;
        }
        catch (Exception error) when (error is ReplicationException or ArgumentException)
        {
            return null;
        }
        finally
        {
            _checks.Release();
        }
    }

    private string Explain(bool hasProofs)
    {
        if (!credentials.OfClients.Any(token => token.IsSet))
        {
            return $"the silo has no token for clients, so it accepts none. Write the same {GatewayToken} on the silos and on the client. "
                + "A client without UseRaftClustering also calls UseGatewayToken().";
        }

        return hasProofs
            ? $"its token is neither the {GatewayToken} nor the AccessToken of the silos. Write the same one on both."
            : $"it has not authenticated. Give it the {GatewayToken} of the silos, and call UseRaftClustering or UseGatewayToken() on it. "
                + "A client of a release before 0.9.0 needs an update.";
    }
}

/// <summary>
/// Has the form of Orleans' preamble, which is internal. Any Orleans client shows an unexpected cluster id in its exception. So that
/// field carries the reason for a refusal to a client without this package.
/// </summary>
[GenerateSerializer, Alias("Orleans.Replication.RefusingPreamble")]
internal sealed class RefusingPreamble
{
    [Id(3)]
    public string ClusterId { get; set; } = "";
}
