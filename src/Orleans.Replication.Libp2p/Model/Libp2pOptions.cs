namespace Orleans.Replication.Libp2p;

/// <summary>The options of a <see cref="Libp2pHost"/>. The host reads them once, when it is created.</summary>
public sealed class Libp2pOptions
{
    /// <summary>
    /// The TCP addresses to listen on, such as <c>/ip4/0.0.0.0/tcp/4001</c>. Port 0 selects a free port. With the address of a relay, followed by
    /// <c>/p2p-circuit</c>, such as <c>/ip4/192.0.2.1/tcp/4001/p2p/12D3KooW…/p2p-circuit</c>, other peers connect with this host through the relay,
    /// for example when it is behind a NAT. The host keeps the relay connected. A relay ignores addresses through itself, so that all
    /// hosts can have the same configuration. Default: empty; the host only dials.
    /// </summary>
    public IList<Multiaddr> ListenAddresses { get; } = [];

    /// <summary>
    /// The addresses that identify sends to other peers. Default: empty; the listen addresses are sent, with <c>0.0.0.0</c> and <c>::</c> replaced
    /// with the addresses of this machine.
    /// </summary>
    public IList<Multiaddr> AnnounceAddresses { get; } = [];

    /// <summary>The identity of the host. Takes precedence over <see cref="KeyFile"/>. The caller must dispose it after the host.</summary>
    public PeerIdentity? Identity { get; set; }

    /// <summary>
    /// The file with the identity of the host, by convention <c>identity.key</c>. It is created on the first start. Without this option and
    /// <see cref="Identity"/>, the host gets a new identity on every start.
    /// </summary>
    public string? KeyFile { get; set; }

    /// <summary>
    /// The security protocols. A dialler proposes them in this order. A listener accepts the first proposal that is in this list. Default: Noise,
    /// then TLS.
    /// </summary>
    public IReadOnlyList<SecurityProtocol> Security { get; set; } = [SecurityProtocol.Noise, SecurityProtocol.Tls];

    /// <summary>
    /// Whether to negotiate the multiplexer within the security handshake. This saves a round trip, when the other peer supports it too. Default:
    /// true.
    /// </summary>
    public bool EarlyMuxerNegotiation { get; set; } = true;

    /// <summary>Decides which peers may connect and be dialled, for example a <see cref="PeerAllowList"/>. Default: null; all peers.</summary>
    public IConnectionGater? Gater { get; set; }

    /// <summary>
    /// Maximum time to connect to one TCP address, and maximum time for which a slow name holds up the other addresses of a peer. If
    /// those fail, the dial waits for the name, for at most two minutes. Default: 5 s.
    /// </summary>
    public TimeSpan DialTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Maximum number of addresses of one peer that are dialled at the same time. The first connection is used, and the other attempts are cancelled.
    /// Default: 8.
    /// </summary>
    public int MaxParallelDialsPerPeer { get; set; } = 8;

    /// <summary>
    /// Delay between dials to the addresses of one peer. The next address is dialled after this delay, or as soon as a dial fails. Zero dials all
    /// addresses at once; this wastes handshakes. Default: 100 ms.
    /// </summary>
    public TimeSpan DialStagger { get; set; } = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// The DNS servers for <c>/dns…</c> addresses. Default: empty; the system's resolver is used, and its DNS servers for the TXT records of
    /// <c>/dnsaddr</c>. Names are resolved again for every dial. On Windows, the servers must have port 53 and one address family.
    /// </summary>
    public IList<System.Net.IPEndPoint> NameServers { get; } = [];

