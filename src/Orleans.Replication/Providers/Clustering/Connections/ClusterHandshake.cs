using System.IO.Pipelines;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// Ensures that Orleans connects only silos of the same cluster. Orleans trusts every silo that reaches its port, and adopts the
/// newer of two membership tables. So both ends secure the connection with Noise, and authenticate (<see cref="SiloCredentials"/>).
/// They also compare an identifier of their cluster: its names, and the incarnation of the group that stores the membership table.
/// A cluster that was restored from a backup has the same names and secrets as the original one, but the two must not merge.
/// </summary>
/// <remarks>
/// The accepting silo greets first, with <see cref="PortFrames.Noise"/>. If libp2p has secured the connection, both silos send only
/// the identifier: <c>"ORLC"</c> and 16 bytes of a SHA-256 hash. A silo of release 0.9.0 may also greet with the identifier while its
/// replica is behind. It accepts Noise as the answer.
/// </remarks>
internal sealed class ClusterHandshake(
    IOptions<ClusterOptions> cluster, Func<IGroupClient> group, PortHandshakes handshakes, SiloCredentials credentials, PortLog log)
{
    private const int HashBytes = 16;

    private const string NotAuthenticated =
        $"it is not a member, and has authenticated with neither the {nameof(RaftReplicationOptions.ClusterSecret)} nor the "
        + $"{nameof(RaftReplicationOptions.AccessToken)}. If the silo belongs to this cluster, check its settings and its release.";

    private static readonly byte[] Magic = "ORLC"u8.ToArray();

    /// <summary>Raised when a connection with a silo of this cluster has ended. Handlers must not block.</summary>
    public event Action<EndPoint?>? Closed;

    private string OtherCluster =>
        $"it belongs to another cluster, or to another incarnation of cluster '{cluster.Value.ClusterId}'. A restored or recovered "
        + "cluster has a new incarnation. If the silo belongs to this cluster, restart the silo.";

    /// <summary>Adds the handshake to the connections between silos. It runs after the middleware of the application.</summary>
    public void AddTo(SiloConnectionOptions options)
    {
        options.ConfigureSiloInboundConnection(all => all.Use(next => connection => ServeAsync(connection, dials: false, next)));
        options.ConfigureSiloOutboundConnection(all => all.Use(next => connection => ServeAsync(connection, dials: true, next)));
    }

    private async Task ServeAsync(ConnectionContext connection, bool dials, ConnectionDelegate next)
    {
        var identifier = Describe() ?? throw new ConnectionAbortedException("This silo does not know yet which cluster it belongs to.");
        var link = new Link(connection, dials, identifier);
        using var secured = await GreetAsync(link).ConfigureAwait(false);
        try
        {
            if (secured is not null)
                connection.Transport = secured;
            await next(connection).ConfigureAwait(false);
        }
        finally
        {
            Closed?.Invoke(connection.RemoteEndPoint);
        }
    }

    /// <returns>Null if the transport has secured the connection.</returns>
    private async Task<SecuredPipe?> GreetAsync(Link link)
    {
        using var deadline = handshakes.Limit(link.Connection.ConnectionClosed);
        var raw = link.Connection.Transport;
        var needsNoise = !handshakes.IsSecuredByTransport;
        if (!link.Dials)
            await raw.Output.WriteAsync(needsNoise ? PortFrames.Noise : link.Identifier, deadline.Token).ConfigureAwait(false);

        var received = await PortFrames.ReadAsync(raw.Input, link.Identifier.Length, deadline.Token).ConfigureAwait(false);
        var isSame = received.AsSpan().SequenceEqual(link.Identifier);
        var usesNoise = needsNoise && (PortFrames.Noise.Span.SequenceEqual(received) || (link.Dials && isSame));
        if (link.Dials)
            await raw.Output.WriteAsync(usesNoise ? PortFrames.Noise : link.Identifier, deadline.Token).ConfigureAwait(false);

        if (usesNoise)
            return await AuthenticateAsync(link, raw, deadline.Token).ConfigureAwait(false);
        if (!isSame)
            throw Refuse(link, FailureKind.OtherCluster, OtherCluster);
        return needsNoise ? throw Refuse(link, FailureKind.NotAllowed, NotAuthenticated) : null;
    }

    private async Task<SecuredPipe> AuthenticateAsync(Link link, IDuplexPipe raw, CancellationToken cancellationToken)
    {
        var pipe = await credentials.Identity.SecureAsync(raw, link.Dials, cancellationToken).ConfigureAwait(false);
        try
        {
            await (link.Dials ? AskAsync(link, pipe, cancellationToken) : AnswerAsync(link, pipe, cancellationToken)).ConfigureAwait(false);
            return pipe;
        }
        catch
        {
            pipe.Dispose();
            throw;
        }
    }

    private async Task AskAsync(Link link, SecuredPipe pipe, CancellationToken cancellationToken)
    {
        var hello = new PortHello
        {
            Cluster = ByteString.CopyFrom(link.Identifier),
            Proofs = { credentials.OfSilos.ProveAll(pipe.Self, pipe.Peer) },
        };
        await pipe.SendAsync(hello, cancellationToken).ConfigureAwait(false);
        var reply = await pipe.ReceiveAsync<PortReply>(cancellationToken).ConfigureAwait(false);
        if (reply.Failure?.Kind == FailureKind.OtherCluster)
            throw Refuse(link, FailureKind.OtherCluster, OtherCluster);
        if (reply.Failure is not null)
            throw new ConnectionAbortedException($"The silo at {PortLog.PeerOf(link.Connection)} has refused this silo: {NotAuthenticated}");
        if (!credentials.IsMember(pipe.Peer) && credentials.OfSilos.Accept([reply.Proof], pipe.Peer, pipe.Self) is null)
            throw Refuse(link, FailureKind.NotAllowed, NotAuthenticated);
    }

    private async Task AnswerAsync(Link link, SecuredPipe pipe, CancellationToken cancellationToken)
    {
        var hello = await pipe.ReceiveAsync<PortHello>(cancellationToken).ConfigureAwait(false);
        var proof = credentials.OfSilos.Accept(hello.Proofs, pipe.Peer, pipe.Self);
        if (!hello.Cluster.Span.SequenceEqual(link.Identifier))
            throw await RefuseAsync(FailureKind.OtherCluster, OtherCluster).ConfigureAwait(false);
        if (proof is null && !credentials.IsMember(pipe.Peer))
            throw await RefuseAsync(FailureKind.NotAllowed, NotAuthenticated).ConfigureAwait(false);
        log.Accepted(link.Connection, proof);
        await pipe.SendAsync(new PortReply { Proof = proof?.Answer ?? "" }, cancellationToken).ConfigureAwait(false);

        async Task<Exception> RefuseAsync(FailureKind kind, string reason)
        {
            var error = Refuse(link, kind, reason);
            await pipe.RefuseAsync(kind, reason: "", cancellationToken).ConfigureAwait(false);
            return error;
        }
    }

    private ConnectionAbortedException Refuse(Link link, FailureKind kind, string reason)
    {
        log.Refused(PortLog.SiloPort, link.Connection, kind, reason);
        return new($"Refused the silo at {PortLog.PeerOf(link.Connection)}: {reason}");
    }

    private byte[]? Describe()
    {
        if (group() is not { Incarnation: { } incarnation } members)
            return null;
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes($"{cluster.Value.ServiceId}\n{cluster.Value.ClusterId}\n{members.Name}\n{incarnation}"));
        return [.. Magic, .. hash.AsSpan(0, HashBytes)];
    }

    /// <param name="Dials">True if this silo has opened the connection.</param>
    /// <param name="Identifier">The identifier of this silo's cluster.</param>
    private sealed record Link(ConnectionContext Connection, bool Dials, byte[] Identifier);
}
