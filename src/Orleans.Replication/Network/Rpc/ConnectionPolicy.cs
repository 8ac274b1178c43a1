namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// Decides which peers may connect to this silo. Members and administrators always may. Other peers may connect only if a service is open to them, and must authenticate within a short time. The number
/// of unauthenticated peers is limited: a new one disconnects the oldest one.
/// </summary>
/// <remarks>This class checks only connections. <see cref="RpcHost"/> and the members' protocols check each stream.</remarks>
internal sealed class ConnectionPolicy
{
    /// <summary>Maximum number of connections whose peers have not authenticated yet. A client authenticates within milliseconds.</summary>
    internal const int MaxUnauthenticated = 32;

    /// <summary>The most other peers that have authenticated: half of the connections that a libp2p host takes, so that members always have room.</summary>
    internal const int MaxAuthenticated = 128;

    /// <summary>Time limit for a peer to authenticate, or to receive the answer to a request without authentication.</summary>
    internal static readonly TimeSpan MaxUnauthenticatedTime = TimeSpan.FromSeconds(10);

    private readonly ISiloTransport _transport;
    private readonly Func<string, bool> _isMember;
    private readonly IReadOnlySet<string> _administrators;
    private readonly bool _isOpen;
    private readonly TimeProvider _time;
    private readonly Lock _lock = new();

    /// <summary>Oldest first.</summary>
    private readonly List<Unauthenticated> _unauthenticated = [];
    private readonly HashSet<string> _authenticated = [];

    /// <summary>Begins to watch the connections of a transport.</summary>
    /// <param name="transport">The transport.</param>
    /// <param name="isMember">Returns whether a peer is a member, or a former member, which learns here that it was removed.</param>
    /// <param name="administrators">The administrators.</param>
    /// <param name="isOpen">Whether other peers may connect.</param>
    /// <param name="time">The clock.</param>
    public ConnectionPolicy(ISiloTransport transport, Func<string, bool> isMember, IReadOnlySet<string> administrators, bool isOpen, TimeProvider time)
    {
        (_transport, _isMember, _administrators, _isOpen, _time) = (transport, isMember, administrators, isOpen, time);
        transport.PeerConnected += OnConnected;
        transport.PeerDisconnected += OnDisconnected;
    }

    /// <summary>The number of authenticated peers that are neither members nor administrators.</summary>
    public int Authenticated
    {
        get
        {
            lock (_lock)
                return _authenticated.Count;
        }
    }

    /// <summary>Whether a peer may connect to this silo.</summary>
    public bool AllowPeer(string peerId) => _isOpen || IsKnown(peerId);

    /// <summary>True for members, administrators, and peers that have authenticated on their connection.</summary>
    public bool IsTrusted(string peerId)
    {
        if (IsKnown(peerId))
            return true;
        lock (_lock)
            return _authenticated.Contains(peerId);
    }

    /// <summary>Keeps a connection whose peer has authenticated.</summary>
    /// <returns>False when there are too many such connections.</returns>
    public bool TryKeep(string peerId)
    {
        lock (_lock)
        {
            var index = _unauthenticated.FindIndex(other => other.PeerId == peerId);
            if (index < 0)
                return true;
            if (_authenticated.Count >= MaxAuthenticated)
                return false;
            Remove(index);
            _authenticated.Add(peerId);
            return true;
        }
    }

    private bool IsKnown(string peerId) => _isMember(peerId) || _administrators.Contains(peerId);

    private void OnConnected(string peerId)
    {
        if (IsKnown(peerId))
            return;
        Unauthenticated? oldest = null;
        lock (_lock)
        {
            var added = new Unauthenticated(peerId);
            added.Timer = _time.CreateTimer(_ => OnTimeOver(added), null, MaxUnauthenticatedTime, Timeout.InfiniteTimeSpan);
            _unauthenticated.Add(added);
            if (_unauthenticated.Count > MaxUnauthenticated)
                oldest = Remove(0);
        }

        if (oldest is not null)
            _ = CloseAsync(oldest.PeerId);
    }

    private void OnDisconnected(string peerId)
    {
        lock (_lock)
        {
            _authenticated.Remove(peerId);
            if (_unauthenticated.FindIndex(other => other.PeerId == peerId) is >= 0 and var index)
                Remove(index);
        }
    }

    private void OnTimeOver(Unauthenticated peer)
    {
        lock (_lock)
        {
            if (_unauthenticated.IndexOf(peer) is not (>= 0 and var index))
                return;
            Remove(index);
        }

        _ = CloseAsync(peer.PeerId);
    }

    /// <summary>The caller must hold the lock.</summary>
    private Unauthenticated Remove(int index)
    {
        var removed = _unauthenticated[index];
        _unauthenticated.RemoveAt(index);
        removed.Timer?.Dispose();
        return removed;
    }

    /// <summary>Never throws. The transport waits for its connections when it stops.</summary>
    private async Task CloseAsync(string peerId)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        if (!IsKnown(peerId)) // It may have become a member.
            await _transport.DisconnectAsync(peerId).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>A connected peer that has not authenticated.</summary>
    private sealed class Unauthenticated(string peerId)
    {
        public string PeerId => peerId;

        /// <summary>Ends its time.</summary>
        public ITimer? Timer { get; set; }
    }
}
