using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Binary;

/// <summary>
/// Reads the name of a class in the header of a field: <c>version | hash | length | name</c>. Orleans throws for some
/// kinds of unknown names, and for a class that is not allowed. That must not matter in a member that is skipped.
/// </summary>
internal static class ClassNames
{
    /// <summary>Moves past a name. Returns its class; null if this process lacks it.</summary>
    /// <param name="refusal">What Orleans has thrown for the name; null if nothing.</param>
    public static Type? Read(ref Reader<SpanReaderInput> reader, out Exception? refusal)
    {
        var name = reader;
        Skip(ref reader);
        refusal = null;
        try
        {
            return name.Session.TypeCodec.TryRead(ref name);
        }
        catch (Exception error) when (error is TypeLoadException or IOException or InvalidOperationException)
        {
            refusal = error;
            return null;
        }
    }

    public static void Skip(ref Reader<SpanReaderInput> reader)
    {
        reader.Skip(sizeof(byte) + sizeof(int));
        reader.Skip(reader.ReadVarUInt32());
    }

    /// <summary>Like Orleans' <c>ReadFieldHeader</c>, but a field with a refused name has no type.</summary>
    public static Field ReadHeader(ref Reader<SpanReaderInput> reader) => ReadHeader(ref reader, out _);

    /// <summary>True if Orleans throws for a name in this value. False for bytes that are not a value.</summary>
    public static bool HasRefused(SerializerSessionPool sessions, ReadOnlySpan<byte> bytes)
    {
        using var session = sessions.GetSession();
        try
        {
            var length = Nesting.Measure(bytes).Length;
            var reader = Reader.Create(bytes, session);
            while (reader.Position < length)
            {
                var field = ReadHeader(ref reader, out var refusal);
                if (refusal is not null)
                    return true;
                if (field.WireType is not (WireType.Extended or WireType.TagDelimited))
                    Nesting.SkipValue(ref reader, field.WireType);
            }

            return false;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return false;
        }
    }

    private static Field ReadHeader(ref Reader<SpanReaderInput> reader, out Exception? refusal)
    {
        refusal = null;
        var tag = new Tag(reader.PeekByte());
        if (tag.HasExtendedWireType || tag.SchemaType != SchemaType.Encoded)
            return reader.ReadFieldHeader();
        reader.Skip(sizeof(byte));
        var idDelta = tag.HasExtendedFieldId ? reader.ReadVarUInt32() : tag.FieldIdDelta;
        var type = Read(ref reader, out refusal);
        reader.Session.ReferencedTypes.RecordReferencedType(type);
        return new(tag, idDelta, type!);
    }
}
