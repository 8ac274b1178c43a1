using System.IO.Pipelines;
using System.Net;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Rpc;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// Accepts Orleans' own connections as streams of the silo's transport. <see cref="RpcHost"/> has checked the caller before Orleans sees the connection. There is one service for silos and one for
/// clients, in place of Orleans' two ports.
/// </summary>
/// <param name="callers">The peers that may connect.</param>
/// <param name="cluster">The name of the cluster.</param>
internal sealed class OrleansListener<TReply>(RpcCallers callers, IOptions<ClusterOptions> cluster) : RpcService<ConnectRequest, TReply>, IConnectionListener
    where TReply : class, IRpcResponse<TReply>, new()
{
    // MaxStreams limits its length.
    private readonly Channel<ConnectionContext> _accepted = Channel.CreateUnbounded<ConnectionContext>();
    private volatile EndPoint? _endPoint;

    public override RpcCallers Callers => callers;
    public override string Cluster => cluster.Value.ClusterId;
    public override int MaxStreams => 1024;
    public override int MaxStreamsPerPeer => 32;

    /// <summary>The endpoint that Orleans has bound.</summary>
    public EndPoint EndPoint => _endPoint ?? throw new InvalidOperationException("Orleans has not bound the listener yet.");

    /// <summary>Starts accepting connections.</summary>
    public IConnectionListener Bind(EndPoint endPoint)
    {
        _endPoint = endPoint;
        return this;
    }

    public override async ValueTask<TReply?> AnswerAsync(RpcCall<TReply> call, ConnectRequest request, CancellationToken cancellationToken)
    {
        if (_endPoint is null || _accepted.Reader.Completion.IsCompleted)
            throw new ReplicationUnavailableException("Orleans does not accept such connections on this silo now: it is starting or stopping, or it has no gateway.");
        await call.SendAsync(new TReply()).ConfigureAwait(false);

        // From here on, the stream belongs to Orleans.
        if (!_accepted.Writer.TryWrite(new OrleansConnection(call.Peer, call.Stream)))
            call.Stream.Abort();
        await Task.Delay(Timeout.Infinite, cancellationToken).ConfigureAwait(false);
        return null;
    }

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
    {
        while (await _accepted.Reader.WaitToReadAsync(cancellationToken).ConfigureAwait(false))
        {
            if (_accepted.Reader.TryRead(out var connection))
                return connection;
        }

        return null;
    }

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default)
    {
        _accepted.Writer.TryComplete();
        return ValueTask.CompletedTask;
    }

    public ValueTask DisposeAsync() => UnbindAsync();
}

/// <summary>Gives Orleans the listener that belongs to an endpoint.</summary>
internal sealed class OrleansListenerFactory(OrleansListener<SiloReply> silos, OrleansListener<ClientReply> clients, IOptions<EndpointOptions> endPoints) : IConnectionListenerFactory
{
    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        if (endPoints.Value.SiloPort == endPoints.Value.GatewayPort)
            throw new ReplicationConfigurationException($"{nameof(EndpointOptions)}: {nameof(EndpointOptions.SiloPort)} and {nameof(EndpointOptions.GatewayPort)} are both {endPoints.Value.SiloPort}. Write two different ports.");
        return new(((IPEndPoint)endpoint).Port == endPoints.Value.SiloPort ? silos.Bind(endpoint) : clients.Bind(endpoint));
    }
}

/// <summary>Opens Orleans' connections from this silo to other silos.</summary>
internal sealed class SiloConnections(ISiloTransport transport, KnownSilos silos, IOptions<ClusterOptions> cluster) : IConnectionFactory
{
    /// <exception cref="IOException">The silo cannot be reached, does not use libp2p for Orleans' connections, is not a member, or refused the connection.</exception>
    public async ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var address = ((IPEndPoint)endpoint).Address;
        if (!PeerAddress.IsPeer(address))
            throw new IOException($"The silo at {endpoint} does not use libp2p for Orleans' connections, but this silo does. Call UseLibp2pTransport() on every silo of the cluster, or on none.");
        var peer = silos.Find(address)
            ?? throw new IOException($"The silo with the Orleans address {address} is not a member of a group of this silo. It may have been removed.");
        return await OrleansStream.OpenAsync<SiloReply>(transport, peer, token: null, cluster.Value, cancellationToken).ConfigureAwait(false);
    }
}

