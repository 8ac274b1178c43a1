using System.Collections.Immutable;
using Orleans.Concurrency;

namespace Orleans.Replication.Recipes;

/// <summary>
/// A map from text to values, with one record for each value. Only <see cref="GetAll"/> depends on the size of the map.
/// </summary>
/// <typeparam name="TValue">The type of the values. Orleans must be able to serialize it. Reads are faster if it has
/// <c>[Immutable]</c>. Values must not be null.</typeparam>
[Alias("Orleans.Replication.Recipes.IMapGrain`1")]
public interface IMapGrain<TValue> : IGrainWithStringKey
    where TValue : notnull
{
    /// <summary>Reads one value from the caller's own silo.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<MapEntry<TValue>> Get(string key, ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>Reads all values as one consistent version, in the ordinal order of the keys.</summary>
    [ReadOnly]
    [Alias("GetAll")]
    ValueTask<ImmutableSortedDictionary<string, TValue>> GetAll(ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>Writes a value.</summary>
    /// <returns>The previous value.</returns>
    [Alias("Set")]
    ValueTask<MapEntry<TValue>> Set(string key, TValue value);

    /// <summary>Adds a value if the key does not exist. When several callers add the same key, one succeeds.</summary>
    /// <returns>True when the value was added.</returns>
    [Alias("TryAdd")]
    ValueTask<bool> TryAdd(string key, TValue value);

    /// <summary>Removes a value.</summary>
    /// <returns>The previous value. When several callers remove the same key, one gets the value.</returns>
    [Alias("Remove")]
    ValueTask<MapEntry<TValue>> Remove(string key);
}

/// <summary>The result of reading a key.</summary>
/// <param name="Exists">Whether the key exists.</param>
/// <param name="Value">The value; the default when the key does not exist.</param>
/// <typeparam name="TValue">The type of the value.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.MapEntry`1")]
public readonly record struct MapEntry<TValue>([property: Id(0)] bool Exists, [property: Id(1)] TValue? Value);

/// <inheritdoc cref="IMapGrain{TValue}"/>
[Replicated, AllowUndeclaredStates]
internal sealed class MapGrain<TValue>([ReplicatedState("map")] IReplicatedState<MapState<TValue>> whole, IServiceProvider services)
    : Grain, IMapGrain<TValue>
    where TValue : notnull
{
    private readonly ConvertedState<MapState<TValue>, string, MapItem<TValue>> _map = new(whole, services);

    public ValueTask<MapEntry<TValue>> Get(string key, ReadConsistency consistency) => _map.ReadAsync(
        consistency,
        state => state.Find(key),
        async items => await items.TryGetValueAsync(ShortKey.Of(key), consistency) is { } item ? new(true, item.Value.Value) : default);

    public ValueTask<ImmutableSortedDictionary<string, TValue>> GetAll(ReadConsistency consistency) =>
        _map.ReadAsync(consistency, state => state.Values, _ => ReadItemsAsync(consistency));

    private async ValueTask<ImmutableSortedDictionary<string, TValue>> ReadItemsAsync(ReadConsistency consistency)
    {
        // The replica of this silo returns one page. Only pages of another silo can have different versions; then it starts again.
        var all = ImmutableSortedDictionary.CreateBuilder<string, TValue>(StringComparer.Ordinal);
        for ((ItemRange<string>? Range, long? Version) next = (default(ItemRange<string>), null); next.Range is { } range;)
        {
            var page = await _map.Items.GetRangeAsync(range, int.MaxValue, int.MaxValue, consistency);
            if (next.Version is { } version && version != page.Version)
            {
                all.Clear();
                next = (default(ItemRange<string>), null);
                continue;
            }

            all.AddRange(page.Items.Select(item => KeyValuePair.Create(item.Value.LongKey ?? item.Key, item.Value.Value)));
            next = (page.Next, page.Version);
        }

        return all.ToImmutable();
    }

    public ValueTask<MapEntry<TValue>> Set(string key, TValue value) =>
        _map.ApplyAsync(new SetInMap<TValue>(key, value), items => items.ApplyAsync(new SetMapItem<TValue>(key, value)));

    public ValueTask<bool> TryAdd(string key, TValue value) =>
        _map.ApplyAsync(new AddToMap<TValue>(key, value), items => items.TryAddAsync(ShortKey.Of(key), MapItem.Of(key, value)));

    public ValueTask<MapEntry<TValue>> Remove(string key) =>
        _map.ApplyAsync(new RemoveFromMap<TValue>(key), items => items.ApplyAsync(new RemoveMapItem<TValue>(key)));
}

/// <param name="LongKey">The key, if <see cref="ShortKey"/> has shortened it.</param>
[GenerateSerializer, Alias("Orleans.Replication.Recipes.MapItem`1")]
internal sealed record MapItem<TValue>([property: Id(0)] string? LongKey, [property: Id(1)] TValue Value);

internal static class MapItem
{
    public static MapItem<TValue> Of<TValue>(string key, TValue value) => new(key.Length > ShortKey.MaxChars ? key : null, value);

    public static MapEntry<TValue> FindEntry<TValue>(this IDictionaryItems<string, MapItem<TValue>> items, string key) =>
        items.TryGetValue(ShortKey.Of(key), out var item) ? new(true, item.Value) : default;
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SetMapItem`1")]
internal sealed record SetMapItem<TValue>([property: Id(0)] string Key, [property: Id(1)] TValue Value)
    : IDictionaryOperation<string, MapItem<TValue>, MapEntry<TValue>>
{
    public MapEntry<TValue> Apply(IDictionaryItems<string, MapItem<TValue>> items, in OperationContext context)
    {
        var before = items.FindEntry(Key);
        items.Set(ShortKey.Of(Key), MapItem.Of(Key, Value));
        return before;
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RemoveMapItem`1")]
[FreesSpace]
internal sealed record RemoveMapItem<TValue>([property: Id(0)] string Key) : IDictionaryOperation<string, MapItem<TValue>, MapEntry<TValue>>
{
    public MapEntry<TValue> Apply(IDictionaryItems<string, MapItem<TValue>> items, in OperationContext context)
    {
        var before = items.FindEntry(Key);
        items.Remove(ShortKey.Of(Key));
        return before;
    }
}
