namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>A kind of damage to a file.</summary>
public enum DamageKind
{
    Missing,
    Emptied,

    /// <summary>The second half of the file is missing.</summary>
    Truncated,

    /// <summary>All bytes are 0.</summary>
    Zeroed,

    /// <summary>The last used bytes are missing.</summary>
    TornTail,

    /// <summary>The page with the last used bytes contains only zeros.</summary>
    ZeroedPage,

    /// <summary>One bit of the used bytes is flipped.</summary>
    FlippedBit,
}
