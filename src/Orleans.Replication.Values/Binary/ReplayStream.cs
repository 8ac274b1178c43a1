using System.Buffers;
using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using Orleans.Replication.Raft.Runtime;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Binary;

/// <summary>
/// Gives Orleans a binary value field by field, so that Orleans never has to go back to a member that it has skipped.
/// </summary>
/// <remarks>
/// Orleans numbers all fields. It writes a shared object once, and then refers to that number. For a field that it skips,
/// it puts an <see cref="UnknownFieldMarker"/> into the session. This stream replaces a reference to such a field with the
/// field's own bytes, and sets the session's counter so that they get their first numbers again. That is a replay. The
/// object then takes the place of its marker, so it is replayed at most once and stays shared.
/// </remarks>
/// <param name="session">The session of the reader. It must be unused.</param>
internal sealed class ReplayStream(ReadOnlyMemory<byte> source, SerializerSession session) : Stream
{
    private const byte EndOfObject = 0xE0;

    /// <summary>The replays that have not ended, the outermost first.</summary>
    private readonly List<Replay> _replays = [];

    /// <summary>The classes that the value names, by the position of the header with the name.</summary>
    private readonly Dictionary<int, uint> _classNumbers = [];
    private readonly Dictionary<uint, Exception> _refusedClasses = [];

    /// <summary>The current field is this header, and then the source from _valueStart to _valueEnd.</summary>
    private readonly ArrayBufferWriter<byte> _header = new();
    private int _headerAt;
    private int _valueStart;
    private int _valueEnd;
    private int _at;
    private int _depth;
    private bool _hasOverrun;

    /// <summary>The last field, if it matters whether Orleans skips it.</summary>
    private OfferedField? _offered;

    public override bool CanRead => true;

    public override bool CanSeek => true;

    public override bool CanWrite => false;

    public override long Length => source.Length;

    /// <summary>The position in the source. Orleans keeps it in a marker, where a replay finds it.</summary>
    public override long Position
    {
        get => _at;
        set => _at = value >= _valueStart && value <= _valueEnd
            ? (int)value
            : throw new InvalidDataException("A codec has moved out of the field that it reads.");
    }

    /// <summary>Like <see cref="Position"/>, but it stays after the reference during a replay.</summary>
    public long Progress => _replays.Count > 0 ? _replays[0].ReturnTo : _at;

    /// <summary>True if a codec has forked its reader. Orleans itself seeks only forward from the current position.</summary>
    public bool IsForked { get; private set; }

    /// <summary>After the read: true if no block was read across the end of a field, and each object was read to its end.</summary>
    public bool IsInStep => !_hasOverrun && _depth == 0 && _at == _valueEnd;

    private ReferencedObjectCollection Objects => session.ReferencedObjects;

    public override int ReadByte()
    {
        if (_headerAt == _header.WrittenCount && _at == _valueEnd)
            StartField();
        return _headerAt < _header.WrittenCount ? _header.WrittenSpan[_headerAt++] : source.Span[_at++];
    }

