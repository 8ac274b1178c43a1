using System.Buffers;
using System.Runtime.CompilerServices;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Serialization;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;
using Orleans.Storage;

namespace Orleans.Replication.Serialization.Binary;

/// <summary>The levels and the bytes of a serialized object.</summary>
/// <param name="NamesTypes">True if it has the name of a type, because a member does not have its declared type.</param>
internal readonly record struct WireSize(int Depth, int Length, bool NamesTypes)
{
    /// <summary>The number of fields at all levels, with the object itself.</summary>
    public int Fields { get; init; }
}

/// <summary>
/// Limits how deeply objects can be nested in states, operations and results. Orleans' serializer calls itself for each level, and a stack overflow would end the process. The
/// depth is checked before objects enter a group, so that every silo can read the objects in the group.
/// </summary>
internal static class Nesting
{
    /// <summary>
    /// Maximum number of levels. The generated codecs of Orleans 10.4 need 120 to 1,100 bytes of stack for each level. The smallest default stack of a .NET thread has 1.5 MiB.
    /// </summary>
    public const int MaxDepth = 256;

    private const string Remedy = "Nothing was written. Store objects that refer to each other in a list, or split the state.";

    /// <summary>Serializes an object. Throws if the object is nested too deeply.</summary>
    /// <param name="serializer">The serializer.</param>
    /// <param name="value">The object.</param>
    /// <param name="destination">Receives the bytes.</param>
    /// <param name="kind">The first words of an error message, such as "The value of".</param>
    /// <param name="state">The key of the state that the object belongs to (<see cref="StateKey"/>).</param>
    /// <param name="session">An unused session; null for one of Orleans' pool.</param>
    /// <exception cref="ArgumentException">The object is nested too deeply.</exception>
    public static WireSize Serialize<T>(
        Serializer<T> serializer, T value, FieldWriter destination, string kind, ReadOnlySpan<byte> state,
        SerializerSession? session = null)
    {
        var start = destination.WrittenMemory.Length;
        try
        {
            if (session is null)
                serializer.Serialize(value, new StackGuard(destination));
            else
                serializer.Serialize(value, new StackGuard(destination), session);
        }
        catch (InsufficientExecutionStackException)
        {
            throw TooDeep(kind, state, "so deeply that the stack of this thread is too small to serialize them");
        }

        return Check(destination.WrittenMemory.Span[start..], kind, state);
    }

    /// <summary>Serializes an object with any number of levels, as far as the stack allows.</summary>
    /// <exception cref="ArgumentException">The stack is too small for it.</exception>
    public static void SerializeGuarded<T>(Serializer serializer, T value, FieldWriter destination, string kind)
    {
        try
        {
            serializer.Serialize(value, new StackGuard(destination));
        }
        catch (InsufficientExecutionStackException)
        {
            throw TooDeepForStack(kind);
        }
        catch (Exception error) when (MissingSerializer.IsCauseOf(error))
        {
            throw MissingSerializer.WithRemedy(error);
        }
    }

    public static ArgumentException TooDeepForStack(string kind) => new(
        $"{kind} has objects nested so deeply that the stack of this thread is too small to serialize them. {Remedy}");

    /// <summary>Checks the output of a storage provider's serializer. Only Orleans' serializer is checked: other serializers have their own limits.</summary>
    /// <exception cref="ArgumentException">Orleans' serializer was used, and the object is nested too deeply.</exception>
    public static void Check(IGrainStorageSerializer serializer, ReadOnlySpan<byte> serialized, string kind)
    {
        if (serializer is OrleansGrainStorageSerializer)
            Check(serialized, kind, state: default);
    }

    /// <summary>Checks the nesting of a serialized object.</summary>
    /// <exception cref="ArgumentException">The object is nested too deeply, or the bytes are not an object serialized by Orleans.</exception>
    public static WireSize Check(ReadOnlySpan<byte> serialized, string kind, ReadOnlySpan<byte> state)
    {
        WireSize size;
        try
        {
            size = Measure(serialized);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw new ArgumentException($"{Subject(kind, state)} cannot be read: {error.Message}", error);
        }

        return size.Depth <= MaxDepth ? size : throw TooDeep(kind, state, $"{size.Depth} levels deep");
    }

    /// <summary>Counts the levels of a serialized object, without recursion. Each object that ends with an end tag is one level.</summary>
    public static int DepthOf(ReadOnlySpan<byte> serialized) => Measure(serialized).Depth;

    /// <summary>Steps over the serialized object at the start of some bytes.</summary>
    public static WireSize Measure(ReadOnlySpan<byte> serialized)
    {
        // The session can be null, because no method that is called here uses it.
        var reader = Reader.Create(serialized, session: null!);
        int depth = 0, deepest = 0, fields = 0;
        var namesTypes = false;
        do
        {
            var tag = new Tag(reader.ReadByte());
            if (tag.HasExtendedWireType)
            {
                depth -= tag.ExtendedWireType == ExtendedWireType.EndTagDelimited ? 1 : 0;
                continue;
            }

            fields++;
            namesTypes |= tag.SchemaType == SchemaType.Encoded;
            SkipHeader(ref reader, tag);
            if (tag.WireType == WireType.TagDelimited)
                deepest = Math.Max(deepest, ++depth);
            else
                SkipValue(ref reader, tag.WireType);
        }
        while (depth > 0);
        return new(deepest, (int)reader.Position, namesTypes) { Fields = fields };
    }

    private static void SkipHeader(ref Reader<SpanReaderInput> reader, Tag tag)
    {
        if (tag.HasExtendedFieldId)
            reader.ReadVarUInt32();
        if (tag.SchemaType == SchemaType.Encoded)
            ClassNames.Skip(ref reader);
        else if (tag.SchemaType != SchemaType.Expected)
            reader.ReadVarUInt32();
    }

    /// <summary>Steps over a field that is not an object, after its header.</summary>
    public static void SkipValue(ref Reader<SpanReaderInput> reader, WireType type)
    {
        switch (type)
        {
            case WireType.LengthPrefixed:
                reader.Skip(reader.ReadVarUInt32());
                break;
            case WireType.Fixed32:
                reader.Skip(sizeof(int));
                break;
            case WireType.Fixed64:
                reader.Skip(sizeof(long));
                break;
            default:
                reader.ReadVarUInt64();
                break;
        }
    }

    private static string Subject(string kind, ReadOnlySpan<byte> state) => state.IsEmpty ? kind : $"{kind} {StateKey.Describe(state)}";

    private static ArgumentException TooDeep(string kind, ReadOnlySpan<byte> state, string found) => new(
        $"{Subject(kind, state)} has objects nested {found}; the limit is {MaxDepth} levels. {Remedy}");

    /// <summary>
    /// Stops the serialization of an object before the stack overflows. The serializer requests more memory every few bytes, and each request checks the stack.
    /// </summary>
    private sealed class StackGuard(FieldWriter destination) : IBufferWriter<byte>
    {
        /// <summary>Maximum number of bytes between two checks of the stack. Each level needs at least one byte, and <see cref="RuntimeHelpers.EnsureSufficientExecutionStack"/> reserves 128 KiB of stack.</summary>
        private const int BytesBetweenChecks = 64;

        public void Advance(int count) => destination.Advance(count);

        public Memory<byte> GetMemory(int sizeHint = 0)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            return destination.GetMemory(Math.Max(sizeHint, BytesBetweenChecks))[..Math.Max(sizeHint, BytesBetweenChecks)];
        }

        public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;
    }
}
