using System.Collections.Concurrent;
using System.Net;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Nethermind.Connections;

/// <summary>Dials peers at their known addresses, and keeps some of them connected. A failed dial leaves nothing behind.</summary>
internal sealed class PeerDialer
{
    private readonly Node _node;
    private readonly AddressResolver _resolver = new(new NameService([]));
    private readonly SharedLookups<PeerId, Connection> _dials;
    private readonly ConcurrentDictionary<PeerId, KeptPeer> _kept = new();
    private readonly Lock _lock = new();

    public PeerDialer(Node node)
    {
        (_node, _dials) = (node, new(DialOnceAsync));
        node.Peers.Changed += (peer, _) => _kept.GetValueOrDefault(peer)?.Notify();
    }

    public bool IsKept(PeerId peer) => _kept.ContainsKey(peer);

    public bool IsAddressOfKept(IPAddress remote) => _kept.Keys.SelectMany(_node.Book.Get).Any(
        address => address.TryGetTcpEndPoint(out var endPoint) && endPoint is IPEndPoint known && known.Address.Equals(remote));

    /// <summary>Dials a peer, or waits for the dial that is running.</summary>
    /// <exception cref="Libp2pException">No address leads to the peer, or it refuses this one.</exception>
    public Task<Connection> DialAsync(PeerId peer, CancellationToken cancellationToken) =>
        _dials.JoinAsync(peer).WaitAsync(cancellationToken);

    /// <inheritdoc cref="ISiloTransport.KeepConnected"/>
    public void Keep(PeerId peer, Multiaddr[] addresses)
    {
        if (addresses.Length > 0)
            _node.Book.Set(peer, addresses);
        lock (_lock)
        {
            if (_kept.TryGetValue(peer, out var known))
            {
                known.DialNow();
            }
            else if (!_node.Stopping.IsCancellationRequested)
            {
                var kept = _kept[peer] = new KeptPeer(_node.Swarm, peer, _node.Peers.Contains, DialAsync);
                _node.Background.Run(() => Task.Run(kept.RunAsync));
            }
        }
    }

    public void Release(PeerId peer)
    {
        if (_kept.TryRemove(peer, out var kept))
            kept.Dispose();
    }

    /// <summary>Call it after <see cref="Node.Stopping"/> was cancelled.</summary>
    public void ReleaseAll()
    {
        PeerId[] peers;
        lock (_lock)
            peers = [.. _kept.Keys];
        foreach (var peer in peers)
            Release(peer);
    }

    private async Task<Connection> DialOnceAsync(PeerId peer)
    {
        var addresses = _node.Book.Get(peer).Where(address => address.Relay is null).ToList();
        if (addresses.Count == 0)
            throw new DialFailedException(peer, $"No direct address of peer {peer} is known, and this transport has no relays.");
        try
        {
            return await FirstAsync(addresses, (address, token) => DialAsync(peer, address, token), _node.Stopping).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException && error is not PeerRefusedException)
        {
            // The peer may have dialled this one in the meantime.
            return _node.Peers.Newest(peer) ?? throw new DialFailedException(peer, $"Peer {peer} cannot be reached: {error.Message}", error);
        }
    }

    private async Task<Connection> DialAsync(PeerId peer, Multiaddr address, CancellationToken cancellationToken)
    {
        var resolved = await _resolver.ResolveAsync(peer, address, cancellationToken).ConfigureAwait(false);
        return await FirstAsync(
            resolved,
            async (direct, token) => direct.TryGetTcpEndPoint(out var endPoint) && endPoint is IPEndPoint ip
                ? await _node.ConnectAsync(ip, peer, token).ConfigureAwait(false)
                : throw new Libp2pException($"{direct} is not a TCP address."),
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Dials the addresses with a short delay between them, and returns the first connection.</summary>
    private async Task<Connection> FirstAsync(
        IEnumerable<Multiaddr> addresses, Func<Multiaddr, CancellationToken, Task<Connection>> dial, CancellationToken cancellationToken)
    {
        using var found = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var dials = addresses.Select(async (address, position) =>
        {
            await Task.Delay(position * _node.Swarm.Options.DialStagger, found.Token).ConfigureAwait(false);
            var connection = await dial(address, found.Token).ConfigureAwait(false);
            await found.CancelAsync().ConfigureAwait(false);
            return connection;
        }).ToArray();
        await ((Task)Task.WhenAll(dials)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var best = dials.FirstOrDefault(done => done.IsCompletedSuccessfully)
            ?? dials.FirstOrDefault(done => done.Exception?.InnerException is PeerRefusedException)
            ?? dials[0];
        return await best.ConfigureAwait(false);
    }
}
