using System.Net;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Connections;
using Orleans.Replication.Nethermind;
using Orleans.Replication.Raft;

namespace Consensus;

/// <summary>Connects a peer with the transport of Orleans.Replication.Nethermind.</summary>
internal sealed class NethermindPeer : ITransport
{
    private readonly DirectoryInfo _keyFolder = Directory.CreateTempSubdirectory("consensus-key-");
    private readonly NethermindTransport _transport;

    public NethermindPeer() => _transport = new(
        Options.Create(new RaftReplicationOptions { DataDirectory = _keyFolder.FullName, ListenAddresses = ["/ip4/127.0.0.1/tcp/0"] }),
        Options.Create(new NethermindLibp2pOptions { NetworkIsTrusted = true }), // Only this machine can connect.
        NullLoggerFactory.Instance);

    public string Id => _transport.PeerId;

    public string Address => _transport.GetAddresses(Id)[0];

    /// <summary>Only the peers of the list may connect.</summary>
    public async Task<RaftNodeOptions> ListenAsync(IReadOnlyList<string> peers, string dataDirectory, CancellationToken cancellationToken)
    {
        var (raft, group) = (new Streams(_transport, Protocols.Raft), new Streams(_transport, Protocols.Group));
        _transport.Serve(Protocols.Raft, peers.Contains, raft.ServeAsync);
        _transport.Serve(Protocols.Group, peers.Contains, group.ServeAsync);
        await _transport.StartAsync(peers.Contains, cancellationToken);
        return new RaftNodeOptions
        {
            ClusterId = "consensus-sample",
            Local = new RaftPeer(Id, new PeerEndPoint(PeerId.Parse(Id))),
            DataDirectory = dataDirectory,
            RaftConnections = raft,
            RaftListener = raft,
            GroupConnections = group,
            GroupListener = group,
            IdentifyPeer = connection => (connection.RemoteEndPoint as PeerEndPoint)?.Peer.ToString(),
            FormatEndPoint = endPoint => ((PeerEndPoint)endPoint).Peer.ToString(),
            ParseEndPoint = text => new PeerEndPoint(PeerId.Parse(text)),
        };
    }

    public void KeepConnected(string address) => _transport.KeepConnected(address.Split('/')[^1], [address]);

    public override string ToString() => $"{Id} over Nethermind.Libp2p";

    public async ValueTask DisposeAsync()
    {
        await _transport.DisposeAsync();
        if (Directory.Exists(_keyFolder.FullName))
            _keyFolder.Delete(recursive: true);
    }

    /// <summary>The streams of one protocol, in the form that a Raft node takes.</summary>
    private sealed class Streams(NethermindTransport transport, string protocol) : IConnectionFactory, IConnectionListener
    {
        private readonly Channel<ConnectionContext> _accepted = Channel.CreateBounded<ConnectionContext>(64);

        public EndPoint EndPoint { get; } = new PeerEndPoint(PeerId.Parse(transport.PeerId));

        public ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
            transport.ConnectAsync(((PeerEndPoint)endpoint).Peer.ToString(), protocol, cancellationToken);

        /// <summary>The transport closes the stream when this task ends.</summary>
        public async Task ServeAsync(string peer, ConnectionContext stream)
        {
            if (_accepted.Writer.TryWrite(stream))
                await Task.Delay(Timeout.Infinite, stream.ConnectionClosed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
            await _accepted.Reader.WaitToReadAsync(cancellationToken) && _accepted.Reader.TryRead(out var stream) ? stream : null;

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => DisposeAsync();

        public ValueTask DisposeAsync()
        {
            _accepted.Writer.TryComplete();
            return default;
        }
    }
}
