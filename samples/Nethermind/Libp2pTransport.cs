using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;

namespace Consensus;

/// <summary>Connects a peer with a host of Orleans.Replication.Libp2p.</summary>
internal sealed class Libp2pTransport : ITransport
{
    private static readonly ProtocolId RaftProtocol = new(Protocols.Raft);
    private static readonly ProtocolId GroupProtocol = new(Protocols.Group);

    private readonly PeerIdentity _identity = PeerIdentity.Generate();
    private Libp2pHost? _host;

    public string Id => _identity.PeerId.ToString();

    public string Address => $"{_host!.ListenAddresses[0]}/p2p/{Id}";

    /// <summary>Only the peers of the list may connect, and each proves its id.</summary>
    public async Task<RaftNodeOptions> ListenAsync(IReadOnlyList<string> peers, string dataDirectory, CancellationToken cancellationToken)
    {
        var allowed = peers.Select(id => PeerId.Parse(id)).ToHashSet();
        var host = _host = new Libp2pHost(new Libp2pOptions
        {
            Identity = _identity,
            Gater = new PeerAllowList(allowed),
            ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") },
        });

        // The protocols are served before anybody can ask for them.
        var listeners = new Libp2pConnectionListenerFactory(host, new StreamHandlerOptions { AllowPeer = allowed.Contains });
        var options = new RaftNodeOptions
        {
            ClusterId = "consensus-sample",
            Local = new RaftPeer(Id, new PeerEndPoint(_identity.PeerId)),
            DataDirectory = dataDirectory,
            RaftConnections = new Libp2pConnectionFactory(host, RaftProtocol),
            RaftListener = await listeners.BindAsync(new ProtocolEndPoint(RaftProtocol), cancellationToken),
            GroupConnections = new Libp2pConnectionFactory(host, GroupProtocol),
            GroupListener = await listeners.BindAsync(new ProtocolEndPoint(GroupProtocol), cancellationToken),
            IdentifyPeer = Identify,

            // The log keeps who the members are. That is a peer id here: the host knows where its peers are.
            FormatEndPoint = endPoint => ((PeerEndPoint)endPoint).Peer.ToString(),
            ParseEndPoint = text => new PeerEndPoint(PeerId.Parse(text)),
        };
        await host.StartAsync(cancellationToken);
        return options;
    }

    public void KeepConnected(string address)
    {
        var multiaddr = Multiaddr.Parse(address);
        _host!.KeepConnected(multiaddr.PeerId!.Value, multiaddr);
    }

    public override string ToString() => $"{Id} over Orleans.Replication.Libp2p";

    public async ValueTask DisposeAsync()
    {
        if (_host is not null)
            await _host.DisposeAsync();
        _identity.Dispose();
    }

    private static string? Identify(ConnectionContext connection) => (connection.RemoteEndPoint as PeerEndPoint)?.Peer.ToString();
}
