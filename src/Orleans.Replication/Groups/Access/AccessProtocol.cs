using Orleans.Replication.Model;

namespace Orleans.Replication.Groups.Access;

/// <summary>Limits of the access service, for callers and silos.</summary>
internal static class AccessProtocol
{
    /// <summary>Maximum bytes of a request, without the key and the payload of its command.</summary>
    public const int RequestOverheadBytes = 4 << 10;

    /// <summary>Maximum number of states in one read.</summary>
    public const int MaxKeys = 256;

    /// <summary>Maximum number of ranges in one scan.</summary>
    public const int MaxRanges = 4096;

    /// <summary>Maximum bytes of a response with rows. A single larger row is sent in a response of its own.</summary>
    public const int ScanResponseBytes = 1 << 20;

    /// <summary>
    /// Maximum number of open requests on one connection, with the watches of the application and that of the journals of
    /// <c>default</c>. Shards and further groups raise it (<see cref="WatchLimits"/>).
    /// </summary>
    public const int MaxStreamsPerConnection = MaxRequestsPerConnection + WatchLimits.Basic + 1;

    /// <summary>Maximum number of open requests on one connection, without watches. Further requests wait.</summary>
    public const int MaxRequestsPerConnection = 64;

    /// <summary>Like <see cref="MaxRequestsPerConnection"/>, for a silo that uses shards of other silos. The streams of the groups are on the same connection, and must have room.</summary>
    public const int MaxRequestsOfSilo = 32;

    /// <summary>Interval of the keep-alive responses to a watch while nothing changes.</summary>
    public static readonly TimeSpan SignOfLife = TimeSpan.FromSeconds(3);

    /// <summary>Time without a response after which a watch is considered lost.</summary>
    public static readonly TimeSpan MaxSilence = 4 * SignOfLife;
}
