using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>An <see cref="OffsetLog"/> of serialized objects, as a log and as a queue.</summary>
internal sealed class ReplicatedLog<T>(CollectionClient client, LogReference<T> reference, IServiceProvider services)
    : IReplicatedLog<T>, IReplicatedQueue<T>
{
    private const int PageItems = 1_000;

    private readonly OffsetLog _log = new(client);
    private readonly ItemSerializer<T> _values = new(services, client.Header);

    /// <summary>How many more items a dequeue reads than it takes, because other consumers take the first ones meanwhile.</summary>
    private volatile int _ahead;

    public LogReference<T> Reference => reference;

    public ValueTask<long> AppendAsync(T item, CancellationToken cancellationToken) => AppendManyAsync([item], cancellationToken);

    public async ValueTask<long> AppendManyAsync(IEnumerable<T> items, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(items);
        List<ReadOnlyMemory<byte>> values = [.. items.Select(item => new ReadOnlyMemory<byte>(_values.Serialize(item)))];
        return await _log.AppendAsync(values, rules: null, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<IReadOnlyList<LogItem<T>>> ReadAsync(
        long fromOffset, int maxItems, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(fromOffset);
        ArgumentOutOfRangeException.ThrowIfLessThan(maxItems, 1);
        var page = await _log.ReadAsync(fromOffset, maxItems, OffsetLog.PageBytes, consistency, cancellationToken).ConfigureAwait(false);
        return page.Items.Select(Decode).ToList();
    }

    public IAsyncEnumerable<LogItem<T>> WatchAsync(long fromOffset, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(fromOffset);
        return FollowAsync(new(fromOffset, Stamp: 0), cancellationToken);
    }

    public async ValueTask<IReadOnlyList<LogItem<T>>> ReadFromAsync(
        LogCursor cursor, int maxItems, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(cursor.Offset, nameof(cursor));
        ArgumentOutOfRangeException.ThrowIfLessThan(maxItems, 1);
        var page = await _log.ReadFromAsync(cursor, maxItems, consistency, cancellationToken).ConfigureAwait(false);
        return page.Items.Select(Decode).ToList();
    }

    public IAsyncEnumerable<LogItem<T>> WatchFromAsync(LogCursor cursor, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(cursor.Offset, nameof(cursor));
        return FollowAsync(cursor, cancellationToken);
    }

    public async ValueTask<LogExtent> GetExtentAsync(ReadConsistency? consistency, CancellationToken cancellationToken) =>
        (await _log.ReadAsync(0, maxItems: 0, maxBytes: 1, consistency, cancellationToken).ConfigureAwait(false)).Extent;

    public async ValueTask<LogExtent> TrimAsync(
        long? beforeOffset, long? maxItems, long? maxBytes, TimeSpan? maxAge, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(beforeOffset ?? 0, nameof(beforeOffset));
        ArgumentOutOfRangeException.ThrowIfNegative(maxItems ?? 0, nameof(maxItems));
        ArgumentOutOfRangeException.ThrowIfNegative(maxBytes ?? 0, nameof(maxBytes));
        ArgumentOutOfRangeException.ThrowIfLessThan(maxAge ?? TimeSpan.Zero, TimeSpan.Zero, nameof(maxAge));
        return await _log.TrimAsync(beforeOffset, maxItems, maxBytes, maxAge, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask SetLimitsAsync(LogLimits limits, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(limits);
        if (limits.MaxItems <= 0 || limits.MaxBytes <= 0 || limits.MaxAge <= TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(nameof(limits), "Each limit must be positive. Leave it null for none.");
        var overflow = limits.DropsOldest ? LogOverflow.DropOldest : LogOverflow.Refuse;
        await _log.SetRulesAsync(new(limits.MaxItems ?? 0, limits.MaxBytes ?? 0, limits.MaxAge ?? default, overflow), cancellationToken)
            .ConfigureAwait(false);
    }

    public ValueTask DeleteAsync(CancellationToken cancellationToken) => _log.DeleteAsync(cancellationToken);

    public ValueTask<long> EnqueueAsync(T item, CancellationToken cancellationToken) => AppendAsync(item, cancellationToken);

    public ValueTask<long> EnqueueManyAsync(IEnumerable<T> items, CancellationToken cancellationToken) => AppendManyAsync(items, cancellationToken);

    public async ValueTask<T> DequeueAsync(CancellationToken cancellationToken) =>
        (await TryDequeueAsync(cancellationToken).ConfigureAwait(false) ?? throw Empty()).Value;

    public async ValueTask<LogItem<T>?> TryDequeueAsync(CancellationToken cancellationToken) =>
        await DequeueManyAsync(1, cancellationToken).ConfigureAwait(false) is [var item] ? item : null;

    /// <remarks>Reads first and removes then. So no unreadable item is lost, and the Raft log does not carry the items again.</remarks>
    public async ValueTask<IReadOnlyList<LogItem<T>>> DequeueManyAsync(int maxItems, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxItems, 1);

        // The removal is linearizable, so any earlier read will do. Only an empty or unreadable queue needs a confirmation.
        for (var consistency = ReadConsistency.Stale; ; consistency = ReadConsistency.Linearizable)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var (ahead, isConfirmed) = (_ahead, consistency == ReadConsistency.Linearizable);
            var wanted = (int)Math.Min((long)maxItems + ahead, int.MaxValue);
            var page = await _log.ReadAsync(0, wanted, OffsetLog.PageBytes, consistency, cancellationToken).ConfigureAwait(false);
            var items = DecodeFirst(page.Items, isConfirmed);
            if (items.Count == 0 && isConfirmed)
                return [];
            if (items.Count == 0)
                continue;
            var (first, end) = (items[0].Offset, items[^1].Offset + 1);
            var taken = await _log.TakeAsync(first, end, items[^1].Timestamp.UtcTicks, maxItems, cancellationToken).ConfigureAwait(false);
            _ahead = (int)Math.Min(PageItems, taken == end ? (4L * ahead) + 4 : Math.Max(2 * (taken - first), ahead * 3L / 4));
            if (taken < end)
                return items.GetRange((int)(taken - first), (int)Math.Min(maxItems, end - taken));
        }
    }

    public async ValueTask<T> PeekAsync(ReadConsistency? consistency, CancellationToken cancellationToken) =>
        (await TryPeekAsync(consistency, cancellationToken).ConfigureAwait(false) ?? throw Empty()).Value;

    public async ValueTask<LogItem<T>?> TryPeekAsync(ReadConsistency? consistency, CancellationToken cancellationToken) =>
        await ReadAsync(0, 1, consistency, cancellationToken).ConfigureAwait(false) is [var item] ? item : null;

    public async ValueTask RemoveThroughAsync(long offset, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        await _log.TrimAsync(Math.Min(offset, long.MaxValue - 1) + 1, null, null, null, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<bool> TryRemoveBeforeAsync(LogCursor cursor, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(cursor.Offset, nameof(cursor));
        return cursor.Offset > 0
            && await _log.TakeAsync(0, cursor.Offset, cursor.Stamp, cursor.Offset, cancellationToken).ConfigureAwait(false) < cursor.Offset;
    }

    public ValueTask WaitAsync(CancellationToken cancellationToken) => _log.WaitAsync(cancellationToken);

    public async ValueTask<long> CountAsync(ReadConsistency? consistency, CancellationToken cancellationToken) =>
        (await GetExtentAsync(consistency, cancellationToken).ConfigureAwait(false)).Count;

    public async ValueTask ClearAsync(CancellationToken cancellationToken) =>
        await _log.TrimAsync(null, maxItems: 0, null, null, cancellationToken).ConfigureAwait(false);

    private async IAsyncEnumerable<LogItem<T>> FollowAsync(LogCursor cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var page in _log.FollowAsync(cursor, PageItems, OffsetLog.PageBytes, cancellationToken).ConfigureAwait(false))
        {
            foreach (var item in page.Items)
                yield return Decode(item);
        }
    }

    /// <summary>Decodes the items before the first unreadable one.</summary>
    private List<LogItem<T>> DecodeFirst(IReadOnlyList<LogItem<ReadOnlyMemory<byte>>> items, bool throwsForFirst)
    {
        var decoded = new List<LogItem<T>>();
        try
        {
            foreach (var item in items)
                decoded.Add(Decode(item));
        }
        catch (ReplicationConfigurationException) when (decoded.Count > 0 || !throwsForFirst)
        {
            // The caller gets the error when this item is the first one.
        }

        return decoded;
    }

    private LogItem<T> Decode(LogItem<ReadOnlyMemory<byte>> item)
    {
        try
        {
            return new(item.Offset, _values.Deserialize(item.Value), item.Timestamp);
        }
        catch (ReplicationConfigurationException error)
        {
            throw new ReplicationConfigurationException(
                $"{error.Message} It has offset {item.Offset}. Run a version of the application that can read it, "
                + "or remove it.", error.InnerException);
        }
    }

    private InvalidOperationException Empty() => new($"The queue is empty: {StateKey.Describe(client.Header)}.");
}
