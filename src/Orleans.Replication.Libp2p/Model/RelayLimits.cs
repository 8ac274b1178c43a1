namespace Orleans.Replication.Libp2p;

/// <summary>The limits of a relay for one connection. The relay closes the connection when one of them is reached.</summary>
public sealed class RelayLimits
{
    private RelayLimits(uint seconds, ulong bytes)
    {
        Duration = seconds > 0 ? TimeSpan.FromSeconds(seconds) : null;
        Bytes = bytes > 0 ? (long)Math.Min(bytes, long.MaxValue) : null;
    }

    /// <summary>Maximum duration of the connection; null for no limit.</summary>
    public TimeSpan? Duration { get; }

    /// <summary>Maximum number of bytes in each direction, after encryption; null for no limit.</summary>
    public long? Bytes { get; }

    /// <summary>Creates the limits that a relay has announced. Zero means no limit.</summary>
    internal static RelayLimits? From(uint seconds, ulong bytes) => (seconds, bytes) is (0, 0) ? null : new(seconds, bytes);
}
