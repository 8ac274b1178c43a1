using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Serialization.Kept;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.States.Collections;

/// <inheritdoc cref="IReplicatedDictionary{TKey, TValue}"/>
/// <remarks>It keeps no items: each call goes to a replica.</remarks>
internal sealed class ReplicatedDictionary<TKey, TValue>(
    CollectionClient client, DictionaryReference<TKey, TValue> reference, WriteGuard? guard, IServiceProvider services)
    : IReplicatedDictionary<TKey, TValue>
{
    private const int PageItems = 1_000;

    /// <summary>How far the clock of this process may be behind the group's time.</summary>
    private static readonly TimeSpan MaxClockOffset = TimeSpan.FromSeconds(5);

    private readonly string _keyType = KeyCodec.Of<TKey>().Name;
    private readonly ItemSerializer<TValue> _values = new(services, client.Header);
    private readonly ReadVersions? _reads = guard?.VersionsOf(reference.Group, client.Header);

    public DictionaryReference<TKey, TValue> Reference => reference;

    public ValueTask<DictionaryItem<TKey, TValue>?> TryGetValueAsync(
        TKey key, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        BeginRead(key).FindAsync(key, consistency, cancellationToken);

    public ValueTask<IReadOnlyList<DictionaryItem<TKey, TValue>>> GetManyAsync(
        IEnumerable<TKey> keys, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        BeginRead(key: null).FindManyAsync(keys, consistency, cancellationToken);

    public ValueTask<bool> ContainsKeyAsync(TKey key, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        BeginRead(key).HasAsync(key, consistency, cancellationToken);

    public ValueTask<DictionaryPage<TKey, TValue>> GetRangeAsync(
        ItemRange<TKey> range, int maxItems, int maxBytes, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        BeginRead(key: null).ReadPageAsync(range, maxItems, maxBytes, consistency, cancellationToken);

    public IAsyncEnumerable<DictionaryItem<TKey, TValue>> EnumerateAsync(
        ItemRange<TKey> range, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        BeginRead(key: null).ReadAllAsync(range, consistency, cancellationToken);

    /// <summary>The reads are not async methods, so that the guard's mark reaches their caller.</summary>
    private ReplicatedDictionary<TKey, TValue> BeginRead(object? key)
    {
        guard?.NoteRead(client.Header, key);
        if (_reads is not null)
            ReadVersions.BeginRead();
        return this;
    }

    private async ValueTask<DictionaryItem<TKey, TValue>?> FindAsync(
        TKey key, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        await GetAsync([key], hasValues: true, consistency, cancellationToken).ConfigureAwait(false) is [var item]
            ? _values.Deserialize<TKey>(item)
            : null;

    private async ValueTask<IReadOnlyList<DictionaryItem<TKey, TValue>>> FindManyAsync(
        IEnumerable<TKey> keys, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(keys);
        return Decode(await GetAsync([.. keys], hasValues: true, consistency, cancellationToken).ConfigureAwait(false));
    }

    private async ValueTask<bool> HasAsync(TKey key, ReadConsistency? consistency, CancellationToken cancellationToken) =>
        await GetAsync([key], hasValues: false, consistency, cancellationToken).ConfigureAwait(false) is [_];

    public async ValueTask<long> CountAsync(ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        var answer = await client.QueryAsync([(byte)CollectionRequest.Count], consistency, cancellationToken).ConfigureAwait(false);
        return FieldReader.Body(answer.Body).Int64();
    }

    private async ValueTask<DictionaryPage<TKey, TValue>> ReadPageAsync(
        ItemRange<TKey> range, int maxItems, int maxBytes, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxItems, 1);
        ArgumentOutOfRangeException.ThrowIfLessThan(maxBytes, 1);
        while (true)
        {
            var query = Begin(CollectionRequest.Range).Bytes(range.First).Bytes(range.End).Int64(maxItems).Int64(maxBytes).ToArray();
            var answer = await client.QueryAsync(query, consistency, cancellationToken).ConfigureAwait(false);
            var reader = FieldReader.Body(answer.Body);
            var (version, next, items) = (reader.Int64(), reader.Span().ToArray(), ReadItems(ref reader));
            range = new(next, range.End);
            foreach (var item in items)
                _reads?.NoteRead(item.Key, SeenOf(item), value: null);

            // A page can end early after many expired items. Callers take an empty page as the end.
            if (items.Length > 0 || next.Length == 0)
                return new(Decode(items), version, next.Length == 0 ? null : range);
        }
    }

    private async IAsyncEnumerable<DictionaryItem<TKey, TValue>> ReadAllAsync(
        ItemRange<TKey> range, ReadConsistency? consistency, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        for (ItemRange<TKey>? next = range; next is { } rest;)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var page = await ReadPageAsync(rest, PageItems, OffsetLog.PageBytes, consistency, cancellationToken)
                .ConfigureAwait(false);
            foreach (var item in page.Items)
                yield return item;
            next = page.Next;
        }
    }

    public async ValueTask<long> SetAsync(
        TKey key, TValue value, long? expectedVersion, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        if (expectedVersion is null)
            guard?.CheckItem(reference.Grain, reference.StateName, client.Header, key);
        var followsRead = expectedVersion is null && !Overwriting.IsIntended;
        EncodedItem[] items = [new(KeyCodec.Encode(key), _values.Serialize(value))];
        var origin = expectedVersion is null ? StateOrigin.Unknown : StateOrigin.Edit;
        if (expectedVersion != 0)
            await DictionaryChanges.KeepAsync<TKey, TValue>(client, items, _values, origin, cancellationToken).ConfigureAwait(false);
        return followsRead && HasRead(items)
            ? await SetAfterReadAsync(items, timeToLive, cancellationToken).ConfigureAwait(false)
            : await SetEncodedAsync(items, expectedVersion, timeToLive, cancellationToken).ConfigureAwait(false);
    }

    private bool HasRead(EncodedItem[] items) => Array.Exists(items, item => _reads?.Find(item.Key, value: null) is not null);

    private async ValueTask<long> SetEncodedAsync(
        EncodedItem[] items, long? expectedVersion, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        var version = await client.ProposeForNumberAsync(DictionaryChanges.Set<TKey>(items, expectedVersion, timeToLive), cancellationToken)
            .ConfigureAwait(false);
        return NoteSet(items, version, timeToLive);
    }

    /// <summary>Only a transaction can expect another version for each item.</summary>
    private async ValueTask<long> SetAfterReadAsync(EncodedItem[] items, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        client.BeforeAdding?.Invoke();
        var encoder = new TransactionEncoder(reference.Group, services) { Guard = guard, HowToOverwrite = "call OverwriteAsync" };
        foreach (var item in items)
            encoder.NoteReplacement(client.Header, item.Key, value: null);
        var change = DictionaryChanges.Set<TKey>(items, expectedVersion: null, timeToLive).ToArray();
        encoder.AddStep(reference.Grain, reference.StateName, new(StateCommandKind.Collection, client.Header, change));
        var result = await encoder.ProposeAsync(client.Group, client.Origin, cancellationToken).ConfigureAwait(false);
        return NoteSet(items, result.Version, timeToLive);
    }

    private long NoteSet(EncodedItem[] items, long version, TimeSpan? timeToLive)
    {
        var hasExpired = timeToLive is { } span ? ExpiresAt(client.Time.GetUtcNow().UtcTicks, span.Ticks) : null;
        foreach (var item in items)
            _reads?.NoteWrite(item.Key, version, hasExpired);
        return version;
    }

    private SeenVersion SeenOf(StoredItem item) =>
        new(item.Version) { HasExpired = item.Expiry == SweepTime.Never ? null : ExpiresAt(item.Expiry, after: 0) };

    /// <summary>An item that has expired since its read was not removed by somebody else. So it may be set.</summary>
    private Func<bool> ExpiresAt(long ticks, long after) => () => client.Time.GetUtcNow().UtcTicks + MaxClockOffset.Ticks - ticks >= after;

    public async ValueTask SetManyAsync(IEnumerable<KeyValuePair<TKey, TValue>> items, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(items);
        List<KeyValuePair<TKey, TValue>> all = [.. items];
        all.ForEach(item => guard?.CheckItem(reference.Grain, reference.StateName, client.Header, item.Key));
        EncodedItem[] encoded = [.. all.Select(item => new EncodedItem(KeyCodec.Encode(item.Key), _values.Serialize(item.Value)))];
        await DictionaryChanges.KeepAsync<TKey, TValue>(client, encoded, _values, StateOrigin.Unknown, cancellationToken).ConfigureAwait(false);
        _ = HasRead(encoded)
            ? await SetAfterReadAsync(encoded, timeToLive, cancellationToken).ConfigureAwait(false)
            : await SetEncodedAsync(encoded, expectedVersion: null, timeToLive, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask AddAsync(TKey key, TValue value, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        if (!await TryAddAsync(key, value, timeToLive, cancellationToken).ConfigureAwait(false))
            throw new ArgumentException($"The key exists already in {StateKey.Describe(client.Header)}. Nothing was written.", nameof(key));
    }

    public async ValueTask<bool> TryAddAsync(TKey key, TValue value, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        try
        {
            await SetAsync(key, value, expectedVersion: 0, timeToLive, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (VersionMismatchException)
        {
            return false;
        }
    }

    public async ValueTask<bool> RemoveAsync(TKey key, long? expectedVersion, CancellationToken cancellationToken)
    {
        var removed = await client.ProposeForNumberAsync(DictionaryChanges.Remove(key, expectedVersion), cancellationToken).ConfigureAwait(false);
        _reads?.NoteWrite(KeyCodec.Encode(key), version: 0);
        return removed != 0;
    }

    public async ValueTask ClearAsync(CancellationToken cancellationToken)
    {
        await client.ProposeAsync(CollectionClient.Begin(CollectionRequest.Clear), cancellationToken).ConfigureAwait(false);
        _reads?.NoteWrite(item: null, version: 0);
    }

    public async ValueTask<TResult> ApplyAsync<TResult>(IDictionaryOperation<TKey, TValue, TResult> operation, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(operation);
        var (sender, layout) = (services.GetRequiredService<OperationRunner>().Sender, Array.Empty<byte>());
        var change =
            DictionaryChanges.Apply(change => layout = sender.Write<TValue, TResult>(operation, change, client.Header));
        var result = await client.ProposeAsync(change, layout, cancellationToken).ConfigureAwait(false);
        if (result.Version == 0)
            _reads?.NoteWrite(item: null, version: 0);
        else
            _reads?.NoteCommand(item: null, result.Version);
        return sender.Read<TResult>(operation, result.Payload);
    }

    public IAsyncEnumerable<DictionaryChange<TKey, TValue>> WatchAsync(long? fromVersion, CancellationToken cancellationToken) => fromVersion < 0
        ? throw new ArgumentOutOfRangeException(nameof(fromVersion), fromVersion, "A version cannot be negative.")
        : FollowAsync(fromVersion ?? -1, cancellationToken);

    private static StoredItem[] ReadItems(ref FieldReader reader)
    {
        var items = new StoredItem[reader.Count()];
        for (var i = 0; i < items.Length; i++)
            items[i] = StoredItem.Read(ref reader);
        return items;
    }

    private async IAsyncEnumerable<DictionaryChange<TKey, TValue>> FollowAsync(
        long after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using var watch = new CollectionWatch(client);
        while (true)
        {
            var answer = await watch.QueryAsync(Begin(CollectionRequest.Changes).Int64(after).ToArray(), cancellationToken).ConfigureAwait(false);
            var (position, changes) = ReadChanges(answer.Body);
            foreach (var change in changes)
                yield return change;

            // An answer has a limited size. A replica also publishes its changes shortly after they can be read, and then reports them.
            if (position == after || position >= answer.Version)
                await watch.WaitAsync(cancellationToken).ConfigureAwait(false);
            after = position;
        }
    }

    private (long Position, List<DictionaryChange<TKey, TValue>> Changes) ReadChanges(ReadOnlyMemory<byte> answer)
    {
        var reader = FieldReader.Body(answer);
        var (position, changes) = (reader.Int64(), new List<DictionaryChange<TKey, TValue>>());
        while (!reader.IsEnd)
        {
            var (kind, version, time, origin) = ((StateChangeKind)reader.Byte(), reader.Int64(), reader.Time(), OriginFormat.Decode(reader.Span()));
            var (written, removed) = (Decode(ReadItems(ref reader)), new TKey[reader.Count()]);
            for (var i = 0; i < removed.Length; i++)
                removed[i] = KeyCodec.Decode<TKey>(reader.Span());
            changes.Add(new(kind, written, removed, version, time, origin));
        }

        return (position, changes);
    }

    private async ValueTask<StoredItem[]> GetAsync(TKey[] keys, bool hasValues, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        var query = Begin(CollectionRequest.Get).Byte(hasValues ? (byte)1 : (byte)0).Count(keys.Length);
        var encoded = Array.ConvertAll(keys, key => KeyCodec.Encode(key));
        foreach (var key in encoded)
            query.Bytes(key);
        var answer = await client.QueryAsync(query.ToArray(), consistency, cancellationToken).ConfigureAwait(false);
        var reader = FieldReader.Body(answer.Body);
        var items = ReadItems(ref reader);
        if (_reads is not null)
        {
            var versions = items.ToLookup(item => item.Key, SeenOf, ByteKeyComparer.Instance);
            foreach (var key in encoded)
                _reads.NoteRead(key, versions[key].FirstOrDefault(), value: null);
        }

        return items;
    }

    private FieldWriter Begin(CollectionRequest kind) => CollectionClient.Begin(kind).Text(_keyType);

    private DictionaryItem<TKey, TValue>[] Decode(StoredItem[] items) => Array.ConvertAll(items, item => _values.Deserialize<TKey>(item));
}

/// <summary>The key and the record of an item to store.</summary>
internal readonly record struct EncodedItem(byte[] Key, ReadOnlyMemory<byte> Value);

/// <summary>Encodes the changes of a dictionary, for a command or for a step of a transaction.</summary>
internal static class DictionaryChanges
{
    /// <summary>Adds the members of the stored items that this build lacks. Usually there are none, and it does not wait.</summary>
    public static async ValueTask KeepAsync<TKey, TValue>(
        CollectionClient client, EncodedItem[] items, ItemSerializer<TValue> values, StateOrigin origin, CancellationToken cancellationToken)
    {
        // One answer for all items could be too large. Meanwhile the contracts may show that the others need no look.
        for (var i = 0; i < items.Length && values is { MustLook: true, Keeper: { } keeper }; i++)
        {
            var query = CollectionClient.Begin(CollectionRequest.Get).Text(KeyCodec.Of<TKey>().Name).Byte(1).Count(1).Bytes(items[i].Key);
            var answer = await client.QueryAsync(query.ToArray(), ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            var reader = FieldReader.Body(answer.Body);
            var stored = reader.Count() == 0 ? default : StoredItem.Read(ref reader).Value;
            var record = await keeper.AddToAsync(items[i].Value, stored, origin, client.Header, DictionaryKind.Provider, cancellationToken)
                .ConfigureAwait(false);
            items[i] = items[i] with { Value = record };
        }
    }

    public static FieldWriter Set<TKey>(EncodedItem[] items, long? expectedVersion, TimeSpan? timeToLive)
    {
        var change = CollectionClient.Begin(CollectionRequest.Set)
            .Text(KeyCodec.Of<TKey>().Name).Int64(TicksOf(timeToLive)).Int64(NumberOf(expectedVersion)).Count(items.Length);
        foreach (var (key, value) in items)
            change.Bytes(key).Bytes(value.Span);
        return change;
    }

    public static FieldWriter Remove<TKey>(TKey key, long? expectedVersion) => CollectionClient.Begin(CollectionRequest.Remove)
        .Text(KeyCodec.Of<TKey>().Name).Int64(NumberOf(expectedVersion)).Bytes(KeyCodec.Encode(key));

    public static FieldWriter Apply(Action<FieldWriter> writeOperation)
    {
        try
        {
            var change = CollectionClient.Begin(CollectionRequest.Apply);
            writeOperation(change);
            return change;
        }
        catch (Exception error) when (MissingSerializer.IsCauseOf(error))
        {
            throw MissingSerializer.ToError(error);
        }
    }

    public static long TicksOf(TimeSpan? timeToLive) => timeToLive <= TimeSpan.Zero
        ? throw new ArgumentOutOfRangeException(nameof(timeToLive), timeToLive, "The time to live must be positive. Pass null for none.")
        : timeToLive?.Ticks ?? -1;

    private static long NumberOf(long? expectedVersion) => expectedVersion < 0
        ? throw new ArgumentOutOfRangeException(nameof(expectedVersion), expectedVersion, "A version cannot be negative.")
        : expectedVersion ?? -1;
}
