using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>
/// Finds a collection that Orleans reads as another kind of collection, without an error but with other items.
/// </summary>
/// <remarks>
/// A <c>HashSet</c> and a <c>Dictionary</c> write their items with the same id. Orleans writes its sorted, immutable,
/// frozen and concurrent collections as a wrapper, whose field 0 is a plain collection.
/// </remarks>
internal static class ChangedCollections
{
    /// <summary>An object without fields has a tag and an end.</summary>
    private const int EmptyObjectBytes = 2;

    /// <summary>True if a field of a stored object shows such a change. An empty collection has no such field.</summary>
    /// <param name="length">The bytes of the field, with its header.</param>
    public static bool IsMisread(WireShape written, WireShape read, uint id, long length)
    {
        if (id == WireShape.PairId && IsHashed(written))
        {
            var hadPairs = written.Members.ContainsKey((0, WireShape.PairId + 1));
            return read.HasPairs ? !hadPairs : IsWrapper(read) || (hadPairs && Is(read, typeof(HashSet<>)));
        }

        // A sorted dictionary is a list of pairs, so it would take any two members of an item for a key and a value.
        return id == 0 && length > EmptyObjectBytes && IsWrapper(read) && read.Type!.GenericTypeArguments.Length == 2
            && ItemOf(read) is { } pair && Is(pair, typeof(KeyValuePair<,>))
            && ItemOf(written) is { Kind: WireKind.Object } item && !HasPlacesOf(item, pair);
    }

    private static bool IsHashed(WireShape shape) =>
        shape.Sections == 1 && shape.Members.ContainsKey((0, WireShape.PairId))
        && shape.Members.Count == (shape.Members.ContainsKey((0, WireShape.PairId + 1)) ? 2 : 1);

    private static bool IsWrapper(WireShape shape) => shape is { Kind: WireKind.Object, Type: { IsGenericType: true, IsOfSerializer: true } };

    private static bool Is(WireShape shape, Type open) => shape.Type?.Definition == open;

    private static WireShape? ItemOf(WireShape wrapper) =>
        wrapper.Members.GetValueOrDefault((0, 0u)).Shape?.Members.GetValueOrDefault((0, 1u)).Shape;

    private static bool HasPlacesOf(WireShape shape, WireShape other) =>
        shape.Members.Count == other.Members.Count && other.Members.Keys.All(shape.Members.ContainsKey);
}
