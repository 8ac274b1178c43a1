using System.Diagnostics.CodeAnalysis;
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
/// newer of two membership tables. So both ends secure the connection with Noise, and prove their <see cref="SiloCredentials"/>.
/// They also compare an identifier of their cluster: its names, and the incarnation of the group that stores the membership table.
/// A cluster that was restored from a backup has the same names and secrets as the original one, but the two must not merge.
/// </summary>
/// <remarks>
/// The accepting silo greets first: with <see cref="PortFrames.Noise"/> if it requires a proof, and otherwise with the identifier.
/// The other silo answers in the same way, unless it requires a proof itself. So two silos need not learn of the rise at the same
/// time. The identifier is <c>"ORLC"</c> and 16 bytes of a SHA-256 hash.
/// </remarks>
internal sealed class ClusterHandshake(
    IOptions<ClusterOptions> cluster, Func<IGroupClient> group, ProofRequirement requirement, SiloCredentials credentials, PortLog log)
{
    private const int HashBytes = 16;

    private const string NoProof =
        $"it is not a member, and has proven neither the {nameof(RaftReplicationOptions.ClusterSecret)} nor the "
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
        if (!dials && !requirement.IsKnown)
            throw new ConnectionAbortedException("This silo does not know yet whether its cluster requires a proof.");
        var link = new Link(connection, dials, identifier);
        using var secured = await GreetAsync(link).ConfigureAwait(false);
        try
        {
            if (secured is not null)
                connection.Transport = secured;
            var isProven = secured is not null || requirement.IsMetByTransport;
            await (isProven ? next(connection) : ServeUnprovenAsync(link, next)).ConfigureAwait(false);
        }
        finally
        {
            Closed?.Invoke(connection.RemoteEndPoint);
        }
    }

    /// <returns>Null if neither silo requires a proof.</returns>
    private async Task<SecuredPipe?> GreetAsync(Link link)
    {
        using var deadline = requirement.Limit(link.Connection.ConnectionClosed);
        var raw = link.Connection.Transport;
        var canProve = !requirement.IsMetByTransport;
        var asksForProof = canProve && requirement.Holds;
        if (!link.Dials)
            await raw.Output.WriteAsync(asksForProof ? PortFrames.Noise : link.Identifier, deadline.Token).ConfigureAwait(false);

        var received = await PortFrames.ReadAsync(raw.Input, link.Identifier.Length, deadline.Token).ConfigureAwait(false);
        var isAsked = canProve && PortFrames.Noise.Span.SequenceEqual(received);
        var isSame = received.AsSpan().SequenceEqual(link.Identifier);
        var proves = isAsked || (link.Dials && asksForProof && isSame);
        if (link.Dials)
            await raw.Output.WriteAsync(proves ? PortFrames.Noise : link.Identifier, deadline.Token).ConfigureAwait(false);

        if (proves)
            return await ProveAsync(link, raw, deadline.Token).ConfigureAwait(false);
        if (!isSame)
            throw Refuse(link, FailureKind.OtherCluster, OtherCluster);
        return asksForProof ? throw Refuse(link, FailureKind.NotAllowed, NoProof) : null;
    }

    private async Task<SecuredPipe> ProveAsync(Link link, IDuplexPipe raw, CancellationToken cancellationToken)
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
            throw new ConnectionAbortedException($"The silo at {PortLog.PeerOf(link.Connection)} has refused this silo: {NoProof}");
        if (!credentials.IsMember(pipe.Peer) && credentials.OfSilos.Accept([reply.Proof], pipe.Peer, pipe.Self) is null)
            throw Refuse(link, FailureKind.NotAllowed, NoProof);
    }

    private async Task AnswerAsync(Link link, SecuredPipe pipe, CancellationToken cancellationToken)
    {
        var hello = await pipe.ReceiveAsync<PortHello>(cancellationToken).ConfigureAwait(false);
        var proof = credentials.OfSilos.Accept(hello.Proofs, pipe.Peer, pipe.Self);
        if (!hello.Cluster.Span.SequenceEqual(link.Identifier))
            throw await RefuseAsync(FailureKind.OtherCluster, OtherCluster).ConfigureAwait(false);
        if (proof is null && !credentials.IsMember(pipe.Peer))
            throw await RefuseAsync(FailureKind.NotAllowed, NoProof).ConfigureAwait(false);
        log.Accepted(link.Connection, proof);
        await pipe.SendAsync(new PortReply { Proof = proof?.Answer ?? "" }, cancellationToken).ConfigureAwait(false);

        async Task<Exception> RefuseAsync(FailureKind kind, string reason)
        {
            var error = Refuse(link, kind, reason);
            await pipe.RefuseAsync(kind, reason: "", cancellationToken).ConfigureAwait(false);
            return error;
        }
    }

    private async Task ServeUnprovenAsync(Link link, ConnectionDelegate next)
    {
        using var pipe = new PlainPipe(link.Connection.Transport);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(link.Connection.ConnectionClosed);
        link.Connection.Transport = pipe;
        var securing = SecureAfterRiseAsync(link, pipe, ended.Token);
        try
        {
            await next(link.Connection).ConfigureAwait(false);
        }
        finally
        {
            await ended.CancelAsync().ConfigureAwait(false);
            await securing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Requires the proof on an open connection, as soon as one of its ends knows of the rise.</summary>
    [SuppressMessage("Design", "CA1031", Justification = "The connection must end after any failure.")]
    private async Task SecureAfterRiseAsync(Link link, PlainPipe pipe, CancellationToken ended)
    {
        try
        {
            using (var either = CancellationTokenSource.CreateLinkedTokenSource(requirement.Risen, ended))
                await pipe.PeerHasPaused.WaitAsync(either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            using var deadline = requirement.Limit(ended);
            await pipe.SecureAsync(raw => ProveAsync(link, raw, deadline.Token), deadline.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (!ended.IsCancellationRequested)
        {
            link.Connection.Abort(new ConnectionAbortedException("The silo has not proven its rights after the rise.", error));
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