/// <summary>Opens Orleans' connections from a client to the silos, with the access token.</summary>
internal sealed class ClientConnections(AccessClient access, IOptions<ClusterOptions> cluster) : IConnectionFactory
{
    /// <summary>The client's access to the silos.</summary>
    public AccessClient Access => access;

    /// <exception cref="IOException">The silo is not known, cannot be reached, or refused the connection.</exception>
    public async ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var address = ((IPEndPoint)endpoint).Address;
        var (transport, peer) = await access.FindAsync(address, cancellationToken).ConfigureAwait(false)
            ?? throw new IOException($"No silo with the Orleans address {address} is known. Do not list gateways yourself: with UseLibp2pTransport(), the client gets them from the silos.");
        return await OrleansStream.OpenAsync<ClientReply>(transport, peer, access.Token, cluster.Value, cancellationToken).ConfigureAwait(false);
    }
}

/// <summary>Opens the streams that an <see cref="OrleansListener{TReply}"/> accepts.</summary>
internal static class OrleansStream
{
    public static async ValueTask<ConnectionContext> OpenAsync<TReply>(ISiloTransport transport, string peer, RpcToken? token,
        ClusterOptions cluster, CancellationToken cancellationToken)
        where TReply : class, IRpcResponse<TReply>, new()
    {
        try
        {
            var hello = new Hello { Version = Hello.CurrentVersion, Cluster = cluster.ClusterId };
            var exchange = await transport.OpenAsync<TReply>(peer, cancellationToken).ConfigureAwait(false);
            return new OrleansConnection(peer, await exchange.ConnectAsync(token, hello, new ConnectRequest(), cancellationToken).ConfigureAwait(false));
        }
        catch (ServiceRefusedException error)
        {
            throw new IOException(
                $"Silo {peer} does not accept Orleans' connections over libp2p from this process. Call UseLibp2pTransport() on every silo. For clients, also set {nameof(RaftReplicationOptions.AccessToken)}.", error);
        }
    }
}

/// <summary>
/// A stream of the transport as one of Orleans' connections. Orleans aborts its connections also when it closes them in good order, for example when a silo stops. So data that was written before is
/// still sent, as over TCP.
/// </summary>
internal sealed class OrleansConnection : ConnectionContext
{
    private readonly ConnectionContext _stream;
    private readonly CancellationTokenSource _closed;

    public OrleansConnection(string peer, ConnectionContext stream)
    {
        _stream = stream;
        _closed = CancellationTokenSource.CreateLinkedTokenSource(stream.ConnectionClosed);
        Transport = stream.Transport;
        ConnectionClosed = _closed.Token;
        RemoteEndPoint = new SiloEndPoint(peer, []);
    }

    public override string ConnectionId { get; set; } = Guid.NewGuid().ToString("N");

    public override IFeatureCollection Features { get; } = new FeatureCollection();

    public override IDictionary<object, object?> Items { get; set; } = new ConnectionItems();

    public override IDuplexPipe Transport { get; set; }

    /// <summary>Reports the connection as closed. Orleans then disposes of it.</summary>
    public override void Abort(ConnectionAbortedException abortReason) => _closed.Cancel();

    /// <summary>Sends the written data, and ends the stream.</summary>
    public override async ValueTask DisposeAsync()
    {
        await _stream.DisposeAsync().ConfigureAwait(false);
        await base.DisposeAsync().ConfigureAwait(false);
        _closed.Dispose();
    }
}

internal sealed partial class SiloReply : IRpcResponse<SiloReply>
{
    public static string Service => "silo";
    public static int MaxBytes => 16 << 10;
}

internal sealed partial class ClientReply : IRpcResponse<ClientReply>
{
    public static string Service => "gateway";
    public static int MaxBytes => 16 << 10;
}
