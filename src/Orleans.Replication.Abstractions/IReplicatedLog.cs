using System.Diagnostics.CodeAnalysis;
using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// A log of a grain, with one record for each item. Items get consecutive offsets from 0, and stay until they are trimmed. Inject it
/// with <c>[ReplicatedState]</c>, or get it from <see cref="IReplicationGroup"/>.
/// </summary>
/// <remarks>
/// Thread-safe. Each write is atomic, takes effect exactly once, and returns when it is on the disks of a majority. The exceptions are
/// those of <see cref="IReplicatedState{TState}"/>. A read from a trimmed offset starts with the first item that is left.
/// </remarks>
/// <typeparam name="T">Any type that Orleans can serialize.</typeparam>
public interface IReplicatedLog<T>
{
    /// <summary>Identifies this log in a <see cref="GroupTransaction"/> and for <see cref="IReplicationGroup"/>.</summary>
    LogReference<T> Reference { get; }

    /// <summary>Appends an item.</summary>
    /// <returns>Its offset.</returns>
    /// <exception cref="CollectionFullException">The log has reached its limits. Nothing was written.</exception>
    ValueTask<long> AppendAsync(T item, CancellationToken cancellationToken = default);

    /// <summary>Appends several items in one command, which must fit into <c>MaxCommandBytes</c>.</summary>
    /// <returns>The offset of the first one.</returns>
    /// <exception cref="CollectionFullException">The log has no room for all items. Nothing was written.</exception>
    ValueTask<long> AppendManyAsync(IEnumerable<T> items, CancellationToken cancellationToken = default);

