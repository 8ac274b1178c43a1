using System.Runtime.CompilerServices;
using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// Finds grains by a value in their state, without activating them. A service of silos, and of clients that have called
/// <c>AddRaftReplication</c>. <see cref="StateIndexExtensions"/> reads all pages of an answer.
/// </summary>
public interface IStateIndexes
{
    /// <summary>
    /// Reads one page of an index. It has the effect of every write that was acknowledged before the call. Hits are
    /// sorted by key, and then by the grain's key.
    /// </summary>
    /// <remarks>
    /// Each page is a new read. A grain whose key changes between two pages can be in both, or in neither. Every other
    /// grain is returned once for each of its keys in the range.
    /// </remarks>
    /// <param name="index">The index.</param>
    /// <param name="query">The keys, their order, and the page.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ReplicationUnavailableException">
    /// The answer would be incomplete, for example while the index is built. The message has the reason.
    /// </exception>
    /// <exception cref="ReplicationConfigurationException">The cluster has another index with this name.</exception>
    /// <exception cref="ArgumentException">The limit is invalid, or the continuation is of another query.</exception>
    Task<IndexPage<TKey>> QueryAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull;

    /// <summary>
    /// Like <see cref="QueryAsync"/>, but each hit has its saved state. No grain is activated, and no call filter runs.
    /// </summary>
    /// <remarks>
    /// The states are read after the keys, and a hit is left out if its state no longer has the key. A page also ends at
    /// 4 MiB of states. So a short page, and even an empty one, can have a continuation.
    /// </remarks>
    /// <inheritdoc cref="QueryAsync" path="/param|/exception"/>
    /// <exception cref="ReplicationConfigurationException">
    /// The states are in grain storage, and this process lacks the provider's serializer.
    /// </exception>
    Task<StatePage<TState, TKey>> QueryStatesAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull => throw new NotSupportedException($"{GetType()} does not implement {nameof(QueryStatesAsync)}.");

    /// <summary>
    /// Counts the hits in a range: a grain counts once for each of its keys in it. The count has the effect of every write
    /// that was acknowledged before the call. The replicas count, and send only numbers.
    /// </summary>
    /// <remarks>
    /// Each group or shard is counted at one moment. The time grows with the number of hits, and has no limit while the
    /// replicas make progress. An implementation that lacks this method counts the pages of <see cref="QueryAsync"/>.
    /// </remarks>
    /// <param name="index">The index.</param>
    /// <param name="range">The keys. Default: all.</param>
    /// <param name="cancellationToken">Ends the counting, also in the replicas.</param>
    /// <exception cref="ReplicationUnavailableException">
    /// The count would be incomplete, for example while the index is built. The message has the reason.
    /// </exception>
    /// <exception cref="ReplicationConfigurationException">The cluster has another index with this name.</exception>
    Task<long> CountAsync<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range = default, CancellationToken cancellationToken = default)
        where TKey : notnull => this.FindAsync(index, range, cancellationToken).LongCountAsync(cancellationToken).AsTask();

    /// <summary>Like <see cref="CountAsync"/>, but returns the number of grains for each key in the range.</summary>
    /// <returns>The keys that at least one grain has, in the order of the index.</returns>
    /// <inheritdoc cref="CountAsync" path="/remarks|/param|/exception"/>
    /// <exception cref="InvalidOperationException">The range has more than 10,000 different keys.</exception>
    async Task<IReadOnlyDictionary<TKey, long>> CountByKeyAsync<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range = default, CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        Dictionary<TKey, long> counts = [];
        await foreach (var hit in this.FindAsync(index, range, cancellationToken).ConfigureAwait(false))
        {
            counts[hit.Key] = counts.GetValueOrDefault(hit.Key) + 1;
            StateIndex.RequireFewKeys(index.Name, counts.Count);
        }

        return counts;
    }
}

/// <summary>Selects a page of an index.</summary>
/// <typeparam name="TKey">The type of the keys.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.IndexQuery`1")]
public sealed record IndexQuery<TKey>
{
    /// <summary>The keys, for example <c>ItemRange.Only(key)</c>. Default: all.</summary>
    [Id(0)]
    public ItemRange<TKey> Range { get; init; }

    /// <summary>True to begin with the highest key. Default: false.</summary>
    [Id(1)]
    public bool Descending { get; init; }

    /// <summary>The most hits in the page, from 1 to 1,000. Default: 100.</summary>
    [Id(2)]
    public int Limit { get; init; } = 100;

    /// <summary>
    /// The <see cref="IndexPage{TKey}.Continuation"/> of the last page; null for the first page. Repeat the
    /// <see cref="Range"/> with it: a continuation has none, because an end user could change it.
    /// </summary>
    [Id(3)]
    public string? Continuation { get; init; }

    /// <summary>
    /// True to accept an answer that may lack states: while the index is built, during a migration, and if it has skipped
    /// a state. Default: false.
    /// </summary>
    [Id(4)]
    public bool AllowPartial { get; init; }

