namespace Orleans.Replication.Libp2p;

/// <summary>
/// Options of the relay server (circuit relay v2). Peers that other peers cannot reach directly make a reservation; other peers then connect with them
/// through this host. Relayed connections are secured between the two peers, and have no limits for time or data.
/// </summary>
public sealed class RelayServerOptions
{
    /// <summary>
    /// Returns whether a peer may make reservations, and connect with other peers through this host. To other peers, the host answers that it does
    /// not support the protocol. Default: all connected peers. After a change, call <see cref="Libp2pHost.EnforcePermissions"/> to end relayed
    /// connections that are no longer allowed.
    /// </summary>
    public Func<PeerId, bool>? AllowPeer { get; set; }

    /// <summary>Maximum number of peers with a reservation. 1 or more. Default: 128.</summary>
    public int MaxReservations { get; set; } = 128;

    /// <summary>Time until a reservation expires, unless the peer renews it. 2 s to 1 day. Default: 1 hour.</summary>
    public TimeSpan ReservationDuration { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// Maximum number of relayed connections. 1 or more. Default: 256. Each may buffer one window of <see cref="YamuxOptions.WindowBytes"/> in each
    /// direction, or more when it is busy; see <see cref="Libp2pLimits.MaxBufferedBytesPerConnection"/>.
    /// </summary>
    public int MaxCircuits { get; set; } = 256;

    /// <summary>Maximum number of relayed connections that one peer has opened or accepted. 1 or more. Default: 32.</summary>
    public int MaxCircuitsPerPeer { get; set; } = 32;

    internal void Validate()
    {
        Require(MaxReservations >= 1, nameof(MaxReservations), MaxReservations, "1 or more");
        Require(
            ReservationDuration >= TimeSpan.FromSeconds(2) && ReservationDuration <= TimeSpan.FromDays(1),
            nameof(ReservationDuration),
            ReservationDuration,
            "from 2 seconds to 1 day");
        Require(MaxCircuits >= 1, nameof(MaxCircuits), MaxCircuits, "1 or more");
        Require(MaxCircuitsPerPeer >= 1, nameof(MaxCircuitsPerPeer), MaxCircuitsPerPeer, "1 or more");
    }

    private static void Require<T>(bool holds, string name, T value, string allowed)
    {
        if (!holds)
            throw new ArgumentException($"{nameof(RelayServerOptions)}.{name} is {value}, but must be {allowed}.");
    }
}
