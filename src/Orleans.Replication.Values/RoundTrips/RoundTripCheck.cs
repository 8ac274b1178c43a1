namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Decides for one format whether a write comes back as it was (docs/reference/values.md). Thread-safe.</summary>
internal sealed class RoundTripCheck(StoredFormat format)
{
    private readonly RoundTripProof _proof = new(format);

    public StoredFormat Format => format;

    /// <inheritdoc cref="RoundTripProof.Holds"/>
    public bool IsProven<T>(T value, int bytes) => _proof.Holds(value, bytes);

    /// <inheritdoc cref="ValueComparison.Find"/>
    public ValueDifference? Compare(object? value, object? copy) => new ValueComparison(format).Find(value, copy);
}