    /// <summary>Reads items from an offset on, without removing them. Returns at most about 1 MiB, but at least one item if there is one.</summary>
    /// <param name="fromOffset">The first offset; not negative.</param>
    /// <param name="maxItems">Maximum number of items; at least 1.</param>
    ValueTask<IReadOnlyList<LogItem<T>>> ReadAsync(
        long fromOffset, int maxItems = 1_000, ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Returns the items from an offset on, and then each new one, until it is cancelled.</summary>
    /// <param name="fromOffset">The first offset; not negative.</param>
    /// <exception cref="InvalidOperationException">
    /// The log was deleted or replaced during the watch. Or it comes from a restore or an import, and ends before the offset.
    /// </exception>
    IAsyncEnumerable<LogItem<T>> WatchAsync(long fromOffset, CancellationToken cancellationToken = default);

    /// <summary>Like <see cref="ReadAsync"/>, for a reader that keeps its position outside of this group.</summary>
    /// <param name="cursor">The position after the last item that was read; <see langword="default"/> for the start.</param>
    /// <param name="maxItems">Maximum number of items; at least 1.</param>
    /// <exception cref="InvalidOperationException">The cursor is from before a restore, an import or a deletion of the log.</exception>
    ValueTask<IReadOnlyList<LogItem<T>>> ReadFromAsync(
        LogCursor cursor, int maxItems = 1_000, ReadConsistency? consistency = null, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException($"{GetType()} has no cursors.");

    /// <summary>Like <see cref="WatchAsync"/>, for a reader that keeps its position outside of this group.</summary>
    /// <param name="cursor">The position after the last item that was read; <see langword="default"/> for the start.</param>
    /// <exception cref="InvalidOperationException">The cursor is from before a restore, an import or a deletion of the log.</exception>
    IAsyncEnumerable<LogItem<T>> WatchFromAsync(LogCursor cursor, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException($"{GetType()} has no cursors.");

    /// <summary>Returns the offsets and the size of the log.</summary>
    ValueTask<LogExtent> GetExtentAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Removes the oldest items, until all given conditions hold. Their space is freed in the background.</summary>
    /// <param name="beforeOffset">No item before this offset stays.</param>
    /// <param name="maxItems">At most this number of items stays.</param>
    /// <param name="maxBytes">At most this size stays.</param>
    /// <param name="maxAge">Only younger items stay, by the group's clock.</param>
    /// <returns>The log after the trim.</returns>
    ValueTask<LogExtent> TrimAsync(
        long? beforeOffset = null,
        long? maxItems = null,
        long? maxBytes = null,
        TimeSpan? maxAge = null,
        CancellationToken cancellationToken = default);

    /// <summary>Stores limits with the log. They replace earlier ones, and hold for all writers.</summary>
    /// <exception cref="ArgumentOutOfRangeException">A limit is not positive.</exception>
    ValueTask SetLimitsAsync(LogLimits limits, CancellationToken cancellationToken = default);

    /// <summary>Removes all items and the limits, so that no record stays. Later offsets may start at 0 again.</summary>
    ValueTask DeleteAsync(CancellationToken cancellationToken = default);
}

/// <summary>
/// A first-in, first-out queue of a grain. It is an <see cref="IReplicatedLog{T}"/> whose items are removed when they are taken, and
/// has the same guarantees. The log with the same reference reads the waiting items without removing them.
/// </summary>
/// <typeparam name="T">Any type that Orleans can serialize.</typeparam>
[SuppressMessage("Naming", "CA1711", Justification = "It is a queue, with asynchronous methods.")]
public interface IReplicatedQueue<T>
{
    /// <summary>Identifies this queue in a <see cref="GroupTransaction"/> and for <see cref="IReplicationGroup"/>.</summary>
    LogReference<T> Reference { get; }

    /// <inheritdoc cref="IReplicatedLog{T}.AppendAsync"/>
    ValueTask<long> EnqueueAsync(T item, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="IReplicatedLog{T}.AppendManyAsync"/>
    ValueTask<long> EnqueueManyAsync(IEnumerable<T> items, CancellationToken cancellationToken = default);

    /// <summary>Like <see cref="TryDequeueAsync"/>, but throws if the queue is empty.</summary>
    /// <exception cref="InvalidOperationException">The queue is empty.</exception>
    ValueTask<T> DequeueAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Removes the first item. Only one caller gets it. If the answer is lost, so is the item: to process each item at least once, use
    /// <see cref="TryPeekAsync"/> and <see cref="RemoveThroughAsync"/>. An item that this process cannot deserialize is not removed.
    /// </summary>
    /// <returns>Null if the queue is empty.</returns>
    ValueTask<LogItem<T>?> TryDequeueAsync(CancellationToken cancellationToken = default);

    /// <summary>Like <see cref="TryDequeueAsync"/>, for the first items. Takes at most about 1 MiB.</summary>
    /// <param name="maxItems">Maximum number of items; at least 1.</param>
    ValueTask<IReadOnlyList<LogItem<T>>> DequeueManyAsync(int maxItems, CancellationToken cancellationToken = default);

    /// <summary>Like <see cref="TryPeekAsync"/>, but throws if the queue is empty.</summary>
    /// <exception cref="InvalidOperationException">The queue is empty.</exception>
    ValueTask<T> PeekAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Reads the first item without removing it.</summary>
    /// <returns>Null if the queue is empty.</returns>
    ValueTask<LogItem<T>?> TryPeekAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Removes the item with this offset, and all before it. Safe to repeat.</summary>
    ValueTask RemoveThroughAsync(long offset, CancellationToken cancellationToken = default);

    /// <summary>
    /// Removes the items before a cursor. Unlike <see cref="RemoveThroughAsync"/>, it removes nothing if a restore or an import has
    /// given their offsets to other items. Safe to repeat.
    /// </summary>
    /// <returns>False if the queue no longer has the item of the cursor.</returns>
    ValueTask<bool> TryRemoveBeforeAsync(LogCursor cursor, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException($"{GetType()} has no cursors.");

    /// <summary>Waits until the queue has an item. Another caller may take it first.</summary>
    ValueTask WaitAsync(CancellationToken cancellationToken = default);

    /// <summary>Returns the number of items.</summary>
    ValueTask<long> CountAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default);

    /// <summary>Removes all items. The limits stay, and the offsets continue.</summary>
    ValueTask ClearAsync(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="IReplicatedLog{T}.SetLimitsAsync"/>
    ValueTask SetLimitsAsync(LogLimits limits, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="IReplicatedLog{T}.DeleteAsync"/>
    ValueTask DeleteAsync(CancellationToken cancellationToken = default);
}

/// <summary>Identifies a log or a queue of any grain. References may be sent to other silos.</summary>
/// <param name="Grain">The grain that owns the log. It decides the shard, and need not exist.</param>
/// <param name="StateName">The name in the grain's <c>[ReplicatedState]</c>.</param>
/// <param name="Group">The name of the replication group or shard set.</param>
/// <typeparam name="T">The type of the items.</typeparam>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.LogReference`1")]
public readonly record struct LogReference<T>(
    [property: Id(0)] GrainId Grain, [property: Id(1)] string StateName, [property: Id(2)] string Group = "default");

/// <summary>An item of a log or a queue.</summary>
/// <param name="Offset">The number of items that were appended before it.</param>
/// <param name="Value">The item.</param>
/// <param name="Timestamp">The group's time when it was appended.</param>
/// <typeparam name="T">The type of the item.</typeparam>
[GenerateSerializer]
[Alias("Orleans.Replication.LogItem`1")]
public readonly record struct LogItem<T>([property: Id(0)] long Offset, [property: Id(1)] T Value, [property: Id(2)] DateTimeOffset Timestamp);

/// <summary>
/// A position in one incarnation of a log. After a restore, an import or a deletion, other items can get the same offsets. They
/// have other times, so the log can tell whether it still continues what the reader has seen.
/// </summary>
/// <param name="Offset">The offset of the next item.</param>
/// <param name="Stamp">Identifies the item before it. Store both numbers exactly.</param>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.LogCursor")]
public readonly record struct LogCursor([property: Id(0)] long Offset, [property: Id(1)] long Stamp)
{
    /// <summary>Returns the position after an item.</summary>
    /// <typeparam name="T">The type of the item.</typeparam>
    public static LogCursor After<T>(LogItem<T> item) => new(item.Offset + 1, item.Timestamp.UtcTicks);
}

/// <summary>The offsets and the size of a log.</summary>
/// <param name="FirstOffset">The offset of the oldest item; <paramref name="NextOffset"/> if the log is empty.</param>
/// <param name="NextOffset">The offset that the next item gets.</param>
/// <param name="Bytes">The size of the serialized items.</param>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.LogExtent")]
public readonly record struct LogExtent([property: Id(0)] long FirstOffset, [property: Id(1)] long NextOffset, [property: Id(2)] long Bytes)
{
    /// <summary>The number of items.</summary>
    public long Count => NextOffset - FirstOffset;
}

/// <summary>The limits of a log or a queue. By default, there are none.</summary>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.LogLimits")]
public sealed class LogLimits
{
    /// <summary>Maximum number of items; null for no limit.</summary>
    [Id(0)]
    public long? MaxItems { get; init; }

    /// <summary>Maximum size of the serialized items; null for no limit.</summary>
    [Id(1)]
    public long? MaxBytes { get; init; }

    /// <summary>Items expire at this age, by the group's clock; null for never.</summary>
    [Id(2)]
    public TimeSpan? MaxAge { get; init; }

    /// <summary>True to remove the oldest items when new ones need room. Default: false, which refuses the new ones.</summary>
    [Id(3)]
    public bool DropsOldest { get; init; }
}

/// <summary>A log or a queue has reached its <see cref="LogLimits"/>. Nothing was written. Retry when items were removed.</summary>
[GenerateSerializer]
[Alias("Orleans.Replication.CollectionFullException")]
public sealed class CollectionFullException(string message) : ReplicationUnavailableException(message);
