using System.Net;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Takes the place of libp2p. Each protocol has a port of its own. A connection is a stream without data: when it ends,
/// or its peer is silent for too long, all streams with that peer end.
/// </summary>
internal sealed class SimulatedTransport(Peer self, SimProcess process) : IClientTransport
{
    private const string Connection = "connection";

    private static readonly TimeSpan MaxSilence = Seconds(20);
    private static readonly TimeSpan RedialDelay = Seconds(1);

    private readonly List<(string Protocol, Func<string, bool> Allow, Func<string, ConnectionContext, Task> Serve)> _served = [];
    private readonly List<(string Peer, ConnectionContext Stream)> _connections = [];
    private readonly List<(string Peer, ConnectionContext Stream)> _streams = [];
    private readonly List<IConnectionListener> _listeners = [];
    private readonly Dictionary<string, Peer> _known = [];
    private readonly Dictionary<string, object> _kept = [];
    private readonly Dictionary<string, TimeSpan> _heardAt = [];
    private bool _isDisposed;

    public event Action<string>? PeerConnected;

    public event Action<string>? PeerDisconnected;

    public string PeerId { get; } = self.PeerId;

    private Simulation Sim => self.Sim;

    public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) =>
        _served.Add((protocol, allowPeer, serve));

    public Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken)
    {
        Serve(Connection, allowPeer, HoldAsync);
        foreach (var (protocol, allow, serve) in _served)
        {
            var listener = Sim.Network.Listen(process, Sim.Network.PortOf(protocol));
            _listeners.Add(listener);
            Sim.Spawn(async () =>
            {
                while (await listener.AcceptAsync(CancellationToken.None) is { } stream)
                    Sim.Spawn(() => AnswerAsync(stream, allow, serve));
            });
        }

        return Task.CompletedTask;
    }

    public async ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken)
    {
        var mayDial = protocol is not (MemberProtocols.Raft or MemberProtocols.Group);
        if (!_known.TryGetValue(peerId, out var silo) || !(IsConnected(peerId) || mayDial))
            throw new IOException($"{peerId} is not connected.");
        if (!IsConnected(peerId))
            await DialAsync(silo, cancellationToken);
        var stream = await OpenAsync(silo, protocol, cancellationToken);
        if (silo.PeerId == peerId)
            return Track(peerId, stream);
        stream.Abort();
        throw new IOException($"Another peer has the address of {peerId}.");
    }

    public async ValueTask<string> FindPeerAsync(IPEndPoint endPoint, CancellationToken cancellationToken)
    {
        var silo = Sim.Network.PeerAt(endPoint.Address);
        return silo == self ? PeerId : await DialAsync(silo, cancellationToken);
    }

    public IReadOnlyList<string> GetAddresses(string peerId) =>
        (peerId == PeerId ? self : _known.GetValueOrDefault(peerId)) is { } silo
            ? [$"/ip4/{silo.Address}/tcp/{SiloCluster.Port}/p2p/{peerId}"]
            : [];

    public ValueTask StartClientAsync(CancellationToken cancellationToken) => default;

    public ValueTask PrepareAsync(string peerId, IReadOnlyList<string> addresses, CancellationToken cancellationToken)
    {
        Learn(peerId, addresses);
        return default;
    }

    public TimeSpan SilenceOf(string peerId) =>
        IsConnected(peerId) && !Answers(_known[peerId].Machine) ? Sim.Now - _heardAt[peerId] : TimeSpan.Zero;

    public void KeepConnected(string peerId, IReadOnlyList<string> addresses)
    {
        Learn(peerId, addresses);
        var turn = new object();
        if (_kept.TryAdd(peerId, turn))
            Sim.Spawn(() => KeepAsync(peerId, turn));
    }

    public void StopKeepingConnected(string peerId) => _kept.Remove(peerId);

    public bool IsConnected(string peerId) => _connections.Exists(one => one.Peer == peerId);

    public Task DisconnectAsync(string peerId)
    {
        _streams.FindAll(one => one.Peer == peerId).ForEach(one => one.Stream.Abort());
        return Task.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        _isDisposed = true;
        _kept.Clear();
        _streams.ToList().ForEach(one => one.Stream.Abort());
        foreach (var listener in _listeners)
            await listener.DisposeAsync();
    }

    private static Task EndOf(ConnectionContext stream) => Task.Delay(Timeout.Infinite, stream.ConnectionClosed);

    private bool Answers(Machine other) =>
        other.Process is { IsPaused: false } && !Sim.Network[self.Machine, other].IsCut && !Sim.Network[other, self.Machine].IsCut;

    private void Learn(string peerId, IReadOnlyList<string> addresses)
    {
        if (addresses.Count > 0 && ClusterPeers.TcpEndPointOf(addresses[0]) is IPEndPoint endPoint)
            _known[peerId] = Sim.Network.PeerAt(endPoint.Address);
    }

    private async Task KeepAsync(string peer, object turn)
    {
        await Sim.Delay(TimeSpan.Zero);
        for (; _kept.GetValueOrDefault(peer) == turn; await Sim.Delay(RedialDelay))
        {
            if (!IsConnected(peer) && _known.TryGetValue(peer, out var silo) && silo.PeerId == peer)
                await Task.WhenAny(DialAsync(silo, CancellationToken.None));
        }
    }

    /// <returns>The peer id of the silo.</returns>
    private async Task<string> DialAsync(Peer silo, CancellationToken cancellationToken)
    {
        // The handshakes of Noise and of the multiplexer.
        await Sim.Delay(6 * Sim.Network[self.Machine, silo.Machine].OneWay).WaitAsync(cancellationToken);
        var stream = await OpenAsync(silo, Connection, cancellationToken);
        var peer = silo.PeerId;
        _known[peer] = silo;
        if (_connections.Count(one => one.Peer == peer) > 1)
            stream.Abort();
        else
            Sim.Spawn(() => HoldAsync(peer, Track(peer, stream)));
        return peer;
    }

    private ValueTask<ConnectionContext> OpenAsync(Peer silo, string protocol, CancellationToken cancellationToken) => _isDisposed
        ? throw new IOException("The transport has stopped.")
        : Sim.Network.ConnectAsync(process, silo.Machine.Id, Sim.Network.PortOf(protocol), cancellationToken);

    private async Task AnswerAsync(ConnectionContext stream, Func<string, bool> allow, Func<string, ConnectionContext, Task> serve)
    {
        var silo = Sim.Network.Peers.Single(one => one.Machine.Id == stream.ConnectionId);
        var peer = silo.PeerId;
        if (allow(peer))
        {
            _known[peer] = silo;
            await serve(peer, Track(peer, stream));

            // The last answer is still sent.
            await Task.WhenAny(EndOf(stream), Sim.Delay(MaxSilence));
        }

        stream.Abort();
    }

    private async Task HoldAsync(string peer, ConnectionContext connection)
    {
        var (wasConnected, other) = (IsConnected(peer), _known[peer].Machine);
        _connections.Add((peer, connection));
        _heardAt[peer] = Sim.Now;
        if (!wasConnected)
            PeerConnected?.Invoke(peer);
        var end = EndOf(connection);
        for (var heardAt = Sim.Now; !end.IsCompleted && Sim.Now - heardAt < MaxSilence; await Task.WhenAny(end, Sim.Delay(MaxSilence / 4)))
        {
            if (Answers(other))
                _heardAt[peer] = heardAt = Sim.Now;
        }

        connection.Abort();
        _connections.Remove((peer, connection));
        if (IsConnected(peer))
            return;
        await DisconnectAsync(peer);
        PeerDisconnected?.Invoke(peer);
    }

    private ConnectionContext Track(string peer, ConnectionContext stream)
    {
        _streams.Add((peer, stream));
        stream.ConnectionClosed.Register(() => _streams.Remove((peer, stream)));
        return stream;
    }
}
