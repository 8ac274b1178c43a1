namespace Orleans.Replication.Network.Transport;

/// <summary>
/// The silos that a client can ask: its seeds, and the members that silos have reported, with their latest addresses. The silo that answered last comes first, and then those in the latest report. The
/// order is random otherwise, so that clients spread over them.
/// </summary>
internal sealed class KnownMembers
{
    /// <summary>More than any group has. A silo that reports more is faulty.</summary>
    private const int MaxLearned = 64;

    private readonly Lock _lock = new();
    private readonly IReadOnlyDictionary<string, IReadOnlyList<string>> _seeds;
    private readonly Dictionary<string, IReadOnlyList<string>> _learned = [];
    private HashSet<string> _latest = [];
    private string? _answeredLast;

    /// <param name="seeds">The seeds of the client.</param>
    /// <param name="named">Finds silos by the names among the seeds; null if there are none.</param>
    public KnownMembers(IEnumerable<string> seeds, NamedSilos? named = null) =>
        (_seeds, Named) = (ClusterPeers.Parse(SiloSeeds.Parse(seeds).Addresses).Addresses, named);

    /// <summary>Finds silos by name; null if all seeds have a peer id.</summary>
    public NamedSilos? Named { get; }

    /// <summary>The time of the last answer with members, in the caller's clock; null when the caller should request them.</summary>
    public long? ToldAt { get; set; }

    /// <summary>True if a silo is known beside these two.</summary>
    public bool HasOtherThan(string one, string other)
    {
        lock (_lock)
            return Peers().Any(peer => peer != one && peer != other);
    }

    /// <summary>The silos with all their addresses, in the order to ask them.</summary>
    public IReadOnlyList<(string Peer, IReadOnlyList<string> Addresses)> InOrder()
    {
        lock (_lock)
        {
            var peers = Peers().ToArray();
            Random.Shared.Shuffle(peers);
            var ordered = peers.OrderByDescending(peer => peer == _answeredLast)
                .ThenByDescending(peer => Named?.IsFresh(peer))
                .ThenByDescending(_latest.Contains);
            return [.. ordered.Select(peer => (Peer: peer, Addresses: AddressesOf(peer))).Where(silo => silo.Addresses.Count > 0)];
        }
    }

    /// <summary>Records that a member has answered, and the members that it reported.</summary>
    public void Learn(string answered, IEnumerable<string> named)
    {
        Learn(named);
        lock (_lock)
            _answeredLast = answered;
    }

    /// <summary>Records the members that a silo has reported. The silo that has sent the report does not have to be a member.</summary>
    public void Learn(IEnumerable<string> named)
    {
        IReadOnlyDictionary<string, IReadOnlyList<string>> members;
        try
        {
            members = ClusterPeers.Parse(named).Addresses;
        }
        catch (FormatException)
        {
            members = new Dictionary<string, IReadOnlyList<string>>(); // A member with a newer version may report unknown kinds of addresses. Its answer is still valid.
        }

        if (members.Count == 0)
            return;
        lock (_lock)
        {
            // Rollouts with new disks replace all members, so the former ones must make room.
            var surplus = _learned.Keys.Union(members.Keys).Count() - MaxLearned;
            foreach (var former in _learned.Keys.Except(members.Keys).OrderBy(_latest.Contains).Take(surplus).ToList())
                _learned.Remove(former);
            foreach (var (peer, addresses) in members)
            {
                if (_learned.ContainsKey(peer) || _learned.Count < MaxLearned)
                    _learned[peer] = addresses;
            }

            _latest = [.. members.Keys];
            if (_answeredLast is { } last && !_latest.Contains(last))
                _answeredLast = null;
        }
    }

    /// <summary>Records that a member did not answer. It no longer comes first.</summary>
    public void Fail(string peer)
    {
        Named?.Fail(peer);
        lock (_lock)
        {
            if (_answeredLast == peer)
                _answeredLast = null;
        }
    }

    private IEnumerable<string> Peers() => _seeds.Keys.Union(_learned.Keys).Union(Named?.Found is { } found ? [found.Peer] : []);

    private IReadOnlyList<string> AddressesOf(string peer)
    {
        IEnumerable<string> named = Named?.Found is { } found && found.Peer == peer ? [found.Address] : [];
        return [.. named.Union(_learned.GetValueOrDefault(peer, [])).Union(_seeds.GetValueOrDefault(peer, []))];
    }
}