    public override int Read(Span<byte> buffer)
    {
        if (_headerAt == _header.WrittenCount && buffer.Length <= _valueEnd - _at)
        {
            source.Span.Slice(_at, buffer.Length).CopyTo(buffer);
            _at += buffer.Length;
            return buffer.Length;
        }

        _hasOverrun |= _headerAt == _header.WrittenCount && _at < _valueEnd;
        foreach (ref var one in buffer)
            one = (byte)ReadByte();
        return buffer.Length;
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    public override long Seek(long offset, SeekOrigin origin)
    {
        IsForked |= origin == SeekOrigin.Begin;
        return Position = origin switch
        {
            SeekOrigin.Begin => offset,
            SeekOrigin.Current => _at + offset,
            _ => Length + offset,
        };
    }

    public override void Flush()
    {
    }

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    private void StartField()
    {
        // Replays can nest more deeply than the objects that were written.
        RuntimeHelpers.EnsureSufficientExecutionStack();
        _header.ResetWrittenCount();
        _headerAt = 0;
        if (IsReplaySkipped())
        {
            // Its fields have their markers already. To repeat them for each skipped reference would take quadratic time.
            OfferEnd(EndOfObject, next: _at);
            return;
        }

        if (_replays is [.., var replay] && replay.Depth == _depth)
        {
            _replays.RemoveAt(_replays.Count - 1);
            _at = replay.ReturnTo;
            Objects.CurrentReferenceId = replay.ReferenceNumber;
        }

        var reader = ReaderAt(_at);
        var tag = new Tag(reader.ReadByte());
        if (tag.HasExtendedWireType)
        {
            OfferEnd(tag, next: _at + 1);
            return;
        }

        var header = ReadHeader(ref reader, tag);
        var valueStart = (int)reader.Position;
        var number = Objects.CurrentReferenceId + 1;
        if (tag.WireType == WireType.Reference)
        {
            var target = reader.ReadVarUInt32();
            if (Objects.TryGetReferencedObject(target) is UnknownFieldMarker marker)
            {
                _replays.Add(new((int)reader.Position, number, _depth));
                Objects.CurrentReferenceId = target - 1;
                Offer(header, marker.Field.WireType, (int)marker.Position, isReplay: true);
                return;
            }
        }
        else if (_replays.Count > 0 && Objects.TryGetReferencedObject(number) is not (null or UnknownFieldMarker))
        {
            OfferExisting(header, number);
            return;
        }

        Offer(header, tag.WireType, valueStart, isReplay: false);
    }

    /// <summary>Looks at what Orleans has done with the last field. Throws if it reads one of a refused class.</summary>
    private bool IsReplaySkipped()
    {
        if (_offered is not { } offered)
            return false;
        _offered = null;
        var now = Objects.TryGetReferencedObject(offered.Number);
        var isSkipped = now is UnknownFieldMarker && now != offered.FormerMarker;
        if (!isSkipped && offered.Refusal is not null)
            ExceptionDispatchInfo.Throw(offered.Refusal);
        return isSkipped && offered.IsReplayedObject;
    }

    /// <summary>Replaces the name of a class with its number, because Orleans would count a replayed name again.</summary>
    private Header ReadHeader(ref Reader<SpanReaderInput> reader, Tag tag)
    {
        var idDelta = tag.HasExtendedFieldId ? reader.ReadVarUInt32() : 0;
        if (tag.SchemaType != SchemaType.Encoded)
            return new(tag, idDelta, tag.SchemaType == SchemaType.Expected ? 0 : reader.ReadVarUInt32());
        tag.SchemaType = SchemaType.Referenced;
        if (_classNumbers.TryGetValue(_at, out var number))
        {
            ClassNames.Skip(ref reader);
            return new(tag, idDelta, number);
        }

        Invariant.Holds(_replays.Count == 0, "A replay has only fields that were read before.");
        number = (uint)_classNumbers.Count + 1;
        _classNumbers.Add(_at, number);
        session.ReferencedTypes.RecordReferencedType(ClassNames.Read(ref reader, out var refusal));
        if (refusal is not null)
            _refusedClasses.Add(number, refusal);
        return new(tag, idDelta, number);
    }

    private void Offer(Header header, WireType wire, int valueStart, bool isReplay)
    {
        var isNamed = header.Tag.SchemaType == SchemaType.Referenced && wire != WireType.Reference;
        var refusal = isNamed ? _refusedClasses.GetValueOrDefault(header.TypeNumber) : null;
        if (refusal is not null && _depth == 0)
            ExceptionDispatchInfo.Throw(refusal);
        var isReplayedObject = isReplay && wire == WireType.TagDelimited;
        if (isReplayedObject || refusal is not null)
        {
            var number = Objects.CurrentReferenceId + 1;
            _offered = new(number, Objects.TryGetReferencedObject(number), isReplayedObject, refusal);
        }

        var reader = ReaderAt(valueStart);
        if (wire == WireType.TagDelimited)
            _depth++;
        else
            Nesting.SkipValue(ref reader, wire);
        WriteHeader(header, wire, target: null);
        SetValue(valueStart, (int)reader.Position);
    }

    /// <summary>Replaces a field with a reference, because an earlier replay has created its object.</summary>
    private void OfferExisting(Header header, uint number)
    {
        var size = Nesting.Measure(source.Span[_at..]);
        Objects.CurrentReferenceId += (uint)size.Fields - 1;
        WriteHeader(header, WireType.Reference, number);
        SetValue(_at + size.Length, _at + size.Length);
    }

    /// <summary>Offers the end of an object, or of the members of its base class.</summary>
    private void OfferEnd(byte tag, int next)
    {
        if (tag == EndOfObject)
            _depth--;
        _header.Write([tag]);
        SetValue(next, next);
    }

    private void WriteHeader(Header header, WireType wire, uint? target)
    {
        var tag = header.Tag;
        tag.WireType = wire;
        var writer = Writer.Create(_header, session);
        writer.WriteByte(tag);
        if (tag.HasExtendedFieldId)
            writer.WriteVarUInt32(header.IdDelta);
        if (tag.SchemaType != SchemaType.Expected)
            writer.WriteVarUInt32(header.TypeNumber);
        if (target is not null)
            writer.WriteVarUInt32(target.Value);
        writer.Commit();
    }

    private void SetValue(int start, int end)
    {
        if (end > source.Length)
            throw new InvalidDataException("The value ends within a field.");
        _valueStart = start;
        _valueEnd = end;
        _at = start;
    }

    private Reader<SpanReaderInput> ReaderAt(int position)
    {
        var reader = Reader.Create(source.Span, session);
        reader.Skip(position);
        return reader;
    }

    private readonly record struct Header(Tag Tag, uint IdDelta, uint TypeNumber);

    /// <param name="ReturnTo">The position after the reference.</param>
    /// <param name="ReferenceNumber">The number of the field with the reference.</param>
    /// <param name="Depth">The replay ends when it is at this depth again.</param>
    private readonly record struct Replay(int ReturnTo, uint ReferenceNumber, int Depth);

    /// <param name="FormerMarker">What the session had for this number before. Orleans makes a new one if it skips.</param>
    /// <param name="Refusal">What Orleans has thrown for the name of its class; null if nothing.</param>
    private readonly record struct OfferedField(uint Number, object? FormerMarker, bool IsReplayedObject, Exception? Refusal);
}
