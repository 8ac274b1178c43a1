namespace Orleans.Replication;

/// <summary>
/// Writes in which the last one is meant to win, such as the time of the last visit. A
/// <see cref="ReplicatedAttribute">replicated grain</see> gets an exception for other writes without a condition.
/// For other callers, such a write expects the version that they have read.
/// </summary>
public static class OverwriteExtensions
{
    /// <summary>
    /// Replaces the whole state, whatever its version. Waits and throws like
    /// <see cref="IReplicatedState{TState}.WriteAsync"/>.
    /// </summary>
    /// <returns>The new version.</returns>
    public static ValueTask<long> OverwriteAsync<TState>(
        this IReplicatedState<TState> state, TState value, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(state);
        using (Overwriting.Begin())
            return state.WriteAsync(value, expectedVersion: null, cancellationToken);
    }

    /// <summary>
    /// Sets an item, whatever its version. Waits and throws like
    /// <see cref="IReplicatedDictionary{TKey, TValue}.SetAsync"/>.
    /// </summary>
    /// <returns>The new version of the item.</returns>
    public static ValueTask<long> OverwriteAsync<TKey, TValue>(
        this IReplicatedDictionary<TKey, TValue> dictionary,
        TKey key,
        TValue value,
        TimeSpan? timeToLive = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(dictionary);
        using (Overwriting.Begin())
            return dictionary.SetAsync(key, value, expectedVersion: null, timeToLive, cancellationToken);
    }

    /// <summary>Declares that the transaction may replace states and items, whatever their versions.</summary>
    /// <returns>The transaction.</returns>
    public static GroupTransaction AllowOverwrite(this GroupTransaction transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        transaction.MayOverwrite = true;
        return transaction;
    }
}

/// <summary>
/// Tells a write that it was started by <see cref="OverwriteExtensions"/>. The interfaces are released, so they cannot get a
/// parameter for it. A mark on the thread also passes an application's own wrapper of a state.
/// </summary>
internal readonly struct Overwriting : IDisposable
{
    [ThreadStatic]
    private static int _depth;

    public static bool IsIntended => _depth > 0;

    public static Overwriting Begin()
    {
        _depth++;
        return default;
    }

    public void Dispose() => _depth--;
}
