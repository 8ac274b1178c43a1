using System.Collections.Concurrent;
using System.Collections.Immutable;
using Orleans.Replication.Libp2p.Addresses;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// The known addresses of peers: given by the user of this host, or reported by the peers themselves (identify). An address is only a hint: the peer
/// that answers there must still prove its peer id. Thread-safe.
/// </summary>
public sealed class AddressBook
{
    /// <summary>Maximum number of addresses for one peer.</summary>
    public const int MaxAddressesPerPeer = 16;

    private readonly ConcurrentDictionary<PeerId, Entry> _entries = new();

    /// <summary>The peers with at least one address.</summary>
    public IReadOnlyCollection<PeerId> Peers => [.. _entries.Keys];

    /// <summary>
    /// The addresses of a peer, without their <c>p2p</c> part, in the order in which they are tried: first the addresses from the user, then those
    /// that the peer reported. Empty when the peer is unknown.
    /// </summary>
    /// <param name="peer">The peer.</param>
    public IReadOnlyList<Multiaddr> Get(PeerId peer) => _entries.TryGetValue(peer, out var entry) ? entry.All : [];

    /// <summary>Adds addresses after the existing ones. Addresses beyond <see cref="MaxAddressesPerPeer"/> are ignored.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="addresses">Its addresses, with or without its peer id at the end.</param>
    /// <exception cref="ArgumentException">An address contains the id of another peer.</exception>
    public void Add(PeerId peer, params IEnumerable<Multiaddr> addresses)
    {
        var added = Clean(peer, addresses);
        if (added.Length > 0)
            _entries.AddOrUpdate(peer, new Entry(Limit(added), []), (_, entry) => entry with { Given = Limit([.. entry.Given.Concat(added).Distinct()]) });
    }

    /// <summary>Replaces the addresses from the user. Addresses that the peer reported are kept.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="addresses">Its addresses, with or without its peer id at the end.</param>
    /// <exception cref="ArgumentException">An address contains the id of another peer.</exception>
    public void Set(PeerId peer, params IEnumerable<Multiaddr> addresses)
    {
        var given = Limit(Clean(peer, addresses));
        Update(peer, entry => entry with { Given = given });
    }

    /// <summary>Removes a peer with all its addresses.</summary>
    /// <param name="peer">The peer.</param>
    public bool Remove(PeerId peer) => _entries.TryRemove(peer, out _);

    /// <summary>
    /// Replaces the addresses that a peer reported. Addresses that this host cannot reach are ignored: unspecified addresses, and loopback addresses
    /// of a peer on another machine.
    /// </summary>
    /// <param name="peer">The peer.</param>
    /// <param name="seenAt">The remote address of the peer's connection.</param>
    /// <param name="addresses">The reported addresses. Addresses of other peers are ignored.</param>
    internal void Learn(PeerId peer, Multiaddr seenAt, IEnumerable<Multiaddr> addresses)
    {
        var learned = Limit(Clean(peer, addresses.Where(address =>
            (address.PeerId is not { } named || named == peer)
            && (address.Relay is not null || address.TryGetTcpEndPoint(out _))
            && InterfaceAddresses.IsReachable(address, seenAt))));
        Update(peer, entry => entry with { Learned = learned });
    }

    /// <summary>Removes the addresses that a peer reported.</summary>
    internal void Unlearn(PeerId peer) => Update(peer, entry => entry with { Learned = [] });

    /// <summary>Changes the entry of a peer. An entry without addresses is removed.</summary>
    private void Update(PeerId peer, Func<Entry, Entry> change)
    {
        while (true)
        {
            var exists = _entries.TryGetValue(peer, out var entry);
            var changed = change(exists ? entry! : Entry.Empty);
            var done = (exists, changed.All.IsEmpty) switch
            {
                (false, true) => true,
                (false, false) => _entries.TryAdd(peer, changed),
                (true, true) => _entries.TryRemove(new KeyValuePair<PeerId, Entry>(peer, entry!)),
                (true, false) => _entries.TryUpdate(peer, changed, entry!),
            };
            if (done)
                return;
        }
    }

    private static ImmutableArray<Multiaddr> Clean(PeerId peer, IEnumerable<Multiaddr> addresses)
    {
        if (peer.IsEmpty)
            throw new ArgumentException("The peer id is empty.", nameof(peer));

        var cleaned = ImmutableArray.CreateBuilder<Multiaddr>();
        foreach (var address in addresses)
        {
            if (address.PeerId is { } named && named != peer)
                throw new ArgumentException($"The address '{address}' belongs to another peer than {peer}.", nameof(addresses));
            if (address.WithoutPeerId() is { } bare && !cleaned.Contains(bare))
                cleaned.Add(bare);
        }

        return cleaned.ToImmutable();
    }

    private static ImmutableArray<Multiaddr> Limit(ImmutableArray<Multiaddr> addresses) =>
        addresses.Length > MaxAddressesPerPeer ? addresses[..MaxAddressesPerPeer] : addresses;

    /// <summary>The addresses of one peer.</summary>
    private sealed record Entry(ImmutableArray<Multiaddr> Given, ImmutableArray<Multiaddr> Learned)
    {
        internal static readonly Entry Empty = new([], []);

        internal ImmutableArray<Multiaddr> All => Learned.IsEmpty ? Given : Limit([.. Given.Concat(Learned).Distinct()]);
    }
}
