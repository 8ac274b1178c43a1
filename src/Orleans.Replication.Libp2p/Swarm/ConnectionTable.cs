using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// The secured connections of a host, within its limits. When a limit is reached, a new connection displaces the one without stream traffic for the
/// longest time. Kept peers only count towards the limit for each peer. The connections of a peer are in the order in which they were created.
/// </summary>
internal sealed class ConnectionTable(SwarmContext swarm, Func<PeerId, bool> isKept)
{
    /// <summary>A connection with stream traffic within this time is in use, and is not displaced.</summary>
    internal static readonly TimeSpan IdleAfter = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<PeerId, List<Libp2pConnection>> _byPeer = [];
    private bool _closed;

    /// <summary>
    /// Gets the newest connection with a peer that is not redundant. The newest one is the most likely to work: older ones may belong to a process
    /// that has ended.
    /// </summary>
    internal bool TryGetBest(PeerId peer, [NotNullWhen(true)] out Libp2pConnection? connection)
    {
        lock (_lock)
        {
            var live = _byPeer.GetValueOrDefault(peer)?.FindAll(candidate => !candidate.IsDisplaced && !candidate.Closed.IsCancellationRequested);
            connection = live?.FindLast(candidate => !candidate.IsRedundant) ?? live?.LastOrDefault();
        }

        return connection is not null;
    }

    /// <summary>The connections with a peer, in the order in which they were created.</summary>
    internal IReadOnlyList<Libp2pConnection> With(PeerId peer)
    {
        lock (_lock)
            return _byPeer.TryGetValue(peer, out var connections) ? [.. connections] : [];
    }

    internal IReadOnlyList<Libp2pConnection> Snapshot()
    {
        lock (_lock)
            return [.. _byPeer.Values.SelectMany(connections => connections)];
    }

    /// <summary>
    /// Checks whether a new connection with a peer is within the limits. <see cref="TryAdd"/> checks again, because many handshakes may end at the
    /// same time.
    /// </summary>
    /// <returns>The limit that is reached; null when there is none.</returns>
    internal ResourceLimitExceededException? FindObstacle(PeerId peer, IPAddress remote)
    {
        lock (_lock)
            return FindPlace(peer, remote).Obstacle;
    }

    /// <summary>Adds a connection within the limits.</summary>
    /// <param name="connection">The connection.</param>
    /// <param name="isFirst">True when the peer had no other connection.</param>
    /// <param name="displaced">
    /// The connection that the new one displaces, or null. The caller must close it. It no longer counts towards the limits.
    /// </param>
    /// <returns>Why the connection was not added; null when it was.</returns>
    internal Exception? TryAdd(Libp2pConnection connection, out bool isFirst, out Libp2pConnection? displaced)
    {
        lock (_lock)
        {
            (isFirst, displaced) = (false, null);
            if (_closed)
                return new Libp2pException("The host is stopping.");
            (var obstacle, displaced) = FindPlace(connection.RemotePeer, connection.RemoteIPAddress);
            if (obstacle is not null)
                return obstacle;
            displaced?.IsDisplaced = true;

            if (!_byPeer.TryGetValue(connection.RemotePeer, out var connections))
                _byPeer.Add(connection.RemotePeer, connections = []);
            connections.Add(connection);
            isFirst = connections.Count == 1;
            return null;
        }
    }

    /// <summary>Removes a connection. Returns true when it was the last one of its peer.</summary>
    internal bool Remove(Libp2pConnection connection)
    {
        lock (_lock)
        {
            if (!_byPeer.TryGetValue(connection.RemotePeer, out var connections) || !connections.Remove(connection) || connections.Count > 0)
                return false;
            return _byPeer.Remove(connection.RemotePeer);
        }
    }

