using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;
using Orleans.Replication.Nethermind.Connections;
using Orleans.Replication.Nethermind.Library;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Nethermind;

/// <summary>
/// A transport over the Noise, Yamux and multistream-select of Nethermind.Libp2p. A silo gets it with
/// <c>UseNethermindLibp2p()</c>. Create it yourself only for Raft groups without a silo.
/// </summary>
public sealed partial class NethermindTransport : ISiloTransport
{
    private readonly IOptions<RaftReplicationOptions> _replication;
    private readonly IOptions<NethermindLibp2pOptions> _options;
    private readonly ILogger _logger;
    private readonly Lazy<Node> _node;

    /// <summary>Creates a transport. It reads its options and its key when it is first used.</summary>
    /// <param name="replication">The folder with <c>identity.key</c>, the addresses and the limits.</param>
    /// <param name="options">The options of this transport.</param>
    /// <param name="loggers">Creates the loggers.</param>
    public NethermindTransport(
        IOptions<RaftReplicationOptions> replication, IOptions<NethermindLibp2pOptions> options, ILoggerFactory loggers)
    {
        ArgumentNullException.ThrowIfNull(replication);
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(loggers);
        (_replication, _options, _logger) = (replication, options, loggers.CreateLogger<NethermindTransport>());
        LibraryFit.RequireTypesOf(typeof(NethermindTransport).Assembly);
        _node = new(() =>
        {
            using var identity = DataFolder.LoadIdentity(Path.GetFullPath(replication.Value.DataDirectory));
            var node = LibraryFit.Use(() => new Node(identity, HostSettings.Create(replication.Value), loggers));
            node.Peers.Changed += (peer, isConnected) => (isConnected ? PeerConnected : PeerDisconnected)?.Invoke(peer.ToString());
            return node;
        });
    }

    /// <inheritdoc/>
    public event Action<string>? PeerConnected;

    /// <inheritdoc/>
    public event Action<string>? PeerDisconnected;

    /// <inheritdoc/>
    public string PeerId => field ??= Node.Self.ToString();

    private Node Node => _node.Value;

    /// <inheritdoc/>
    public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) =>
        Node.Protocols.Serve(protocol, allowPeer, serve);

    /// <inheritdoc/>
    public async Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken)
    {
        var addresses = Libp2pTransport.ListenAddresses(_replication.Value, PeerId).ToList();
        if (_replication.Value.RelaysPeers || addresses.Any(address => address.Relay is not null))
        {
            throw new ReplicationConfigurationException(
                "This silo is a relay (RelaysPeers) or listens at one (/p2p-circuit), but the transport over Nethermind.Libp2p "
                + "has no relays. Turn RelaysPeers off and listen only at direct addresses, or remove UseNethermindLibp2p().");
        }

        if (Stack.IsTooNew)
        {
            throw new ReplicationConfigurationException(
                $"Nethermind.Libp2p {Stack.Version} is too new for this package. Reference a build of the library's commit b87fc19, "
                + "or remove UseNethermindLibp2p().");
        }

        if (!await LibraryFit.UseAsync(() => PeerVerification.IsDoneAsync(cancellationToken)).ConfigureAwait(false))
            RequireTrustedNetwork();
        try
        {
            Node.Listen(addresses, allowPeer);
        }
        catch (Libp2pException error)
        {
            throw Libp2pTransport.CannotListen(error, PeerId);
        }
    }

    /// <inheritdoc/>
    public async ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var peer = Libp2p.PeerId.Parse(peerId);
        try
        {
            // An election must not wait for a member that is lost. The others wait for a member that is just starting.
            var connection = Node.Peers.Newest(peer) ?? (Libp2pTransport.IsOfGroups(protocol) && Node.Dialer.IsKept(peer)
                ? throw new PeerNotConnectedException(peer)
                : await Node.Dialer.DialAsync(peer, cancellationToken).ConfigureAwait(false));
            return await Node.Protocols.OpenAsync(connection, protocol, cancellationToken).ConfigureAwait(false);
        }
        catch (Libp2pException error) when (error is PeerRefusedException or UnsupportedProtocolException)
        {
            throw new ServiceRefusedException(error.Message, error);
        }
    }

    /// <inheritdoc/>
    public async ValueTask<string> FindPeerAsync(IPEndPoint endPoint, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(endPoint);

        // All silos have the same names, so the others look for this silo at an IPv6 address too.
        if (endPoint.AddressFamily == IPAddress.IPv6Any.AddressFamily
            && _replication.Value is { ListenAddresses.Count: 0, Discovery: [var name, ..] })
        {
            Node.ListenOnIPv6(SiloName.Parse(name).Port);
        }

        try
        {
            return (await Node.ConnectAsync(endPoint, expected: null, cancellationToken).ConfigureAwait(false)).Peer.ToString();
        }
        catch (HandshakeFailedException error) when (error.IsSelf)
        {
            return PeerId;
        }
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> GetAddresses(string peerId) => Libp2p.PeerId.TryParse(peerId, null, out var peer)
        ? [.. (peer == Node.Self ? Node.Addresses : Node.Book.Get(peer)).Select(address => address.WithPeerId(peer).ToString())]
        : [];

    /// <inheritdoc/>
    public void KeepConnected(string peerId, IReadOnlyList<string> addresses) =>
        Node.Dialer.Keep(Libp2p.PeerId.Parse(peerId), [.. addresses.Select(address => Multiaddr.Parse(address))]);

    /// <inheritdoc/>
    public void StopKeepingConnected(string peerId) => Node.Dialer.Release(Libp2p.PeerId.Parse(peerId));

    /// <inheritdoc/>
    public bool IsConnected(string peerId) => Libp2p.PeerId.TryParse(peerId, null, out var peer) && Node.Peers.Contains(peer);

    /// <inheritdoc/>
    public Task DisconnectAsync(string peerId)
    {
        foreach (var connection in Node.Peers.With(Libp2p.PeerId.Parse(peerId)))
            connection.Dispose();
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _node.IsValueCreated ? Node.DisposeAsync() : default;

    private void RequireTrustedNetwork()
    {
        var problem = $"Nethermind.Libp2p {Stack.Version} does not verify its peers: every process that can connect to this "
            + "silo can act as a member.";
        if (!_options.Value.NetworkIsTrusted)
        {
            throw new ReplicationConfigurationException(
                $"{problem} Reference Nethermind.Libp2p.Protocols.Noise, .Yamux and .Multistream as built from the "
                + "library's commit b87fc19, or remove UseNethermindLibp2p(). If you trust every host of the network, set "
                + "Orleans:NethermindLibp2p:NetworkIsTrusted to true.");
        }

        LogUnverified(problem);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem} The silo starts, because NetworkIsTrusted is set.")]
    private partial void LogUnverified(string problem);
}