    /// <summary>True if the page may have more hits than the limit, where several shards have returned them anyway.</summary>
    [Id(5)]
    internal bool TakesAll { get; init; }
}

/// <summary>The answer to an <see cref="IndexQuery{TKey}"/>.</summary>
/// <param name="Hits">The hits, in the order of the query.</param>
/// <param name="Continuation">
/// Leads to the next page; null after the last one. It works in every process, and does not expire. It contains the key
/// and the grain of the last hit.
/// </param>
/// <param name="IsPartial">
/// True if the page may lack states. Only with <see cref="IndexQuery{TKey}.AllowPartial"/>.
/// </param>
/// <typeparam name="TKey">The type of the keys.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.IndexPage`1")]
public sealed record IndexPage<TKey>(
    [property: Id(0)] IReadOnlyList<IndexHit<TKey>> Hits,
    [property: Id(1)] string? Continuation,
    [property: Id(2)] bool IsPartial);

/// <summary>A grain whose state has a key.</summary>
/// <param name="Key">The key.</param>
/// <param name="Grain">The grain. Pass it to <c>GetGrain</c>.</param>
/// <typeparam name="TKey">The type of the keys.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.IndexHit`1")]
public readonly record struct IndexHit<TKey>([property: Id(0)] TKey Key, [property: Id(1)] GrainId Grain);

/// <summary>The answer of <see cref="IStateIndexes.QueryStatesAsync"/>.</summary>
/// <param name="Hits">The hits, in the order of the query.</param>
/// <param name="Continuation">Leads to the next page; null after the last one.</param>
/// <param name="IsPartial">
/// True if the page may lack states. Only with <see cref="IndexQuery{TKey}.AllowPartial"/>.
/// </param>
/// <typeparam name="TState">The type of the states.</typeparam>
/// <typeparam name="TKey">The type of the keys.</typeparam>
[GenerateSerializer, Alias("Orleans.Replication.StatePage`2")]
public sealed record StatePage<TState, TKey>(
    [property: Id(0)] IReadOnlyList<StateHit<TState, TKey>> Hits,
    [property: Id(1)] string? Continuation,
    [property: Id(2)] bool IsPartial);

/// <summary>A grain with its state, which has the key.</summary>
/// <param name="Key">The key.</param>
/// <param name="Grain">The grain. Pass it to <c>GetGrain</c>.</param>
/// <param name="State">A copy of the saved state. The hits of one grain in a page share it.</param>
/// <typeparam name="TState">The type of the state.</typeparam>
/// <typeparam name="TKey">The type of the keys.</typeparam>
[GenerateSerializer, Alias("Orleans.Replication.StateHit`2")]
public readonly record struct StateHit<TState, TKey>(
    [property: Id(0)] TKey Key, [property: Id(1)] GrainId Grain, [property: Id(2)] TState State);

/// <summary>Reads all pages of a query, or counts one key. Leave the loop over the hits to stop early.</summary>
public static class StateIndexExtensions
{
    private const int PageHits = 250;

    /// <summary>Counts the grains whose state has a key.</summary>
    /// <inheritdoc cref="IStateIndexes.CountAsync" path="/remarks|/exception"/>
    public static Task<long> CountAsync<TState, TKey>(
        this IStateIndexes indexes, StateIndex<TState, TKey> index, TKey key, CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        ArgumentNullException.ThrowIfNull(indexes);
        return indexes.CountAsync(index, ItemRange.Only(key), cancellationToken);
    }

    /// <summary>Finds the grains whose state has a key.</summary>
    /// <inheritdoc cref="IStateIndexes.QueryAsync" path="/remarks|/exception"/>
    public static IAsyncEnumerable<IndexHit<TKey>> FindAsync<TState, TKey>(
        this IStateIndexes indexes, StateIndex<TState, TKey> index, TKey key, CancellationToken cancellationToken = default)
        where TKey : notnull => indexes.FindAsync(index, ItemRange.Only(key), cancellationToken);

    /// <summary>Finds the grains whose state has a key in a range, in the order of the keys.</summary>
    /// <inheritdoc cref="IStateIndexes.QueryAsync" path="/remarks|/exception"/>
    public static async IAsyncEnumerable<IndexHit<TKey>> FindAsync<TState, TKey>(
        this IStateIndexes indexes, StateIndex<TState, TKey> index, ItemRange<TKey> range,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        ArgumentNullException.ThrowIfNull(indexes);
        var query = new IndexQuery<TKey> { Range = range, Limit = PageHits, TakesAll = true };
        do
        {
            var page = await indexes.QueryAsync(index, query, cancellationToken).ConfigureAwait(false);
            foreach (var hit in page.Hits)
                yield return hit;
            query = query with { Continuation = page.Continuation };
        }
        while (query.Continuation is not null);
    }
}
