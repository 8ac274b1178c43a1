using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Collections;

/// <summary>The keys of the table of collections. Each starts like the key of a state, so the catalog and fences treat both alike.</summary>
/// <remarks>
/// <code>
/// grain | name | 1 | generation | 0 | key             an item of a dictionary
/// grain | name | 1 | generation | 1 | expiry | key    its entry in the order of expiry
/// grain | name | 2                                    the header of the dictionary
/// grain | name | 3 | offset                           an item of a log
/// grain | name | 4                                    the header of the log
/// </code>
/// A header follows its items, so a copy in the order of the keys shows a collection only when it is complete. Commands, queries and
/// notifications name a collection by the key of its header.
/// </remarks>
internal static class CollectionKeys
{
    public const byte DictionaryItems = 1;
    public const byte DictionaryHeader = 2;
    public const byte LogHeader = 4;

    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] OfDictionary(GrainId grain, string name) => FieldWriter.Key().Grain(grain).Text(name).Byte(DictionaryHeader).ToKey();

    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] OfLog(GrainId grain, string name) => FieldWriter.Key().Grain(grain).Text(name).Byte(LogHeader).ToKey();

    /// <summary>Returns the start of the keys of a collection's items.</summary>
    public static byte[] ItemsOf(ReadOnlySpan<byte> header) => [.. header[..^1], (byte)(header[^1] - 1)];

    /// <summary>Returns the position of the kind in a key, which is the length of the grain and the name; 0 for a malformed key.</summary>
    public static int KindAt(ReadOnlySpan<byte> key)
    {
        try
        {
            var reader = FieldReader.Key(key);
            reader.SkipGrain();
            return reader.Span().IsEmpty || reader.IsEnd ? 0 : key.Length - reader.Left;
        }
        catch (UnreadableStateException)
        {
            return 0;
        }
    }

    public static bool IsHeader(ReadOnlySpan<byte> key) =>
        key.Length > 1 && KindAt(key) == key.Length - 1 && key[^1] is DictionaryHeader or LogHeader;
}

/// <summary>
/// The first byte of a change to a collection, and of a query. The fields after it are listed for each kind. A number that is missing is
/// -1. The kinds are sent between silos: do not change or reuse them.
/// </summary>
internal enum CollectionRequest : byte
{
    /// <summary>Frees space: <c>bytes of keys</c>. Answers when the collection is due again (<see cref="SweepTime"/>).</summary>
    Sweep = 1,

    /// <summary><c>key type | time to live | expected version | number | key, value…</c>. Answers the version.</summary>
    Set = 2,

    /// <summary><c>key type | expected version | key</c>. Answers 1 if the item existed.</summary>
    Remove = 3,

    Clear = 4,

    /// <summary><c>operation</c>. Answers its result.</summary>
    Apply = 5,

    /// <summary><c>has rules | rules | number | values</c>. Answers the first offset.</summary>
    Append = 6,

    /// <summary><c>first offset | end | time of the last item | items</c>. Answers the first offset that it has removed.</summary>
    Take = 7,

    /// <summary><c>before offset | items | bytes | age</c>. Answers the extent.</summary>
    Trim = 8,

    /// <summary><c>rules</c>.</summary>
    SetRules = 9,

    /// <summary><c>offset</c>.</summary>
    Consume = 10,

    Delete = 11,

    /// <summary>A query: <c>key type | with values | number | keys</c>. Answers items.</summary>
    Get = 32,

    /// <summary>A query. Answers the number of items.</summary>
    Count = 33,

    /// <summary>A query: <c>key type | first | end | items | bytes</c>. Answers <c>version | next key or nothing | items</c>.</summary>
    Range = 34,

    /// <summary>A query: <c>key type | after version</c>. Answers <c>position | changes</c>.</summary>
    Changes = 35,

    /// <summary>
    /// A query: <c>offset | items | bytes | stamp, if the offset is checked</c>. Answers
    /// <c>extent | consumed | first offset | time, value…</c>. The first offset is missing if the check fails.
    /// For a log with gaps it is <see cref="OffsetLog.OwnOffsets"/>.
    /// </summary>
    Read = 36,
}

/// <summary>When a collection has space to free, in ticks of the group's time. Each header starts with it.</summary>
internal static class SweepTime
{
    public const long Never = 0;
    public const long AtOnce = 1;

    /// <summary>Adds a duration to a time. The result is a valid time.</summary>
    public static long After(long time, long duration) => time + Math.Min(duration, DateTime.MaxValue.Ticks - time);
}

/// <summary>The answer to a query: <c>format | version | time | next expiry | body</c>.</summary>
/// <param name="Version">The last version of the group in the state that was read.</param>
/// <param name="Time">The group's time in that state, in ticks.</param>
/// <param name="NextExpiry">The first time at which an expiry can change the answer; <see cref="SweepTime.Never"/> for none.</param>
/// <param name="Body">Depends on the query.</param>
internal readonly record struct QueryAnswer(long Version, long Time, long NextExpiry, ReadOnlyMemory<byte> Body)
{
    public static FieldWriter Begin(in QueriedState state, long nextExpiry) =>
        FieldWriter.Record().Int64(state.Version).Int64(state.Time.UtcTicks).Int64(nextExpiry);

    public static QueryAnswer Parse(ReadOnlyMemory<byte> answer)
    {
        var reader = FieldReader.Record(answer);
        return new(reader.Int64(), reader.Int64(), reader.Int64(), reader.Rest());
    }
}
