using System.Buffers;
using System.Collections.Concurrent;
using System.Text;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>
/// Records the types of a value's members after its bytes, and refuses a read that would give another value. Orleans'
/// binary format does not have them: it reads the <c>int</c> 100 as the <c>decimal</c> 0.00001. Thread-safe.
/// </summary>
/// <remarks>
/// The suffix is <c>0xFF | shape of the declared type | shape of each type that the value names</c>. Orleans stops at the
/// end of the value, so earlier releases read such a record. The suffix stays with it in backups, exports and moves.
/// </remarks>
/// <param name="notes">Null outside of a cluster. Then a moved member is only found if all have moved.</param>
internal sealed class RecordedTypes(SerializerSessionPool sessions, KnownShapeNames? notes = null)
{
    private const byte Marker = 0xFF;

    private readonly ConcurrentDictionary<Type, Described> _types = [];

    /// <summary>Returns what follows a value that was just serialized.</summary>
    /// <param name="type">The declared type.</param>
    /// <param name="value">The bytes from Orleans' serializer.</param>
    /// <param name="namesTypes">See <see cref="Nesting.Measure"/>.</param>
    /// <param name="key">Starts with the <see cref="StateKey"/>. Without it, the names of the members are not noted.</param>
    /// <exception cref="ReplicationConfigurationException">See <see cref="KnownShapeNames.Use"/>.</exception>
    public byte[] SuffixOf(Type type, ReadOnlySpan<byte> value, bool namesTypes, ReadOnlySpan<byte> key = default)
    {
        var own = Describe(type);
        Use(key, own.Declared, isWrite: true);
        if (!namesTypes)
            return own.Shape.Kind is WireKind.Text or WireKind.Unknown ? [] : own.Suffix;
        var named = NamedIn(value);
        foreach (var one in named)
            Use(key, one.Named, isWrite: true);
        return Join(own, named);
    }

    /// <summary>Adds the suffix to a record of a provider that uses Orleans' binary serializer.</summary>
    /// <param name="record">Ends with the value.</param>
    /// <param name="start">Where the value starts.</param>
    /// <param name="state">The grain and the name under which the members are noted; default for none.</param>
    public ReadOnlyMemory<byte> Append<T>(ReadOnlyMemory<byte> record, int start, (GrainId Grain, string Name) state)
    {
        var value = record.Span[start..];
        return (byte[])[.. record.Span, .. SuffixOf(typeof(T), value, Nesting.Measure(value).NamesTypes, KeyOf(state))];
    }

    /// <summary>Returns the key by which the notes of a provider's state are found; empty for the default.</summary>
    public static byte[] KeyOf((GrainId Grain, string Name) state) =>
        state.Name is null ? [] : FieldWriter.Key().Grain(state.Grain).Text(state.Name).ToArray();

    /// <summary>True if a stored record ends with the suffix of a record that was just written, or if that has none.</summary>
    public static bool AreSame(in ReadOnlySequence<byte> stored, ReadOnlySpan<byte> written)
    {
        var suffix = written.LastIndexOf(Marker) is >= 0 and var start ? written[start..] : [];
        return stored.Length >= suffix.Length && stored.Slice(stored.Length - suffix.Length).Whole().Span.SequenceEqual(suffix);
    }

    /// <summary>Checks a stored value, with its suffix if it has one.</summary>
    /// <param name="type">The declared type.</param>
    /// <param name="stored">The value and its suffix.</param>
    /// <param name="key">Starts with the <see cref="StateKey"/>. Without it, no notes are used.</param>
    /// <returns>False if it has the shapes of another build.</returns>
    /// <exception cref="InvalidDataException">As this type, it would be another value.</exception>
    /// <exception cref="ReplicationConfigurationException">
    /// It may be another value, and <see cref="Strictness"/> refuses that.
    /// </exception>
    public bool Check(Type type, in ReadOnlySequence<byte> stored, ReadOnlySpan<byte> key = default)
    {
        var (shape, own, declared, _) = Describe(type);
        if (stored.Length > own.Length && stored.Slice(stored.Length - own.Length).Whole().Span.SequenceEqual(own))
        {
            Use(key, declared, isWrite: false);
            return true;
        }

        // A long text is not copied for this: every other scalar is short.
        if (shape.Kind == WireKind.Text && stored.Length > 32)
            return true;
        var bytes = stored.Whole().Span;
        var (_, length, namesTypes) = Nesting.Measure(bytes);
        var suffix = bytes[length..].StartsWith(Marker) ? bytes[length..] : [];
        if (suffix.IsEmpty ? !namesTypes && !own.Contains((byte)WireKind.Fraction) : IsOwn(
            suffix, type, bytes[..length], namesTypes, key))
            return true;
        if (Compare(type, bytes, length, key, failedAt: 0) is not { } found)
            return false;
        if (!found.IsDoubt)
            throw new InvalidDataException(found.ToString());
        notes!.Report(key, found);
        return false;
    }

