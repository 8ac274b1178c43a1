using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Replication.Groups.Tables;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;
using Orleans.Storage;

namespace Orleans.Replication.Groups.States;

/// <summary>
/// Records the types of a value's members after its bytes, and refuses a read that would give another value. Orleans'
/// binary format does not have them: it reads the <c>int</c> 100 as the <c>decimal</c> 0.00001. Thread-safe.
/// </summary>
/// <remarks>
/// The suffix is <c>0xFF | shape of the declared type | shape of each type that the value names</c>. Orleans stops at the
/// end of the value, so earlier releases read such a record. The suffix stays with it in backups, exports and moves.
/// </remarks>
internal sealed class RecordedTypes(SerializerSessionPool sessions)
{
    private const byte Marker = 0xFF;

    private readonly ConcurrentDictionary<Type, (WireShape Shape, byte[] Suffix)> _types = [];

    /// <summary>Returns what follows a value that was just serialized.</summary>
    /// <param name="type">The declared type.</param>
    /// <param name="value">The bytes from Orleans' serializer.</param>
    /// <param name="namesTypes">See <see cref="Nesting.Measure"/>.</param>
    public byte[] SuffixOf(Type type, ReadOnlySpan<byte> value, bool namesTypes)
    {
        var (shape, own) = Describe(type);
        if (!namesTypes)
            return shape.Kind is WireKind.Text or WireKind.Unknown ? [] : own;
        using var session = sessions.GetSession();
        var reader = Reader.Create(value, session);
        var suffix = new List<byte>(own);
        while (reader.Position < value.Length)
        {
            var field = reader.ReadFieldHeader();
            if (NamesType(field))
                suffix.AddRange(Describe(field.FieldType ?? typeof(object)).Suffix.AsSpan(1));
            if (field.WireType is not (WireType.Extended or WireType.TagDelimited))
                Nesting.SkipValue(ref reader, field.WireType);
        }

        return [.. suffix];
    }

    /// <summary>Adds the suffix to a record of a provider, if that uses Orleans' binary serializer.</summary>
    /// <param name="serializer">The provider's serializer.</param>
    /// <param name="record">Ends with the value.</param>
    /// <param name="start">Where the value starts.</param>
    public ReadOnlyMemory<byte> Append<T>(IGrainStorageSerializer serializer, ReadOnlyMemory<byte> record, int start = 0)
    {
        if (serializer is not OrleansGrainStorageSerializer)
            return record;
        var value = record.Span[start..];
        return (byte[])[.. record.Span, .. SuffixOf(typeof(T), value, Nesting.Measure(value).NamesTypes)];
    }

    /// <summary>True if a stored record ends with the suffix of a record that was just written, or if that has none.</summary>
    public static bool AreSame(in ReadOnlySequence<byte> stored, ReadOnlySpan<byte> written)
    {
        var suffix = written.LastIndexOf(Marker) is >= 0 and var start ? written[start..] : [];
        return stored.Length >= suffix.Length && stored.Slice(stored.Length - suffix.Length).Whole().Span.SequenceEqual(suffix);
    }

    /// <summary>Checks a stored value, with its suffix if it has one.</summary>
    /// <exception cref="InvalidDataException">As this type, it would be another value.</exception>
    public void Check(Type type, in ReadOnlySequence<byte> stored)
    {
        var (shape, own) = Describe(type);
        if (stored.Length > own.Length && stored.Slice(stored.Length - own.Length).Whole().Span.SequenceEqual(own))
            return;

        // A long text is not copied for this: every other scalar is short.
        if (shape.Kind == WireKind.Text && stored.Length > 32)
            return;
        var bytes = stored.Whole().Span;
        var (_, length, namesTypes) = Nesting.Measure(bytes);
        var suffix = bytes[length..].StartsWith(Marker) ? bytes[length..] : [];
        if (suffix.IsEmpty
            ? !namesTypes && !own.Contains((byte)WireKind.Fraction)
            : suffix.SequenceEqual(SuffixOf(type, bytes[..length], namesTypes)))
            return;

        using var session = sessions.GetSession();
        var comparison = new Comparison(this, bytes, suffix.IsEmpty ? [] : suffix[1..], session);
        if (comparison.Run(shape) is var (path, change))
        {
            throw new InvalidDataException(
                $"{(path is null ? "The value" : $"The member '{path}'")} {change}, so Orleans would read another value. "
                + "Give it its former type again, and add a member with a new [Id] for the new type.");
        }
    }

    private static bool NamesType(Field field) => field.WireType != WireType.Extended && field.SchemaType == SchemaType.Encoded;

