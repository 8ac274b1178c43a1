using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Adds the parts of a transaction that use collections to its encoder.</summary>
internal sealed class CollectionSteps(TransactionEncoder encoder, string group, IServiceProvider services) : ICollectionVisitor
{
    /// <summary>The items that the steps so far remove; without a key, all. If one is set again, it is a new item.</summary>
    private readonly List<(byte[] Header, byte[]? Key)> _removed = [];

    public void Require<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key, long? version) =>
        encoder.AddCondition(dictionary.Grain, dictionary.StateName,
            [.. CollectionSource.HeaderOf(dictionary, group), .. KeyCodec.Encode(key)], version);

    public void RequireFirst<T>(LogReference<T> queue, long offset) =>
        encoder.AddCondition(queue.Grain, queue.StateName, CollectionSource.HeaderOf(queue, group), offset);

    public void Set<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key, TValue value, TimeSpan? timeToLive)
    {
        var header = CollectionSource.HeaderOf(dictionary, group);
        CheckReference(dictionary);
        encoder.OverwriteGuard?.CheckItem(dictionary.Grain, dictionary.StateName, header, key, TransactionEncoder.Intended);
        var values = new ItemSerializer<TValue>(services, header);
        EncodedItem[] items = [new(KeyCodec.Encode(key), values.Serialize(value))];
        encoder.NoteReplacement(header, items[0].Key, value: null);
        Add(dictionary.Grain, dictionary.StateName, header, _ => DictionaryChanges.Set<TKey>(items, null, timeToLive));
        if (!values.MustLook || _removed.Exists(IsItem))
            return;
        var origin = encoder.OriginOf([.. header, .. items[0].Key]);
        encoder.KeepInLastStep(async (client, stop) =>
        {
            var collection = new CollectionClient(client, header, holder: null, SiloTime.Of(services));
            await DictionaryChanges.KeepAsync<TKey, TValue>(collection, items, values, origin, stop).ConfigureAwait(false);
            return DictionaryChanges.Set<TKey>(items, null, timeToLive).ToArray();
        });

        bool IsItem((byte[] Header, byte[]? Key) removed) =>
            removed.Header.AsSpan().SequenceEqual(header) && removed.Key?.AsSpan().SequenceEqual(items[0].Key) != false;
    }

    public void Remove<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key) => Add(dictionary, header =>
    {
        _removed.Add((header, KeyCodec.Encode(key)));
        encoder.NoteChange(header, _removed[^1].Key);
        return DictionaryChanges.Remove(key, expectedVersion: null);
    });

    public void Clear<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) => Add(dictionary, header =>
    {
        _removed.Add((header, null));
        encoder.NoteChange(header, item: null);
        return CollectionClient.Begin(CollectionRequest.Clear);
    });

    public void Apply<TKey, TValue, TResult>(DictionaryReference<TKey, TValue> dictionary, IDictionaryOperation<TKey, TValue, TResult> operation)
    {
        Add(dictionary, header =>
            DictionaryChanges.Apply(change => encoder.WriteOperation<TValue, TResult>(operation, change, header)));
        encoder.NoteChange(CollectionSource.HeaderOf(dictionary, group), item: null);
        CheckReference(dictionary);
    }

    public void Enqueue<T>(LogReference<T> queue, T item) => Add(queue, header =>
    {
        encoder.Guard?.CheckReference(queue.Grain, queue.StateName, group, typeof(IReplicatedLog<T>));
        return OffsetLog.Append([new ItemSerializer<T>(services, header).Serialize(item)], rules: null);
    });

    public void RemoveThrough<T>(LogReference<T> queue, long offset) => Add(queue, _ => OffsetLog.Trim(Math.Min(offset, long.MaxValue - 1) + 1));

    private void CheckReference<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) =>
        encoder.Guard?.CheckReference(
            dictionary.Grain, dictionary.StateName, group, typeof(IReplicatedDictionary<TKey, TValue>));

    private void Add<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, Func<byte[], FieldWriter> encode) =>
        Add(dictionary.Grain, dictionary.StateName, CollectionSource.HeaderOf(dictionary, group), encode);

    private void Add<T>(LogReference<T> log, Func<byte[], FieldWriter> encode) =>
        Add(log.Grain, log.StateName, CollectionSource.HeaderOf(log, group), encode);

    private void Add(GrainId grain, string name, byte[] header, Func<byte[], FieldWriter> encode) =>
        encoder.AddStep(grain, name, new(Groups.States.StateCommandKind.Collection, header, encode(header).ToArray()));
}