    /// <summary>
    /// When two peers dial each other at the same time, two connections exist. New streams use one of them. The other one is closed when it has had
    /// no stream for this time. Default: 2 s.
    /// </summary>
    public TimeSpan RedundantConnectionGrace { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>Maximum time to secure and multiplex a TCP connection, inbound or outbound. Default: 10 s.</summary>
    public TimeSpan HandshakeTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>Maximum time to negotiate the protocol of a stream. Default: 10 s.</summary>
    public TimeSpan NegotiationTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// A connection that has had no stream for this time is closed, unless its peer is kept with <see cref="Libp2pHost.KeepConnected"/>. Default: 5
    /// min. <see cref="Timeout.InfiniteTimeSpan"/>: idle connections stay open.
    /// </summary>
    public TimeSpan IdleTimeout { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Delay before a kept peer is dialled again for the first time. The delay doubles with every failure, up to <see cref="MaxReconnectDelay"/>. The
    /// actual delay is random, between half of this value and the full value, so that peers do not all dial at the same time. Default: 100 ms.
    /// </summary>
    public TimeSpan InitialReconnectDelay { get; set; } = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// Maximum delay before a kept peer is dialled again. When a connection has lasted for this time, the next delay starts at
    /// <see cref="InitialReconnectDelay"/> again. Default: 5 s.
    /// </summary>
    public TimeSpan MaxReconnectDelay { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Maximum time to detect that a kept peer has disappeared without closing its connection, for example after a power failure. The connection is
    /// then closed, and all pending operations on it fail. 50 ms or more. Default: null; kept peers are checked like all other peers, see
    /// <see cref="YamuxOptions.KeepAliveInterval"/>.
    /// </summary>
    public TimeSpan? KeptPeerTimeout { get; set; }

    /// <summary>The interval between pings to a kept peer; null for an eighth of <see cref="KeptPeerTimeout"/>.</summary>
    internal TimeSpan? KeptPeerPingInterval { get; set; }

    /// <summary>The port that a listen address with port 0 gets if it is free; null for any.</summary>
    internal int? PreferredPort { get; set; }

    /// <summary>
    /// Permissions and limits for relaying connections between other peers. Default: null; this host is not a relay. Using other relays needs no
    /// option: see <see cref="ListenAddresses"/>.
    /// </summary>
    public RelayServerOptions? RelayServer { get; set; }

    /// <summary>
    /// Whether to replace relayed connections with direct ones when the NATs allow it. New streams then use the direct connection, and the relayed one
    /// is closed when its last stream has ended. The host continues to try while the peer is kept or has streams, at intervals
    /// that grow from 1 s to 1 min. Behind two NATs, both peers must listen on a TCP address and through a relay. Requires
    /// <see cref="IdentifyOnConnect"/>. Default: true.
    /// </summary>
    public bool HolePunching { get; set; } = true;

    /// <summary>Limits for connections and streams with other peers.</summary>
    public Libp2pLimits Limits { get; set; } = new();

    /// <summary>Options of the stream multiplexer.</summary>
    public YamuxOptions Yamux { get; } = new();

    /// <summary>
    /// Whether to send an identify request to every new peer, as libp2p hosts usually do. The answers fill
    /// <see cref="Libp2pConnection.RemoteInformation"/>, the <see cref="AddressBook"/> and <see cref="Libp2pHost.ObservedAddresses"/>. Default: true.
    /// </summary>
    public bool IdentifyOnConnect { get; set; } = true;

    /// <summary>The name and version of this program, which identify sends to other peers. Default: <c>orleans-replication</c>.</summary>
    public string AgentVersion { get; set; } = "orleans-replication";

    /// <summary>The protocol family of this program, which identify sends to other peers. Default: <c>orleans-replication/1.0.0</c>.</summary>
    public string ProtocolVersion { get; set; } = "orleans-replication/1.0.0";

    /// <summary>Validates the options.</summary>
    /// <exception cref="ArgumentException">An option is invalid. The message contains the valid values.</exception>
    public void Validate()
    {
        foreach (var address in ListenAddresses)
        {
            if (address.Relay is null && (!address.TryGetTcpEndPoint(out var endPoint) || endPoint is not System.Net.IPEndPoint))
            {
                throw new ArgumentException(
                    $"{nameof(ListenAddresses)} contains '{address}'; write an address such as /ip4/0.0.0.0/tcp/4001, or the address of a relay with its peer id, followed by /p2p-circuit.");
            }

            if (address.PeerId is not null)
                throw new ArgumentException($"{nameof(ListenAddresses)} contains '{address}'; remove the peer id, it is always the host's own.");
        }

        if (Security is null or [] || Security.Distinct().Count() != Security.Count || !Security.All(Enum.IsDefined))
        {
            throw new ArgumentException(
                $"{nameof(Security)} is [{string.Join(", ", Security ?? [])}]; write {nameof(SecurityProtocol.Noise)}, {nameof(SecurityProtocol.Tls)}, or both, each once.");
        }

        RequirePositive(DialTimeout, nameof(DialTimeout));
        if (MaxParallelDialsPerPeer < 1)
            throw new ArgumentException($"{nameof(MaxParallelDialsPerPeer)} is {MaxParallelDialsPerPeer}, but must be 1 or more.");
        if (DialStagger < TimeSpan.Zero || DialStagger.TotalMilliseconds > int.MaxValue)
            throw new ArgumentException($"{nameof(DialStagger)} is {DialStagger}, but must be zero or more, and at most 24 days.");
        RequirePositive(RedundantConnectionGrace, nameof(RedundantConnectionGrace));
        RequirePositive(HandshakeTimeout, nameof(HandshakeTimeout));
        RequirePositive(NegotiationTimeout, nameof(NegotiationTimeout));
        if (IdleTimeout != Timeout.InfiniteTimeSpan)
            RequirePositive(IdleTimeout, nameof(IdleTimeout));
        RequirePositive(InitialReconnectDelay, nameof(InitialReconnectDelay));
        RequirePositive(MaxReconnectDelay, nameof(MaxReconnectDelay));
        if (MaxReconnectDelay < InitialReconnectDelay)
        {
            throw new ArgumentException(
                $"{nameof(MaxReconnectDelay)} is {MaxReconnectDelay}, but must be at least {nameof(InitialReconnectDelay)}, {InitialReconnectDelay}.");
        }

        if (KeptPeerTimeout is { } keptPeerTimeout && (keptPeerTimeout < TimeSpan.FromMilliseconds(50) || keptPeerTimeout.TotalMilliseconds > int.MaxValue))
            throw new ArgumentException($"{nameof(KeptPeerTimeout)} is {keptPeerTimeout}, but must be at least 50 ms and at most 24 days, or null.");
        ArgumentException.ThrowIfNullOrEmpty(AgentVersion);
        ArgumentException.ThrowIfNullOrEmpty(ProtocolVersion);
        RelayServer?.Validate();
        Yamux.Validate();
        ArgumentNullException.ThrowIfNull(Limits);
        Limits.Validate(Yamux);
    }

    private static void RequirePositive(TimeSpan value, string name)
    {
        if (value <= TimeSpan.Zero || value.TotalMilliseconds > int.MaxValue)
            throw new ArgumentException($"{name} is {value}, but must be positive and at most 24 days.");
    }
}

/// <summary>The protocols that secure a connection. Each proves the identity of both peers and encrypts all data.</summary>
public enum SecurityProtocol
{
    /// <summary><c>/noise</c>: Noise XX with X25519, ChaCha20-Poly1305 and SHA-256. Every libp2p implementation supports it.</summary>
    Noise,

    /// <summary>
    /// <c>/tls/1.0.0</c>: TLS 1.3 with self-signed certificates that contain the peer's identity. Requires an operating system that accepts client
    /// certificates without a subject name in TLS 1.3: Linux with OpenSSL 1.1.1 or later.
    /// </summary>
    Tls,
}

/// <summary>
/// Limits for the connections and streams of other peers. When a connection limit is reached, a new connection displaces an idle one: the oldest
/// connection that has sent nothing, or the one without stream traffic for the longest time. A new connection is refused only when all others are in
/// use. Refusals are counted, and logged at most once a minute.
/// </summary>
/// <remarks>
/// Peers kept with <see cref="Libp2pHost.KeepConnected"/> do not count towards <see cref="MaxConnections"/> and
/// <see cref="MaxConnectionsPerAddress"/>, so other peers cannot keep them out. For IPv6, the limits per address apply to a /64 prefix.
/// </remarks>
public sealed record Libp2pLimits
{
    /// <summary>Maximum number of secured connections, inbound and outbound, with peers that are not kept. 1 or more. Default: 256.</summary>
    public int MaxConnections { get; set; } = 256;

    /// <summary>
    /// Maximum number of such connections with peers at one remote address. 1 or more. Default: 32. Increase it when more clients share one address,
    /// for example behind a NAT. Does not apply to loopback.
    /// </summary>
    public int MaxConnectionsPerAddress { get; set; } = 32;

    /// <summary>
    /// Maximum number of secured connections with one peer. 2 or more, because two peers that dial each other at the same time get two connections.
    /// Default: 4.
    /// </summary>
    public int MaxConnectionsPerPeer { get; set; } = 4;

    /// <summary>Maximum number of inbound connections whose peers have not proven their identity yet. 1 or more. Default: 64.</summary>
    public int MaxPendingHandshakes { get; set; } = 64;

    /// <summary>
    /// Maximum number of such connections from one remote address. 1 or more. Default: 8, as in go-libp2p. Does not apply to loopback.
    /// </summary>
    public int MaxPendingHandshakesPerAddress { get; set; } = 8;

    /// <summary>Maximum number of inbound streams on one connection. Further streams are reset. Default: 128.</summary>
    public int MaxInboundStreamsPerConnection { get; set; } = 128;

    /// <summary>
    /// Maximum number of inbound streams of one protocol on all connections, unless the protocol's handler has its own limit. Default: 1,024.
    /// </summary>
    public int MaxInboundStreamsPerProtocol { get; set; } = 1_024;

    /// <summary>
    /// Maximum number of received bytes that are buffered for one connection. Default: 64 MiB. Every inbound stream reserves one window of
    /// <see cref="YamuxOptions.WindowBytes"/>; the windows of busy streams can grow into the rest.
    /// </summary>
    public long MaxBufferedBytesPerConnection { get; set; } = 64 * 1024 * 1024;

    internal void Validate(YamuxOptions yamux)
    {
        Require(MaxConnections >= 1, nameof(MaxConnections), MaxConnections, "1 or more");
        Require(MaxConnectionsPerAddress >= 1, nameof(MaxConnectionsPerAddress), MaxConnectionsPerAddress, "1 or more");
        Require(MaxConnectionsPerPeer >= 2, nameof(MaxConnectionsPerPeer), MaxConnectionsPerPeer, "2 or more: two peers may dial each other at the same time");
        Require(MaxPendingHandshakes >= 1, nameof(MaxPendingHandshakes), MaxPendingHandshakes, "1 or more");
        Require(MaxPendingHandshakesPerAddress >= 1, nameof(MaxPendingHandshakesPerAddress), MaxPendingHandshakesPerAddress, "1 or more");
        Require(MaxInboundStreamsPerConnection >= 1, nameof(MaxInboundStreamsPerConnection), MaxInboundStreamsPerConnection, "1 or more");
        Require(MaxInboundStreamsPerProtocol >= 1, nameof(MaxInboundStreamsPerProtocol), MaxInboundStreamsPerProtocol, "1 or more");
        var windows = (long)MaxInboundStreamsPerConnection * yamux.WindowBytes;
        Require(
            MaxBufferedBytesPerConnection >= windows,
            nameof(MaxBufferedBytesPerConnection),
            MaxBufferedBytesPerConnection,
            $"at least {windows}: {nameof(MaxInboundStreamsPerConnection)} x {nameof(YamuxOptions)}.{nameof(YamuxOptions.WindowBytes)}");
    }

    private static void Require(bool holds, string name, long value, string allowed)
    {
        if (!holds)
            throw new ArgumentException($"{nameof(Libp2pLimits)}.{name} is {value}, but must be {allowed}.");
    }
}

/// <summary>A limit of <see cref="Libp2pLimits"/> is reached. Nothing was opened.</summary>
internal sealed class ResourceLimitExceededException : Libp2pException
{
    internal ResourceLimitExceededException(string limit, int value)
        : base($"The limit {limit} = {value} is reached. Close connections or streams that are not needed, or raise the limit in the options.") => Limit = limit;

    /// <summary>The name of the limit in the options.</summary>
    public string Limit { get; }
}
