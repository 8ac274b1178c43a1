using System.Diagnostics.CodeAnalysis;
using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// A dictionary of a grain, ordered by key, with one record for each item. The cost of a call does not depend on the number of items,
/// and the items need not fit into memory. Inject it with <c>[ReplicatedState]</c>.
/// </summary>
/// <remarks>
/// Thread-safe. Each write is atomic, takes effect exactly once, and returns when it is on the disks of a majority. Each read returns
/// new objects. The exceptions are those of <see cref="IReplicatedState{TState}"/>. An item that has expired does not exist.
/// </remarks>
/// <typeparam name="TKey">
/// <see cref="string"/> (ordinal order), <see cref="bool"/>, an integer type up to 64 bits, an enum, <see cref="double"/>,
/// <see cref="Guid"/>, <see cref="DateTime"/> and <see cref="DateTimeOffset"/> (stored as UTC), <see cref="DateOnly"/>,
/// <see cref="TimeOnly"/>, <see cref="TimeSpan"/>, <see cref="Descending{T}"/>, or a tuple of 2 to 7 of these. At most 4 KiB.
/// </typeparam>
/// <typeparam name="TValue">Any type that Orleans can serialize.</typeparam>
[SuppressMessage("Naming", "CA1711", Justification = "It is a dictionary, with asynchronous methods.")]
public interface IReplicatedDictionary<TKey, TValue>
{
    /// <summary>Identifies this dictionary in a <see cref="GroupTransaction"/> and for <see cref="IReplicationGroup"/>.</summary>
    DictionaryReference<TKey, TValue> Reference { get; }

