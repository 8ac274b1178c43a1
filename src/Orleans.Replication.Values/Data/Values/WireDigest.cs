using System.IO.Hashing;
using System.Runtime.InteropServices;
using Orleans.Replication.Serialization.Records;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Data;

/// <summary>
/// A hash of a value in Orleans' binary format, within this process. Equal values can have different bytes, because Orleans
/// writes a text or an empty array only once if two members share it.
/// </summary>
internal static class WireDigest
{
    public static long Of(ReadOnlyMemory<byte> value, SerializerSessionPool sessions) =>
        Of(BinaryNodes.Read(value, sessions), [], depth: 1).Hash;

    /// <summary>Returns a hash of the ids that lead to each field which is not null. The items of a collection share theirs.</summary>
    public static HashSet<long> PlacesIn(ReadOnlyMemory<byte> value, SerializerSessionPool sessions)
    {
        HashSet<long> places = [];
        Add(BinaryNodes.Read(value, sessions), place: 0);
        return places;

        void Add(RecordField field, long place)
        {
            if (field.IsReference || field.Node.Form != (byte)WireType.Reference)
                places.Add(place);
            if (!field.IsReference)
                field.Node.Fields?.ForEach(inner => Add(inner, Mix(place, inner.Key.Section, inner.Key.Id)));
        }
    }

    private static long Mix(params ReadOnlySpan<long> parts) => Mix(MemoryMarshal.AsBytes(parts));

    private static long Mix(ReadOnlySpan<byte> bytes) => unchecked((long)XxHash3.HashToUInt64(bytes));

    /// <param name="references">What a reference to each node so far stands for.</param>
    private static (long Hash, bool HasData) Of(RecordField field, Dictionary<RecordNode, (long, bool)> references, int depth)
    {
        var node = field.Node;
        if (node.Form == (byte)WireType.Reference)
            return default;
        if (field.IsReference)
            return references[node];
        long type = node.NamedType == typeof(string) ? 0 : node.NamedType?.TypeHandle.Value ?? 0;
        if (node is not ObjectNode owner)
            return references[node] = (Mix(type, node.Form, Mix(node.Bytes.Span)), true);

        references[node] = (depth, true);
        var hash = Mix(type, owner.Sections);
        var hasData = false;
        foreach (var inner in owner.Fields)
        {
            var member = Of(inner, references, depth + 1);
            hash = Mix(hash, inner.Key.Section, inner.Key.Id, member.Hash);
            hasData |= member.HasData;
        }

        // An object with data that two members share is not the same as two equal objects.
        references[node] = (hasData ? ~hash : hash, hasData);
        return (hash, hasData);
    }
}
