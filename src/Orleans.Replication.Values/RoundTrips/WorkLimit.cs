namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>
/// Bounds the work of one comparison on what is not stored. The size of the record does not bound that work, and all writes of a
/// group wait while its leader compares. At the limit, a comparison opens no more objects. Not thread-safe.
/// </summary>
internal sealed class WorkLimit
{
    /// <summary>The items that are read of one collection.</summary>
    public const int MaxItems = 1000;

    /// <summary>The members and items that are read in all.</summary>
    public const int MaxParts = 20_000;

    private long _parts;

    /// <summary>True if a part was left out.</summary>
    public bool IsExceeded { get; private set; }

    /// <returns>False if the parts must not be read.</returns>
    public bool TrySpend(int parts)
    {
        var hasRoom = _parts < MaxParts;
        IsExceeded |= !hasRoom;
        _parts += parts;
        return hasRoom;
    }

    public void SpendItems(int items)
    {
        _parts += items;
        IsExceeded |= items == MaxItems;
    }
}
