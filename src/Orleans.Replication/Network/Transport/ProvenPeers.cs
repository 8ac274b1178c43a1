using System.Collections.Concurrent;

namespace Orleans.Replication.Network.Transport;

/// <summary>
/// The voters that have proven the <see cref="Configuration.RaftReplicationOptions.JoinToken"/> to this silo. A silo that has
/// missed their addition still votes for them. Otherwise, a majority that includes both could never elect a leader.
/// </summary>
internal sealed class ProvenPeers
{
    /// <summary>More than a cluster has. When the list is full, it starts again: voters repeat their proof while they need it.</summary>
    private const int MaxPeers = 1024;

    private readonly ConcurrentDictionary<string, bool> _peers = new();

    public bool Contains(string peer) => _peers.ContainsKey(peer);

    public void Add(string peer)
    {
        if (_peers.Count >= MaxPeers)
            _peers.Clear();
        _peers[peer] = true;
    }
}
