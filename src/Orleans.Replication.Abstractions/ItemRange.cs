namespace Orleans.Replication;

/// <summary>
/// A range of the keys of a dictionary or an index. The default value has all keys, and each method narrows a range.
/// Start with
/// <see cref="ItemRange"/>: <c>ItemRange.From(10).Before(20)</c>.
/// </summary>
/// <typeparam name="TKey">The type of the keys.</typeparam>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.ItemRange`1")]
public readonly struct ItemRange<TKey>
{
    internal ItemRange(byte[]? first, byte[]? end) => (First, End) = (first, end);

    /// <summary>The first encoded key, inclusive; null for no limit.</summary>
    [Id(0)]
    internal byte[]? First { get; init; }

    /// <summary>The end, exclusive; null for no limit.</summary>
    [Id(1)]
    internal byte[]? End { get; init; }

    /// <summary>Keeps this key, and those after it.</summary>
    public ItemRange<TKey> From(TKey key) => NotBelow(KeyCodec.EncodeWithNulls(key));

    /// <summary>Keeps the keys after this one.</summary>
    public ItemRange<TKey> After(TKey key) => NotBelow([.. KeyCodec.EncodeWithNulls(key), 0]);

    /// <summary>Keeps the keys before this one.</summary>
    public ItemRange<TKey> Before(TKey key) => Below(KeyCodec.EncodeWithNulls(key));

    /// <summary>Keeps this key, and those before it.</summary>
    public ItemRange<TKey> Through(TKey key) => Below([.. KeyCodec.EncodeWithNulls(key), 0]);

    /// <summary>Returns the range of the encoded keys with a prefix.</summary>
    internal static ItemRange<TKey> Of(byte[] prefix) => prefix.AsSpan().LastIndexOfAnyExcept(byte.MaxValue) is >= 0 and var last
        ? new(prefix, [.. prefix.AsSpan(0, last), (byte)(prefix[last] + 1)])
        : new(prefix, null);

    /// <summary>Returns the tuples whose next part, after some encoded parts, is in this range. More parts may follow.</summary>
    internal ItemRange<TTuple> Behind<TTuple>(byte[] prefix)
    {
        var first = First is null ? prefix : BoundBehind(prefix, First);
        var end = End is null ? Of(prefix).End : BoundBehind(prefix, End);

        // Without a first bound, the range begins after the highest possible tuple. So it is empty.
        return first is null ? new(prefix, prefix) : new(first, end);
    }

    /// <summary>
    /// Turns a bound of one part into a bound of tuples. <see cref="After"/> and <see cref="Through"/> append a 0 to their
    /// key. That bound would lie among the tuples with this part, so it moves past all of them.
    /// </summary>
    /// <returns>Null if the bound is above all tuples.</returns>
    private static byte[]? BoundBehind(byte[] prefix, byte[] bound) =>
        bound is [.., 0] && KeyCodec.IsLongerThanKey<TKey>(bound) ? Of([.. prefix, .. bound.AsSpan(..^1)]).End : [.. prefix, .. bound];

    private ItemRange<TKey> NotBelow(byte[] first) => first.AsSpan().SequenceCompareTo(First) > 0 ? new(first, End) : this;

    private ItemRange<TKey> Below(byte[] end) => End is null || end.AsSpan().SequenceCompareTo(End) < 0 ? new(First, end) : this;
}

/// <summary>Creates an <see cref="ItemRange{TKey}"/>.</summary>
public static partial class ItemRange
{
    /// <summary>This key alone.</summary>
    public static ItemRange<TKey> Only<TKey>(TKey key) => From(key).Through(key);

    /// <summary>This key, and all after it.</summary>
    public static ItemRange<TKey> From<TKey>(TKey key) => default(ItemRange<TKey>).From(key);

    /// <summary>All keys after this one.</summary>
    public static ItemRange<TKey> After<TKey>(TKey key) => default(ItemRange<TKey>).After(key);

    /// <summary>All keys before this one.</summary>
    public static ItemRange<TKey> Before<TKey>(TKey key) => default(ItemRange<TKey>).Before(key);

    /// <summary>This key, and all before it.</summary>
    public static ItemRange<TKey> Through<TKey>(TKey key) => default(ItemRange<TKey>).Through(key);

    /// <summary>All texts that start with a prefix, by ordinal comparison.</summary>
    public static ItemRange<string> StartsWith(string prefix) => ItemRange<string>.Of(KeyCodec.Encode(prefix)[..^1]);
}

/// <summary>A key, or a part of one, that sorts from the highest value to the lowest.</summary>
/// <param name="Value">The value.</param>
/// <typeparam name="T">Any type that a key can have.</typeparam>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.Descending`1")]
public readonly record struct Descending<T>([property: Id(0)] T Value) : IDescending
{
    object? IDescending.Boxed => Value;
}

internal interface IDescending
{
    object? Boxed { get; }
}
