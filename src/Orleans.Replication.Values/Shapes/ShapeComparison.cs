using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>Walks through one value with the shapes that wrote it, and those that read it.</summary>
/// <param name="value">The bytes from Orleans' serializer.</param>
/// <param name="shapes">The recorded shapes; empty if there are none.</param>
/// <param name="key">The key of the state, by which notes are found; or empty.</param>
/// <param name="failedAt">How many bytes Orleans had read when it threw; 0 if it has not thrown.</param>
internal ref struct ShapeComparison(
    RecordedTypes types, ReadOnlySpan<byte> value, ReadOnlySpan<byte> shapes, ReadOnlySpan<byte> key,
    long failedAt, SerializerSession session)
{
    private const string OtherValue = "so Orleans would read another value.";
    private const string FormerType = "its former type again, and add a member with a new [Id] for the new type.";
    private const byte EndOfObject = 0xE0;
    private const byte EndOfSection = 0xE8;

    private static readonly Misreading OtherSections = new(
        null,
        $"has changed between a class and a record, or has other base classes, {OtherValue} Give it {FormerType} "
        + Misreading.RecordRemedy);

    private static readonly Misreading OtherCollection = new(
        null, $"has become another kind of collection, such as a dictionary for a set, {OtherValue} Give it {FormerType}");

    private static readonly Misreading Failure =
        new(null, $"cannot take its stored value. If its type has changed, give it {FormerType}");

    private readonly ReadOnlySpan<byte> _value = value;
    private readonly ReadOnlySpan<byte> _key = key;
    private ReadOnlySpan<byte> _shapes = shapes;
    private Reader<SpanReaderInput> _reader = Reader.Create(value, session);
    private Dictionary<Type, WireShape>? _named;

    /// <summary>The number of the last field, by which references find it.</summary>
    private uint _number;

    /// <summary>The fields that the reader skips and has not come back to, by their numbers.</summary>
    private Dictionary<uint, (WireType Wire, long ValueStart)>? _skipped;

    /// <summary>The headers with the name of a class, by their position. A name must be counted only once.</summary>
    private Dictionary<long, (Field Field, long End)>? _namingHeaders;

    /// <summary>True while a skipped field is visited again.</summary>
    private bool _isReplay;

    public static bool NamesType(Field field) => field.WireType != WireType.Extended && field.SchemaType == SchemaType.Encoded;

    /// <summary>
    /// Returns the gravest difference; null if there is none, or if Orleans has failed outside of all members.
    /// </summary>
    public Misreading? Run(Type type)
    {
        var written = _shapes.IsEmpty ? null : types.ReadShape(ref _shapes, type, isNamed: false, _key);
        var found = Visit(written, types.ShapeOf(type), ReadHeader(), start: 0);
        return found == Failure ? null : found;
    }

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

    private Field ReadHeader()
    {
        var start = _reader.Position;
        if (_isReplay && _namingHeaders is not null && _namingHeaders.TryGetValue(start, out var known))
        {
            _reader.Skip(known.End - start);
            return known.Field;
        }

        var field = ClassNames.ReadHeader(ref _reader);
        if (NamesType(field))
            (_namingHeaders ??= [])[start] = (field, _reader.Position);
        return field;
    }

    /// <param name="written">Null if it was not recorded.</param>
    /// <param name="read">Null if the field is skipped.</param>
    /// <param name="field">The header of the field.</param>
    /// <param name="start">Where the header starts.</param>
    private Misreading? Visit(WireShape? written, WireShape? read, Field field, long start)
    {
        _number++;
        if (read is null && !_isReplay && field.WireType != WireType.Reference)
            (_skipped ??= [])[_number] = (field.WireType, _reader.Position);
        var hasShape = NamesType(field) && !_shapes.IsEmpty && !_isReplay;
        if (hasShape && field.FieldType is null)
            WireShape.Parse(ref _shapes);
        else if (hasShape)
            (_named ??= [])[field.FieldType!] = types.ReadShape(ref _shapes, field.FieldType!, isNamed: true, _key);
        if (field.FieldType is { } type)
        {
            var actual = types.ShapeOf(type);
            written = _named?.GetValueOrDefault(type) ?? (actual.IsScalar ? actual : null);
            read = read is { IsScalar: false } ? actual : read;
        }

        var found = VisitValue(written, read, field.WireType);
        return Misreading.Graver(found, start < failedAt && failedAt <= _reader.Position ? Failure : null);
    }

    private Misreading? VisitValue(WireShape? written, WireShape? read, WireType wire) => wire switch
    {
        WireType.TagDelimited => VisitMembers(written, read),
        WireType.Reference => VisitReference(written, read),
        _ => VisitScalar(written, read, wire),
    };

    /// <summary>An object that a skipped member had first is read at its next reference. So it is compared there.</summary>
    private Misreading? VisitReference(WireShape? written, WireShape? read)
    {
        var target = _reader.ReadVarUInt32();
        if (read is null || _skipped is null || !_skipped.Remove(target, out var skipped))
            return null;
        var reader = _reader;
        var number = _number;
        var wasReplay = _isReplay;
        _reader = Reader.Create(_value, reader.Session);
        _reader.Skip(skipped.ValueStart);
        _number = target;
        _isReplay = true;
        var found = VisitValue(written, read, skipped.Wire);
        _reader = reader;
        _number = number;
        _isReplay = wasReplay;
        return found;
    }

    private Misreading? VisitScalar(WireShape? written, WireShape? read, WireType wire)
    {
        var (start, kind) = ((int)_reader.Position, written?.Kind ?? WireKind.Unknown);
        Nesting.SkipValue(ref _reader, wire);
        return read is { IsScalar: true } && IsMisread(kind, read.Kind, wire, _value[start..(int)_reader.Position])
            ? new(null, $"was stored as {NameOf(kind)}, and is now {NameOf(read.Kind)}, {OtherValue} Give it {FormerType}")
            : null;
    }

    private Misreading? VisitMembers(WireShape? written, WireShape? read)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var (section, id, items) = (0, 0u, 0u);
        var found = written is null || read is null || written == read ? null : written.FindMove(read);
        var hasOtherSections = written?.Kind == WireKind.Object && read?.Kind == WireKind.Object
            && read.Sections != written.Sections;
        for (var start = _reader.Position; ReadHeader() is { IsEndObject: false } field; start = _reader.Position)
        {
            if (field.IsEndBaseFields)
            {
                (section, id) = (section + 1, 0);
                continue;
            }

            id += field.FieldIdDelta;
            var place = (section, read?.HasPairs == true && id == WireShape.PairId ? id + (items++ % 2) : id);
            var (before, now) = (written?.Members.GetValueOrDefault(place), read?.Members.GetValueOrDefault(place));
            found = Misreading.Graver(
                found, Visit(before?.Shape, now?.Shape, field, start)?.In(read?.HasNames == true ? now?.Name : null));
            if (written is not null && read is not null && written != read
                && ChangedCollections.IsMisread(written, read, id, _reader.Position - start))
                found = Misreading.Graver(OtherCollection, found);
            if (hasOtherSections && before?.Shape is not null && now?.Shape is null && read!.Members.Count > 0)
                found = Misreading.Graver(found, OtherSections);
        }

        // Orleans counts the ends of sections. With another number, it takes the fields that follow for those of another
        // object.
        if (hasOtherSections && (failedAt > 0 || _value[(int)_reader.Position..].ContainsAnyExcept(EndOfObject, EndOfSection)))
            found = Misreading.Graver(found, OtherSections);

        // With other sections, the shape does not describe this object.
        return section + 1 == (written ?? read)?.Sections ? found : null;
    }
}