    private static bool IsMisread(WireKind written, WireKind read, WireType wire, ReadOnlySpan<byte> bits)
    {
        // Zero has the same bits in all kinds. The first byte of the other forms has their length.
        var isFixed = wire is WireType.Fixed32 or WireType.Fixed64;
        if (written == read || (wire == WireType.VarInt ? bits is [1] : !bits[(isFixed ? 0 : 1)..].ContainsAnyExcept((byte)0)))
            return false;
        return (written, read) switch
        {
            // No types were recorded. But float, double and decimal are never written in this form.
            (WireKind.Unknown, _) => read == WireKind.Fraction && wire == WireType.VarInt,
            (WireKind.Fraction or WireKind.Half, WireKind.Fraction or WireKind.Half) => false,
            (WireKind.Signed or WireKind.Unsigned, WireKind.Signed or WireKind.Unsigned) => !isFixed || bits[^1] >= 0x80,

            // Ticks are kept, unless the highest bits have the kind of a DateTime.
            (WireKind.Signed, WireKind.TimeSpan) or (WireKind.TimeSpan, WireKind.Signed) => false,
            (WireKind.Signed, WireKind.DateTime) or (WireKind.DateTime, WireKind.Signed) => bits[^1] >= 0x40,
            _ => true,
        };
    }

    private static string NameOf(WireKind kind) => kind switch
    {
        WireKind.Unknown => "an integer",
        WireKind.Signed => "an integer with a sign",
        WireKind.Unsigned => "a bool or an integer without a sign",
        WireKind.Fraction => "a fraction",
        WireKind.Text => "a text",
        _ => $"a {kind}",
    };

    private (WireShape Shape, byte[] Suffix) Describe(Type type)
    {
        if (_types.TryGetValue(type, out var known))
            return known;
        var shape = WireShape.Of(type, sessions.CodecProvider);
        return _types[type] = (shape, [Marker, .. Encoding.ASCII.GetBytes(shape.ToString())]);
    }

    /// <summary>Walks through one value with the shapes that wrote it, and those that read it.</summary>
    private ref struct Comparison(RecordedTypes types, ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> shapes, SerializerSession session)
    {
        private readonly ReadOnlySpan<byte> _bytes = bytes;
        private ReadOnlySpan<byte> _shapes = shapes;
        private Reader<SpanReaderInput> _reader = Reader.Create(bytes, session);
        private Dictionary<Type, WireShape>? _named;

        public (string? Path, string Change)? Run(WireShape read) => Visit(_reader.ReadFieldHeader(), NextShape(), read);

        private WireShape? NextShape() => _shapes.IsEmpty ? null : WireShape.Parse(ref _shapes);

        /// <param name="field">The header of the field.</param>
        /// <param name="written">Null if it was not recorded.</param>
        /// <param name="read">Null if the field is skipped.</param>
        private (string? Path, string Change)? Visit(Field field, WireShape? written, WireShape? read)
        {
            if (NamesType(field) && NextShape() is { } recorded && field.FieldType is { } named)
                (_named ??= [])[named] = recorded;
            if (field.FieldType is { } type)
            {
                var actual = types.Describe(type).Shape;
                written = _named?.GetValueOrDefault(type) ?? (actual.IsScalar ? actual : null);
                read = read is { IsScalar: false } ? actual : read;
            }

            if (field.WireType == WireType.TagDelimited)
                return VisitMembers(written, read);
            var (start, kind) = ((int)_reader.Position, written?.Kind ?? WireKind.Unknown);
            Nesting.SkipValue(ref _reader, field.WireType);
            return read is { IsScalar: true } && field.WireType != WireType.Reference
                && IsMisread(kind, read.Kind, field.WireType, _bytes[start..(int)_reader.Position])
                ? (null, $"was stored as {NameOf(kind)}, and is now {NameOf(read.Kind)}")
                : null;
        }

        private (string? Path, string Change)? VisitMembers(WireShape? written, WireShape? read)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            var (section, id, items) = (0, 0u, 0u);
            (string?, string)? found = null;
            while (_reader.ReadFieldHeader() is { IsEndObject: false } field)
            {
                if (field.IsEndBaseFields)
                {
                    (section, id) = (section + 1, 0);
                    continue;
                }

                id += field.FieldIdDelta;
                var place = (section, read?.HasPairs == true && id == WireShape.PairId ? id + (items++ % 2) : id);
                var (before, now) = (written?.Members.GetValueOrDefault(place), read?.Members.GetValueOrDefault(place));
                if (Visit(field, before?.Shape, now?.Shape) is var (path, change))
                    found ??= (now?.Name is { } name && path is not null ? $"{name}.{path}" : now?.Name ?? path, change);
                if (before?.Shape is not null && now?.Shape is null && read?.Members.Count > 0 && read.Sections != written!.Sections)
                    found ??= (null, "has changed between a class and a record, or has other base classes");
            }

            // With other sections, the shape does not describe this object.
            return section + 1 == (written ?? read)?.Sections ? found : null;
        }
    }
}
