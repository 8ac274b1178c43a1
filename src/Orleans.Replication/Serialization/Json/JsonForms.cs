namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Knows whether writes may use the forms of cluster version 9 (docs/reference/formats.md). Before that version, a silo of
/// release 0.8.0 may read the record, and its next save would drop what it does not know. Thread-safe.
/// </summary>
internal sealed class JsonForms
{
    public const int Version = 9;

    [ThreadStatic]
    private static bool _isTrying;

    private volatile bool _hasRisen;
    private volatile Func<bool>? _isInForce;

    /// <summary>True from the rise on, even if the replica goes out of service.</summary>
    public bool StoresAll => _hasRisen || _isTrying || _isInForce?.Invoke() == true;

    /// <summary>Calls a serializer as if the version had risen. Never store its result.</summary>
    public static T Try<T>(Func<T> serialize)
    {
        _isTrying = true;
        try
        {
            return serialize();
        }
        finally
        {
            _isTrying = false;
        }
    }

    /// <param name="isInForce">It is asked for each written object until <see cref="Rise"/>, so it must be fast.</param>
    public void Follow(Func<bool> isInForce) => _isInForce = isInForce;

    public void Rise() => _hasRisen = true;
}
