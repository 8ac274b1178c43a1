namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Decides for one format whether a write comes back as it was (docs/reference/values.md). Thread-safe.</summary>
/// <param name="warnings">Null to log nothing.</param>
internal sealed class RoundTripCheck(StoredFormat format, LostMembers? warnings = null)
{
    private readonly RoundTripProof _proof = new(format);

    public StoredFormat Format => format;

    /// <inheritdoc cref="RoundTripProof.Holds"/>
    public bool IsProven<T>(T value, int bytes) => _proof.Holds(value, bytes);

    /// <inheritdoc cref="ValueComparison.Find"/>
    public ValueDifference? Compare(object? value, object? copy)
    {
        var limit = new WorkLimit();
        var comparison = new ValueComparison(format, limit);
        if (comparison.Find(value, copy) is { } difference)
            return difference;
        foreach (var field in comparison.Unshown ?? [])
            warnings?.Unshown(field, format);
        if (limit.IsExceeded)
            warnings?.TooLarge(value!.GetType());
        return null;
    }

    /// <summary>Returns a part of a value that the format can never store; null if there is none.</summary>
    public ValueDifference? FindObstacle<T>(T value) => new ValueComparison(format).Search(value, format.FindObstacleIn)
        ?? (format.FindObstacleIn(typeof(T), value) is { } obstacle ? new(Member: null, obstacle) : null);
}
