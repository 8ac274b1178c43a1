using System.IO.Hashing;
using System.Runtime.InteropServices;
using Orleans.Replication.Serialization.Binary;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Data;

/// <summary>
/// A hash of a value in Orleans' binary format, within this process. Equal values can have different bytes, because Orleans
/// writes a text or an empty array only once if two members share it.
/// </summary>
internal static class WireDigest
{
    public static long Of(ReadOnlySpan<byte> value, SerializerSessionPool sessions)
    {
        using var session = sessions.GetSession();
        var reader = Reader.Create(value, session);
        return Read(ref reader, ClassNames.ReadHeader(ref reader), value, [default], depth: 1).Hash;
    }

    /// <summary>Returns a hash of the ids that lead to each field which is not null. The items of a collection share theirs.</summary>
    public static HashSet<long> PlacesIn(ReadOnlySpan<byte> value, SerializerSessionPool sessions)
    {
        using var session = sessions.GetSession();
        var reader = Reader.Create(value, session);
        HashSet<long> places = [];
        AddPlaces(ref reader, ClassNames.ReadHeader(ref reader), place: 0, places);
        return places;
    }

    private static void AddPlaces(ref Reader<SpanReaderInput> reader, Field field, long place, HashSet<long> places)
    {
        if (field.WireType == WireType.Reference && reader.ReadVarUInt32() == 0)
            return;
        places.Add(place);
        if (field.WireType is not (WireType.Reference or WireType.TagDelimited))
            Nesting.SkipValue(ref reader, field.WireType);
        long section = 0, id = 0;
        while (field.WireType == WireType.TagDelimited && ClassNames.ReadHeader(ref reader) is { IsEndObject: false } next)
        {
            section += next.IsEndBaseFields ? 1 : 0;
            id = next.IsEndBaseFields ? 0 : id + next.FieldIdDelta;
            if (!next.IsEndBaseFields)
                AddPlaces(ref reader, next, Mix(place, section, id), places);
        }
    }

    private static long Mix(params ReadOnlySpan<long> parts) => Mix(MemoryMarshal.AsBytes(parts));

    private static long Mix(ReadOnlySpan<byte> bytes) => unchecked((long)XxHash3.HashToUInt64(bytes));

    /// <param name="fields">What a reference to each field so far stands for. The reference 0 is null.</param>
    private static (long Hash, bool HasData) Read(
        ref Reader<SpanReaderInput> reader, Field field, ReadOnlySpan<byte> value, List<(long, bool)> fields, int depth)
    {
        var (number, start) = (fields.Count, (int)reader.Position);
        long type = field.FieldType == typeof(string) ? 0 : field.FieldType?.TypeHandle.Value ?? 0;
        fields.Add((depth, true));
        if (field.WireType == WireType.Reference)
            return fields[(int)reader.ReadVarUInt32()];
        if (field.WireType != WireType.TagDelimited)
        {
            Nesting.SkipValue(ref reader, field.WireType);
            return fields[number] = (Mix(type, (long)field.WireType, Mix(value[start..(int)reader.Position])), true);
        }

        var (hash, hasData) = (Mix(type), false);
        while (ClassNames.ReadHeader(ref reader) is { IsEndObject: false } next)
        {
            var member = next.IsEndBaseFields ? default : Read(ref reader, next, value, fields, depth + 1);
            (hash, hasData) = (Mix(hash, next.IsEndBaseFields ? -1 : next.FieldIdDelta, member.Hash), hasData || member.HasData);
        }

        // An object with data that two members share is not the same as two equal objects.
        fields[number] = (hasData ? ~hash : hash, hasData);
        return (hash, hasData);
    }
}
