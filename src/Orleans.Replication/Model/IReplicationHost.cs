using Orleans.Replication.Raft;

namespace Orleans.Replication;

/// <summary>
/// The replicas of this silo, and its identity as a libp2p peer. A singleton service. It is available from before the silo joins its
/// cluster until after it has left.
/// </summary>
public interface IReplicationHost
{
    /// <summary>This silo's libp2p peer id, as text. The identity is stored in <c>identity.key</c>.</summary>
    /// <exception cref="ReplicationUnavailableException">The host has not started yet.</exception>
    string PeerId { get; }

    /// <summary>The groups that this silo has a replica of, ordered by name. Shards are added and removed while the silo runs.</summary>
    /// <exception cref="ReplicationUnavailableException">The host has not started yet.</exception>
    IReadOnlyList<RaftGroup> Groups { get; }

    /// <summary>Finds a group by its name.</summary>
    /// <exception cref="ReplicationUnavailableException">The host has not started yet, or the group is a shard, and this silo has no replica of it.</exception>
    /// <exception cref="ReplicationConfigurationException">The silo has no group of this name.</exception>
    RaftGroup GetGroup(string name);

    /// <summary>The addresses of a peer of the cluster, each with its peer id. For this silo, the addresses that it listens on.</summary>
    /// <param name="peerId">A peer id in text, as in <see cref="RaftPeer.Id"/>.</param>
    /// <returns>The addresses, the preferred one first; empty when the peer is unknown.</returns>
    /// <exception cref="ReplicationUnavailableException">The host has not started yet.</exception>
    IReadOnlyList<string> GetAddresses(string peerId);

    /// <summary>Parses a silo's address, for <see cref="RaftGroup.AddVoterAsync"/> and similar methods.</summary>
    /// <param name="address">A multiaddr that ends with the peer id, such as <c>/ip4/10.0.0.2/tcp/4001/p2p/12D3Koo…</c>, or several, separated by commas.</param>
    /// <returns>The peer; null when the text is not an address with a TCP port and a peer id.</returns>
    RaftPeer? ReadPeer(string? address);
}
