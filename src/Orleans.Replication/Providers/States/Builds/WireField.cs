using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Orleans.Replication.Groups.States;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Providers.States.Builds;

/// <summary>A field of a value in Orleans' binary format, read without its class.</summary>
/// <param name="Place">Its section and id in the object that has it.</param>
/// <param name="Type">Its type, if that is not the declared one.</param>
/// <param name="Digest">
/// A hash of its value, never 0. It is the same in every process, and for a reference to an equal value. Silos compare
/// these hashes, so the way to compute them must not change.
/// </param>
/// <param name="Members">Null if it is not an object.</param>
internal readonly record struct WireField((int Section, uint Id) Place, Type? Type, uint Digest, List<WireField>? Members)
{
    private const uint Null = 1;
    private const uint Cycle = 2;

    /// <summary>True for an object that names a type that this build lacks.</summary>
    public bool HasUnknownType { get; private init; }

    /// <summary>Reads the value at the start of some bytes.</summary>
    public static WireField Read(ReadOnlySpan<byte> value, SerializerSessionPool sessions)
    {
        using var session = sessions.GetSession();
        var reader = Reader.Create(value, session);
        return Read(ref reader, reader.ReadFieldHeader(), default, value, [Null]);
    }

    /// <param name="digests">What a reference to each field so far stands for. The reference 0 is null.</param>
    private static WireField Read(ref Reader<SpanReaderInput> reader, Field field, (int, uint) place, ReadOnlySpan<byte> value, List<uint> digests)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var (number, start) = (digests.Count, (int)reader.Position);
        digests.Add(Cycle);
        if (field.WireType == WireType.Reference)
            return new(place, null, digests[(int)reader.ReadVarUInt32()], null);

        var type = field.SchemaType == SchemaType.Expected || field.FieldType == typeof(string)
            ? 0
            : Mix(0, MemoryMarshal.AsBytes((field.FieldType?.ToString() ?? "").AsSpan()));
        var digest = Mix(type, [(byte)field.WireType]);
        if (field.WireType != WireType.TagDelimited)
        {
            Nesting.SkipValue(ref reader, field.WireType);
            return new(place, field.FieldType, digests[number] = Mix(digest, value[start..(int)reader.Position]), null);
        }

        List<WireField> members = [];
        for (var (section, id) = (0, 0u); reader.ReadFieldHeader() is { IsEndObject: false } next;)
        {
            (section, id) = next.IsEndBaseFields ? (section + 1, 0) : (section, id + next.FieldIdDelta);
            if (next.IsEndBaseFields)
                continue;
            members.Add(Read(ref reader, next, (section, id), value, digests));
            digest = Mix(digest, MemoryMarshal.AsBytes([(uint)section, id, members[^1].Digest]));
        }

        return new(place, field.FieldType, digests[number] = digest, members)
        {
            HasUnknownType = field.SchemaType != SchemaType.Expected && field.FieldType is null,
        };
    }

    private static uint Mix(uint before, ReadOnlySpan<byte> bytes) => Math.Max(Cycle + 1, XxHash32.HashToUInt32(bytes, unchecked((int)before)));
}
