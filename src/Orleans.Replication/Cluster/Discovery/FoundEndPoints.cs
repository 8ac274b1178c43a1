using System.Collections.Concurrent;
using System.Net;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// Remembers which silo answers at each endpoint of the discovery. Behind a router without hairpin NAT, a silo cannot reach its
/// own public address. So the other silos report where they have found it.
/// </summary>
internal sealed class FoundEndPoints
{
    private readonly ConcurrentDictionary<IPEndPoint, string> _peers = new();

    /// <summary>The endpoints at which each connected silo has found this one.</summary>
    private readonly ConcurrentDictionary<string, string[]> _own = new();

    /// <summary>The peer that has answered this silo at an endpoint; null if there is none.</summary>
    public string? PeerAt(IPEndPoint endPoint) => _peers.GetValueOrDefault(endPoint);

    public void Learn(IPEndPoint endPoint, string peer) => _peers[endPoint] = peer;

    /// <summary>The endpoints at which this silo has found a peer, for the report to that peer.</summary>
    public IEnumerable<string> Of(string peer) => _peers.Where(known => known.Value == peer).Select(known => known.Key.ToString());

    /// <summary>Stores the report of another silo, which has proven that it knows the secret.</summary>
    public void LearnOwn(string peer, IEnumerable<string> endPoints) => _own[peer] = [.. endPoints];

    /// <summary>True if another silo has found this one at an endpoint, and no peer has answered this silo there.</summary>
    public bool IsOwnForOthers(IPEndPoint endPoint) =>
        PeerAt(endPoint) is null && _own.Values.Any(reported => reported.Contains(endPoint.ToString()));

    /// <summary>Forgets a peer that was disconnected. Either silo may have another address now, and a third one the old address.</summary>
    public void Forget(string peer)
    {
        _own.TryRemove(peer, out _);
        foreach (var known in _peers.Where(known => known.Value == peer))
            _peers.TryRemove(known);
    }
}