    /// <summary>Checks the limits and selects a connection to displace. The caller must hold the lock.</summary>
    private (ResourceLimitExceededException? Obstacle, Libp2pConnection? Displaced) FindPlace(PeerId peer, IPAddress remote)
    {
        var limits = swarm.Options.Limits;
        var own = _byPeer.GetValueOrDefault(peer)?.FindAll(connection => !connection.IsDisplaced) ?? [];
        if (own.Count >= limits.MaxConnectionsPerPeer)
            return Displace(own, nameof(Libp2pLimits.MaxConnectionsPerPeer), limits.MaxConnectionsPerPeer);
        if (isKept(peer))
            return default;

        var others = _byPeer.Where(known => !isKept(known.Key)).SelectMany(known => known.Value).Where(connection => !connection.IsDisplaced).ToList();
        var neighbours = RemoteNetwork.Of(remote) is { } network ? others.FindAll(other => network.Equals(RemoteNetwork.Of(other.RemoteIPAddress))) : [];
        if (neighbours.Count >= limits.MaxConnectionsPerAddress)
            return Displace(neighbours, nameof(Libp2pLimits.MaxConnectionsPerAddress), limits.MaxConnectionsPerAddress);
        return others.Count >= limits.MaxConnections ? Displace(others, nameof(Libp2pLimits.MaxConnections), limits.MaxConnections) : default;
    }

    private (ResourceLimitExceededException? Obstacle, Libp2pConnection? Displaced) Displace(List<Libp2pConnection> connections, string limit, int value)
    {
        var idlest = connections.MinBy(connection => connection.ActiveAt);
        return idlest is not null && swarm.Time.GetElapsedTime(idlest.ActiveAt) >= IdleAfter ? (null, idlest) : (new ResourceLimitExceededException(limit, value), null);
    }

    /// <summary>Refuses all further connections.</summary>
    internal void Close()
    {
        lock (_lock)
            _closed = true;
    }
}

/// <summary>
/// The network of a remote peer, for limits per address: its IPv4 address, or the /64 prefix of its IPv6 address, because one machine can use all
/// addresses of such a prefix.
/// </summary>
internal static class RemoteNetwork
{
    private const int PrefixBytes = 8;

    /// <returns>Null for loopback addresses. All processes of this machine share them, so the limits do not apply (as in go-libp2p).</returns>
    internal static IPAddress? Of(IPAddress address)
    {
        if (address.IsIPv4MappedToIPv6)
            address = address.MapToIPv4();
        if (IPAddress.IsLoopback(address))
            return null;
        if (address.AddressFamily != AddressFamily.InterNetworkV6)
            return address;
        var prefix = address.GetAddressBytes();
        prefix.AsSpan(PrefixBytes).Clear();
        return new IPAddress(prefix);
    }
}

/// <summary>Closes connections that had no stream for <see cref="Libp2pOptions.IdleTimeout"/>, unless their peer is kept.</summary>
internal sealed class IdleWatch(SwarmContext swarm, ConnectionTable connections, Func<PeerId, bool> isKept)
{
    /// <summary>Number of checks within one timeout. An idle connection is closed at most a quarter of the timeout too late.</summary>
    private const int LooksPerTimeout = 4;

    internal async Task RunAsync(CancellationToken cancellationToken)
    {
        using var timer = new PeriodicTimer(swarm.Options.IdleTimeout / LooksPerTimeout, swarm.Time);
        while (await timer.WaitForNextTickAsync(cancellationToken).ConfigureAwait(false))
        {
            foreach (var connection in connections.Snapshot())
                Look(connection);
        }
    }

    private void Look(Libp2pConnection connection)
    {
        if (connection.StreamCount > 0 || isKept(connection.RemotePeer))
        {
            connection.IdleSince = swarm.Time.GetTimestamp();
        }
        else if (swarm.Time.GetElapsedTime(connection.IdleSince) >= swarm.Options.IdleTimeout)
        {
            Log.IdleConnectionClosed(swarm.Logger, connection.RemotePeer.ToShortString(), swarm.Options.IdleTimeout);
            connection.BeginClose(YamuxErrorCode.GarbageCollected);
        }
    }
}
