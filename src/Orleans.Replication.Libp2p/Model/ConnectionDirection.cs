namespace Orleans.Replication.Libp2p;

/// <summary>The side that opened a connection or a stream.</summary>
public enum ConnectionDirection
{
    /// <summary>The remote peer.</summary>
    Inbound,

    /// <summary>This host.</summary>
    Outbound,
}
