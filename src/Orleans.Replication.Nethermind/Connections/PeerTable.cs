using System.Collections.Concurrent;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Nethermind.Connections;

/// <summary>
/// The open connections of each peer, oldest first. A peer may have several: both sides dial, and an old connection may
/// belong to a process that has ended. Reading takes no lock.
/// </summary>
internal sealed class PeerTable(int maxPerPeer)
{
    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<PeerId, Connection[]> _connections = new();

    /// <summary>Raised under a lock, with true for the first connection of a peer, and with false after its last one.</summary>
    public event Action<PeerId, bool>? Changed;

    public bool Contains(PeerId peer) => _connections.ContainsKey(peer);

    public Connection[] With(PeerId peer) => _connections.GetValueOrDefault(peer) ?? [];

    public Connection? Newest(PeerId peer) => With(peer).LastOrDefault();

    /// <summary>Adds a connection until it is closed. Beyond the limit, closes the one with the fewest streams.</summary>
    public void Add(Connection connection)
    {
        Connection[] older;
        connection.Closed += () => Remove(connection);
        lock (_lock)
        {
            if (connection.IsClosed)
                return;
            older = With(connection.Peer);
            _connections[connection.Peer] = [.. older, connection];
            if (older.Length == 0)
                Changed?.Invoke(connection.Peer, true);
        }

        if (older.Length >= maxPerPeer)
            older.MinBy(other => other.Muxer.StreamCount)?.Dispose();
    }

    private void Remove(Connection connection)
    {
        lock (_lock)
        {
            Connection[] others = [.. With(connection.Peer).Where(other => other != connection)];
            if (others.Length > 0)
                _connections[connection.Peer] = others;
            else if (_connections.TryRemove(connection.Peer, out _))
                Changed?.Invoke(connection.Peer, false);
        }
    }
}
