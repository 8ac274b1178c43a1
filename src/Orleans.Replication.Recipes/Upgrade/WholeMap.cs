using System.Collections.Immutable;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

// The map as one state, as earlier releases store it. The first write converts it (ConvertedState).

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.MapState`1")]
internal sealed record MapState<TValue> : IWholeState<MapState<TValue>, string, MapItem<TValue>>
    where TValue : notnull
{
    // Sorted by ordinal comparison, so that all replicas are equal, whatever the culture of their silo.
    [Id(0)]
    public ImmutableSortedDictionary<string, TValue> Values { get; init; } =
        ImmutableSortedDictionary.Create<string, TValue>(StringComparer.Ordinal);

    [Id(1)] public ConversionPhase Phase { get; init; }

    bool IDeletedWhenEmpty.IsEmpty => Values.IsEmpty;

    public MapState<TValue> In(ConversionPhase phase) => this with { Phase = phase };

    public IEnumerable<KeyValuePair<string, MapItem<TValue>>> ToItems() =>
        Values.Select(item => KeyValuePair.Create(ShortKey.Of(item.Key), MapItem.Of(item.Key, item.Value)));

    public MapEntry<TValue> Find(string key) => Values.TryGetValue(key, out var value) ? new(true, value) : default;
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.SetInMap`1")]
internal sealed record SetInMap<TValue>([property: Id(0)] string Key, [property: Id(1)] TValue Value)
    : IReplicatedOperation<MapState<TValue>, MapEntry<TValue>>
    where TValue : notnull
{
    public OperationResult<MapState<TValue>, MapEntry<TValue>> Apply(MapState<TValue> state, in OperationContext context) =>
        (state.RequireWhole() with { Values = state.Values.SetItem(Key, Value) }, state.Find(Key));
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.AddToMap`1")]
internal sealed record AddToMap<TValue>([property: Id(0)] string Key, [property: Id(1)] TValue Value) : IReplicatedOperation<MapState<TValue>, bool>
    where TValue : notnull
{
    public OperationResult<MapState<TValue>, bool> Apply(MapState<TValue> state, in OperationContext context) =>
        state.RequireWhole().Values.ContainsKey(Key) ? (state, false) : (state with { Values = state.Values.Add(Key, Value) }, true);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RemoveFromMap`1")]
[FreesSpace]
internal sealed record RemoveFromMap<TValue>([property: Id(0)] string Key) : IReplicatedOperation<MapState<TValue>, MapEntry<TValue>>
    where TValue : notnull
{
    public OperationResult<MapState<TValue>, MapEntry<TValue>> Apply(MapState<TValue> state, in OperationContext context) =>
        state.RequireWhole().Values.ContainsKey(Key) ? (state with { Values = state.Values.Remove(Key) }, state.Find(Key)) : (state, default);
}