    /// <summary>Reads an item, with its version.</summary>
    /// <returns>Null if the key does not exist.</returns>
    ValueTask<DictionaryItem<TKey, TValue>?> TryGetValueAsync(
        TKey key, ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Reads several items as they were at one moment.</summary>
    /// <returns>The items that exist, in the order of <paramref name="keys"/>.</returns>
    ValueTask<IReadOnlyList<DictionaryItem<TKey, TValue>>> GetManyAsync(
        IEnumerable<TKey> keys, ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Returns true if the key exists. Does not deserialize the value.</summary>
    ValueTask<bool> ContainsKeyAsync(TKey key, ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Returns the number of items.</summary>
    ValueTask<long> CountAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Reads the first items of a range, as they were at one moment.</summary>
    /// <param name="range">The keys; <c>default</c> for all.</param>
    /// <param name="maxItems">Maximum number of items; at least 1.</param>
    /// <param name="maxBytes">The page ends with the item that reaches this size; at least 1.</param>
    ValueTask<DictionaryPage<TKey, TValue>> GetRangeAsync(
        ItemRange<TKey> range = default,
        int maxItems = 1_000,
        int maxBytes = 1 << 20,
        ReadConsistency? consistency = null,
        CancellationToken cancellationToken = default);

    /// <summary>Reads all items of a range, page by page. Each page is from a moment of its own. No key is returned twice.</summary>
    IAsyncEnumerable<DictionaryItem<TKey, TValue>> EnumerateAsync(
        ItemRange<TKey> range = default, ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Adds or replaces an item.</summary>
    /// <param name="expectedVersion">The version that the item must have; 0 if it must not exist; null for no condition.</param>
    /// <param name="timeToLive">The item expires after this time, by the group's clock; null for never.</param>
    /// <returns>The new version of the item.</returns>
    /// <exception cref="VersionMismatchException">The item has another version. Nothing was written.</exception>
    ValueTask<long> SetAsync(
        TKey key, TValue value, long? expectedVersion = null, TimeSpan? timeToLive = null, CancellationToken cancellationToken = default);

    /// <summary>Adds or replaces several items in one command, which must fit into <c>MaxCommandBytes</c>.</summary>
    /// <param name="timeToLive">The items expire after this time; null for never.</param>
    ValueTask SetManyAsync(
        IEnumerable<KeyValuePair<TKey, TValue>> items, TimeSpan? timeToLive = null, CancellationToken cancellationToken = default);

    /// <summary>Adds an item.</summary>
    /// <param name="timeToLive">The item expires after this time; null for never.</param>
    /// <exception cref="ArgumentException">The key exists. Nothing was written.</exception>
    ValueTask AddAsync(TKey key, TValue value, TimeSpan? timeToLive = null, CancellationToken cancellationToken = default);

    /// <summary>Adds an item, unless the key exists. Of several callers with the same key, one succeeds.</summary>
    /// <param name="timeToLive">The item expires after this time; null for never.</param>
    ValueTask<bool> TryAddAsync(TKey key, TValue value, TimeSpan? timeToLive = null, CancellationToken cancellationToken = default);

    /// <summary>Removes an item. Works also when the disks are nearly full.</summary>
    /// <param name="expectedVersion">The version that the item must have; null for no condition.</param>
    /// <returns>True if the item existed.</returns>
    /// <exception cref="VersionMismatchException">The item has another version. Nothing was written.</exception>
    ValueTask<bool> RemoveAsync(TKey key, long? expectedVersion = null, CancellationToken cancellationToken = default);

    /// <summary>Removes all items at once, whatever the type of their keys. Their space is freed in the background.</summary>
    ValueTask ClearAsync(CancellationToken cancellationToken = default);

    /// <summary>Runs an operation that reads and changes any items, atomically.</summary>
    /// <returns>The operation's result.</returns>
    /// <exception cref="OperationRejectedException">
    /// The operation threw, took too long, or changed more than <c>MaxCommandBytes</c>. Nothing was written.
    /// </exception>
    ValueTask<TResult> ApplyAsync<TResult>(
        IDictionaryOperation<TKey, TValue, TResult> operation, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns one event for each command that changes the dictionary, in order, until it is cancelled. To resume, on any silo, pass
    /// the version of the last event. A replica keeps the last 10,000 changed records of its group's dictionaries in memory. If
    /// changes are no longer kept, the event has the kind <see cref="StateChangeKind.Compacted"/>: read the items again.
    /// </summary>
    /// <param name="fromVersion">
    /// The watch starts after this version, for example <see cref="DictionaryPage{TKey, TValue}.Version"/>. Null: after the version
    /// that the replica has when the enumeration reaches it.
    /// </param>
    IAsyncEnumerable<DictionaryChange<TKey, TValue>> WatchAsync(long? fromVersion = null, CancellationToken cancellationToken = default);
}

/// <summary>
/// A change to several items of a dictionary. The rules of <see cref="IReplicatedOperation{TState, TResult}"/> apply: it runs on the
/// leader, must be serializable, must not block and must have no side effects.
/// </summary>
/// <typeparam name="TKey">The type of the keys.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
/// <typeparam name="TResult">The result for the caller. Keep it small.</typeparam>
public interface IDictionaryOperation<TKey, TValue, TResult>
{
    /// <summary>Reads and changes items. If it throws, nothing is written.</summary>
    /// <param name="items">The dictionary. Valid only during the call.</param>
    /// <param name="context">The operation's place in the group's history.</param>
    TResult Apply(IDictionaryItems<TKey, TValue> items, in OperationContext context);
}

/// <summary>A dictionary while an operation runs. Reads return new objects, and include the operation's own changes.</summary>
/// <typeparam name="TKey">The type of the keys.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
[SuppressMessage("Naming", "CA1716", Justification = "Set is the name in IReplicatedDictionary too.")]
public interface IDictionaryItems<TKey, TValue>
{
    /// <summary>The number of items.</summary>
    long Count { get; }

    /// <summary>Returns true if the key exists.</summary>
    bool ContainsKey(TKey key);

    /// <summary>Reads a value. To store a change of the object, call <see cref="Set"/>.</summary>
    bool TryGetValue(TKey key, [MaybeNullWhen(false)] out TValue value);

    /// <summary>Reads an item, with its version and its expiry; null if the key does not exist.</summary>
    DictionaryItem<TKey, TValue>? Find(TKey key);

    /// <summary>Reads the first items of a range.</summary>
    /// <param name="range">The keys; <c>default</c> for all.</param>
    /// <param name="maxItems">Maximum number of items; at least 1. All other writes of the group wait while they are read.</param>
    IReadOnlyList<DictionaryItem<TKey, TValue>> GetRange(ItemRange<TKey> range, int maxItems);

    /// <summary>Adds or replaces an item.</summary>
    /// <param name="timeToLive">The item expires after this time; null for never.</param>
    void Set(TKey key, TValue value, TimeSpan? timeToLive = null);

    /// <summary>Removes an item.</summary>
    /// <returns>True if it existed.</returns>
    bool Remove(TKey key);
}

/// <summary>Identifies a dictionary of any grain. References may be sent to other silos.</summary>
/// <param name="Grain">The grain that owns the dictionary. It decides the shard, and need not exist.</param>
/// <param name="StateName">The name in the grain's <c>[ReplicatedState]</c>.</param>
/// <param name="Group">The name of the replication group or shard set.</param>
/// <typeparam name="TKey">The type of the keys.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.DictionaryReference`2")]
public readonly record struct DictionaryReference<TKey, TValue>(
    [property: Id(0)] GrainId Grain, [property: Id(1)] string StateName, [property: Id(2)] string Group = "default");

/// <summary>An item of a dictionary.</summary>
/// <param name="Key">The key.</param>
/// <param name="Value">The value.</param>
/// <param name="Version">The version of its last write. Versions of a key always increase, also after a removal.</param>
/// <param name="ExpiresAt">When it expires, in the group's time; null for never.</param>
/// <typeparam name="TKey">The type of the key.</typeparam>
/// <typeparam name="TValue">The type of the value.</typeparam>
[GenerateSerializer]
[Alias("Orleans.Replication.DictionaryItem`2")]
public readonly record struct DictionaryItem<TKey, TValue>(
    [property: Id(0)] TKey Key, [property: Id(1)] TValue Value, [property: Id(2)] long Version, [property: Id(3)] DateTimeOffset? ExpiresAt);

/// <summary>The first items of a range.</summary>
/// <param name="Items">The items, in the order of their keys.</param>
/// <param name="Version">The dictionary had this content at this version. Pages with the same version are from the same content.</param>
/// <param name="Next">The rest of the range, which may turn out to be empty; null if the page has reached the end.</param>
/// <typeparam name="TKey">The type of the keys.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
[GenerateSerializer]
[Alias("Orleans.Replication.DictionaryPage`2")]
public readonly record struct DictionaryPage<TKey, TValue>(
    [property: Id(0)] IReadOnlyList<DictionaryItem<TKey, TValue>> Items, [property: Id(1)] long Version, [property: Id(2)] ItemRange<TKey>? Next);

/// <summary>The changes of one command to a dictionary.</summary>
/// <param name="Kind">
/// <see cref="StateChangeKind.Written"/> for changed items. <see cref="StateChangeKind.Cleared"/> if all items were removed first.
/// <see cref="StateChangeKind.Compacted"/> if the changes up to this version are unknown; both lists are empty then.
/// </param>
/// <param name="Written">The items that were added or replaced, in the order of their keys.</param>
/// <param name="Removed">The keys that were removed or have expired, in order.</param>
/// <param name="Version">The version of the command.</param>
/// <param name="Timestamp">The group's time at the command; the default value if it is unknown.</param>
/// <param name="Origin">The silo and grain that made the change; empty if they are unknown.</param>
/// <typeparam name="TKey">The type of the keys.</typeparam>
/// <typeparam name="TValue">The type of the values.</typeparam>
[GenerateSerializer]
[Alias("Orleans.Replication.DictionaryChange`2")]
public readonly record struct DictionaryChange<TKey, TValue>(
    [property: Id(0)] StateChangeKind Kind,
    [property: Id(1)] IReadOnlyList<DictionaryItem<TKey, TValue>> Written,
    [property: Id(2)] IReadOnlyList<TKey> Removed,
    [property: Id(3)] long Version,
    [property: Id(4)] DateTimeOffset Timestamp,
    [property: Id(5)] ChangeOrigin Origin);
