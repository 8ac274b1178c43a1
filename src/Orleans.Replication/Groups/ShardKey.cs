using System.IO.Hashing;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>
/// Determines which shard of a set has the data of a grain. The rule depends only on the grain id and the number of shards:
/// <list type="number">
/// <item>Take the grain id as text in UTF-8, for example <c>order/42</c>: the grain type, a slash and the grain key.</item>
/// <item>If the grain key has a marked part, take only the marked part. It is the text between the first <c>{</c> and the next <c>}</c>, if that text is not empty.</item>
/// <item>The shard is XXH64 of this text, with seed 0, modulo the number of shards.</item>
/// </list>
/// Grains with the same marked part are in the same shard, also when their types are different. For example, <c>order/{customer-7}-42</c> and <c>customer/{customer-7}</c> can be changed in one
/// transaction.
/// </summary>
/// <remarks>This rule must never change: existing records would be in the wrong shard.</remarks>
internal static class ShardKey
{
    private const int MaxStackBytes = 256;

    /// <summary>Returns the number of the grain's shard, from 0 to <paramref name="count"/> - 1.</summary>
    /// <param name="type">The grain type, in UTF-8.</param>
    /// <param name="key">The grain key, in UTF-8.</param>
    /// <param name="count">The number of shards in the set.</param>
    public static int GetShard(ReadOnlySpan<byte> type, ReadOnlySpan<byte> key, int count)
    {
        if (FindMarkedPart(key) is { IsEmpty: false } marked)
            return GetShard(marked, count);
        var length = type.Length + 1 + key.Length;
        var text = length <= MaxStackBytes ? stackalloc byte[length] : new byte[length];
        type.CopyTo(text);
        text[type.Length] = (byte)'/';
        key.CopyTo(text[(type.Length + 1)..]);
        return GetShard(text, count);
    }

    /// <inheritdoc cref="GetShard(ReadOnlySpan{byte}, ReadOnlySpan{byte}, int)"/>
    public static int GetShard(GrainId grain, int count) => GetShard(grain.Type.AsSpan(), grain.Key.AsSpan(), count);

    private static int GetShard(ReadOnlySpan<byte> text, int count) => (int)(XxHash64.HashToUInt64(text) % (uint)count);

    private static ReadOnlySpan<byte> FindMarkedPart(ReadOnlySpan<byte> key)
    {
        var rest = key[(key.IndexOf((byte)'{') + 1)..];
        return rest.Length < key.Length && rest.IndexOf((byte)'}') is var end and > 0 ? rest[..end] : default;
    }
}