    /// <summary>Finds the member for which Orleans has thrown, and says what to do. Does not throw.</summary>
    /// <returns>Null if no member is the cause.</returns>
    public string? Explain(Type type, in ReadOnlySequence<byte> stored, ReadOnlySpan<byte> key, Exception error)
    {
        try
        {
            // Orleans' exceptions name no member. So it reads again, and the place where it stops shows the member.
            var whole = stored.Whole();
            var bytes = whole.Span;
            return BinaryDecoder.FindFailure(sessions, type, whole) is > 0 and var failedAt
                && Compare(type, bytes, Nesting.Measure(bytes).Length, key, failedAt) is { IsDoubt: false } found
                ? $"{found} Orleans reports: {error.Message}"
                : null;
        }
        catch (Exception other) when (other is not OutOfMemoryException)
        {
            return null;
        }
    }

    public WireShape ShapeOf(Type type) => Describe(type).Shape;

    /// <summary>
    /// Reads the recorded shape of a type, and moves past it. If this build has another one, it gets its noted names.
    /// </summary>
    /// <param name="isNamed">False for the declared type.</param>
    public WireShape ReadShape(ref ReadOnlySpan<byte> shapes, Type type, bool isNamed, ReadOnlySpan<byte> key)
    {
        var own = Describe(type);
        var start = shapes;
        var written = WireShape.Parse(ref shapes);
        var text = start[..^shapes.Length];
        if (text.SequenceEqual(own.Suffix.AsSpan(1)))
        {
            Use(key, isNamed ? own.Named : own.Declared, isWrite: false);
            return own.Shape;
        }

        if ((isNamed ? own.Named : own.Declared) is not { } now
            || (written.Kind != WireKind.Object && text[0] < ShapeNames.FirstStamp))
            return written;
        return notes?.Find(key, now.Note.ClassName, Encoding.Latin1.GetString(text)) ?? written;
    }

    private bool IsOwn(ReadOnlySpan<byte> suffix, Type type, ReadOnlySpan<byte> value, bool namesTypes, ReadOnlySpan<byte> key)
    {
        if (!namesTypes)
            return false;
        var (own, named) = (Describe(type), NamedIn(value));
        var expected = Join(own, named);
        if (suffix.Length != expected.Length)
            return false;
        for (var i = 0; i < expected.Length; i++)
        {
            // Release 0.3.0 wrote no stamps.
            if (suffix[i] != expected[i] && (suffix[i] != (byte)WireKind.Unknown || expected[i] < ShapeNames.FirstStamp))
                return false;
        }

        Use(key, own.Declared, isWrite: false);
        foreach (var one in named)
            Use(key, one.Named, isWrite: false);
        return true;
    }

    private static byte[] Join(Described declared, List<Described> named)
    {
        var suffix = new List<byte>(declared.Suffix);
        foreach (var one in named)
            suffix.AddRange(one.Suffix.AsSpan(1));
        return [.. suffix];
    }

    private List<Described> NamedIn(ReadOnlySpan<byte> value)
    {
        using var session = sessions.GetSession();
        var reader = Reader.Create(value, session);
        var named = new List<Described>();
        while (reader.Position < value.Length)
        {
            var field = ClassNames.ReadHeader(ref reader);
            if (ShapeComparison.NamesType(field))
                named.Add(Describe(field.FieldType ?? typeof(object)));
            if (field.WireType is not (WireType.Extended or WireType.TagDelimited))
                Nesting.SkipValue(ref reader, field.WireType);
        }

        return named;
    }

    private void Use(ReadOnlySpan<byte> key, KnownShapeNames.OwnClass? own, bool isWrite)
    {
        if (own is not null)
            notes?.Use(key, own, isWrite);
    }

    private Misreading? Compare(Type type, ReadOnlySpan<byte> bytes, int length, ReadOnlySpan<byte> key, long failedAt)
    {
        using var session = sessions.GetSession();
        var shapes = bytes[length..].StartsWith(Marker) ? bytes[(length + 1)..] : [];
        return new ShapeComparison(this, bytes[..length], shapes, key, failedAt, session).Run(type);
    }

    private Described Describe(Type type)
    {
        if (_types.TryGetValue(type, out var known))
            return known;
        var writtenAs = WireShape.WrittenAs(type);
        var shape = WireShape.Of(writtenAs, sessions.CodecProvider);
        var (declared, named) = (ShapeNames.Of(shape, named: null), ShapeNames.Of(shape, type));

        // Release 0.3.0 has one letter for a collection expression. So that records do not grow, only its note has the
        // whole shape.
        byte[] suffix = writtenAs == type ? [Marker, .. Encoding.ASCII.GetBytes(shape.ToString())]
            : [Marker, named?.Stamp ?? (byte)WireKind.Unknown];
        return _types.GetOrAdd(type, new Described(shape, suffix, ClassOf(declared), ClassOf(named)));

        KnownShapeNames.OwnClass? ClassOf(ShapeNames? note) => note is null ? null : new(shape, note);
    }

    /// <param name="Declared">Null if no member has a name.</param>
    /// <param name="Named">The same, for a value that names this type.</param>
    private sealed record Described(
        WireShape Shape, byte[] Suffix, KnownShapeNames.OwnClass? Declared, KnownShapeNames.OwnClass? Named);
}
