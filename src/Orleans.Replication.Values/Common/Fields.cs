using System.Buffers;
using System.Buffers.Binary;
using System.Buffers.Text;
using System.Text;
using Orleans.Replication.Libp2p.Multiformats;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Tables;

/// <summary>
/// Writes the keys, commands, records and answers of tables, field by field, into pooled memory. Numbers are big-endian, so that keys sort in numeric order. Bytes and texts have their
/// length as a prefix, so that different fields never have the same bytes. Serializers can also write into this buffer.
/// </summary>
/// <remarks>
/// <see cref="ToArray"/> and <see cref="ToKey"/> finish the writing: do not use the writer afterwards. Like <see cref="Dispose"/>, they return the memory to the pool. Do not call any of them while
/// <see cref="WrittenMemory"/> may still be in use. In that case, the garbage collector frees the memory.
/// </remarks>
internal sealed class FieldWriter : IBufferWriter<byte>, IDisposable
{
    /// <summary>The format version, which is the first byte of every command, record and answer.</summary>
    public const byte Format = 1;

    /// <summary>Maximum bytes of a command's key. This is less than the limit of a group, 64 KiB, because a table can append fields to the key, such as a number or the address of a silo.</summary>
    public const int MaxKeyBytes = (64 << 10) - 256;

    /// <summary>The size of a <see cref="System.Guid"/> in bytes.</summary>
    public const int GuidBytes = 16;

    private const int MinBytes = 256;
    private const int MaxKeptBytes = 4 << 20;

    /// <summary>A finished writer for reuse by the next caller on this thread. Keeps its memory if that is small.</summary>
    [ThreadStatic]
    private static FieldWriter? _ended;

    private byte[] _buffer = [];
    private int _count;

    /// <summary>The bytes written so far.</summary>
    public ReadOnlyMemory<byte> WrittenMemory => _buffer.AsMemory(0, _count);

    /// <summary>Starts a key.</summary>
    public static FieldWriter Key()
    {
        var writer = _ended ?? new();
        _ended = null;
        return writer;
    }

    /// <summary>Starts a command, a record or an answer.</summary>
    /// <param name="capacity">The expected number of bytes. More can be written.</param>
    public static FieldWriter Record(int capacity = MinBytes)
    {
        var writer = Key();
        writer.Reserve(capacity);
        return writer.Byte(Format);
    }

    /// <summary>Writes one byte.</summary>
    public FieldWriter Byte(byte value)
    {
        Take(1)[0] = value;
        return this;
    }

    /// <summary>Writes a 32-bit number.</summary>
    public FieldWriter UInt32(uint value)
    {
        BinaryPrimitives.WriteUInt32BigEndian(Take(sizeof(uint)), value);
        return this;
    }

    /// <summary>Writes a 64-bit number. Negative numbers sort after positive ones.</summary>
    public FieldWriter Int64(long value)
    {
        BinaryPrimitives.WriteInt64BigEndian(Take(sizeof(long)), value);
        return this;
    }

    /// <summary>Writes a <see cref="System.Guid"/>.</summary>
    public FieldWriter Guid(Guid value)
    {
        value.TryWriteBytes(Take(GuidBytes));
        return this;
    }

    /// <summary>Writes a length, or the number of fields that follow, as a varint (LEB128).</summary>
    public FieldWriter Count(int value)
    {
        Varint.Write(Take(Varint.Length((uint)value)), (uint)value);
        return this;
    }

    /// <summary>Writes the length of the bytes, then the bytes.</summary>
    public FieldWriter Bytes(ReadOnlySpan<byte> value) => Count(value.Length).Rest(value);

    /// <summary>Writes the length of the text in UTF-8, then the text.</summary>
    public FieldWriter Text(string value)
    {
        var bytes = Encoding.UTF8.GetByteCount(value);
        Encoding.UTF8.GetBytes(value, Count(bytes).Take(bytes));
        return this;
    }

    /// <summary>Writes the bytes of the last field, without their length.</summary>
    public FieldWriter Rest(ReadOnlySpan<byte> value)
    {
        value.CopyTo(Take(value.Length));
        return this;
    }

    /// <summary>Writes a time. A time of unspecified kind is treated as UTC, like in Orleans.</summary>
    public FieldWriter Time(DateTime value) => Int64((value.Kind == DateTimeKind.Local ? value.ToUniversalTime() : value).Ticks);

    /// <summary>Writes the type and the key of a grain.</summary>
    public FieldWriter Grain(GrainId value) => Bytes(value.Type.AsSpan()).Bytes(value.Key.AsSpan());

    /// <summary>Writes the address of a silo.</summary>
    public FieldWriter Silo(SiloAddress value) => Bytes(SiloTexts.Format(value));

    /// <summary>Finishes a key that consists of names.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public byte[] ToKey() => _count <= MaxKeyBytes
        ? ToArray()
        : throw new ArgumentException($"The names need {_count} bytes in the key of a record; the limit is {MaxKeyBytes}. Use a shorter name or grain key.");

    /// <summary>Finishes the writing, and returns a copy of the bytes.</summary>
    public byte[] ToArray()
    {
        var result = _buffer.AsSpan(0, _count).ToArray();
        _count = 0;
        if (_buffer.Length > MinBytes)
            Dispose();
        _ended = this;
        return result;
    }

    /// <inheritdoc/>
    public void Advance(int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, _buffer.Length - _count);
        _count += count;
    }

    /// <inheritdoc/>
    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        Reserve(sizeHint);
        return _buffer.AsMemory(_count);
    }

    /// <inheritdoc/>
    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    /// <summary>Removes all written bytes. Keeps the memory unless it is large.</summary>
    public void Clear()
    {
        if (_buffer.Length > MaxKeptBytes)
            Dispose();
        _count = 0;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        var buffer = _buffer;
        (_buffer, _count) = ([], 0);
        if (buffer.Length > 0)
            ArrayPool<byte>.Shared.Return(buffer);
    }

    private Span<byte> Take(int bytes)
    {
        if (bytes > _buffer.Length - _count)
            Reserve(bytes);
        var taken = _buffer.AsSpan(_count, bytes);
        _count += bytes;
        return taken;
    }

    private void Reserve(int sizeHint)
    {
        var needed = checked(_count + Math.Max(sizeHint, 1));
        if (needed <= _buffer.Length)
            return;

        var doubled = (int)Math.Min(2L * _buffer.Length, Array.MaxLength);
        var larger = ArrayPool<byte>.Shared.Rent(Math.Max(Math.Max(needed, MinBytes), doubled));
        _buffer.AsSpan(0, _count).CopyTo(larger);
        if (_buffer.Length > 0)
            ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = larger;
    }
}

/// <summary>Reads the fields that <see cref="FieldWriter"/> has written. For malformed input, returns wrong values or throws an <see cref="UnreadableStateException"/>.</summary>
internal ref struct FieldReader
{
    private readonly ReadOnlyMemory<byte> _source;
    private ReadOnlySpan<byte> _left;

    private FieldReader(ReadOnlyMemory<byte> source, ReadOnlySpan<byte> left)
    {
        _source = source;
        _left = left;
    }

    /// <summary>True when all bytes were read.</summary>
    public readonly bool IsEnd => _left.IsEmpty;

    /// <summary>The number of bytes that were not read yet.</summary>
    public readonly int Left => _left.Length;

    /// <summary>Starts to read a key. <see cref="Bytes"/> and <see cref="Rest"/> do not work with a key.</summary>
    public static FieldReader Key(ReadOnlySpan<byte> key) => new(default, key);

    /// <summary>Starts to read fields that are a part of a record.</summary>
    public static FieldReader Body(ReadOnlyMemory<byte> body) => new(body, body.Span);

    /// <summary>Starts to read a command, a record or an answer.</summary>
    /// <exception cref="UnreadableStateException">The data has another format.</exception>
    public static FieldReader Record(ReadOnlyMemory<byte> record)
    {
        var format = record.IsEmpty ? 0 : record.Span[0];
        return format == FieldWriter.Format
            ? new(record, record.Span[1..])
            : throw new UnreadableStateException($"A command or a record has format {format}, but this silo reads format {FieldWriter.Format}. Update this silo.");
    }

    /// <summary>Reads one byte.</summary>
    public byte Byte() => Take(1)[0];

    /// <summary>Reads a 32-bit number.</summary>
    public uint UInt32() => BinaryPrimitives.ReadUInt32BigEndian(Take(sizeof(uint)));

    /// <summary>Reads a 64-bit number.</summary>
    public long Int64() => BinaryPrimitives.ReadInt64BigEndian(Take(sizeof(long)));

    /// <summary>Reads a <see cref="System.Guid"/>.</summary>
    public Guid Guid() => new(Take(FieldWriter.GuidBytes));

    /// <summary>Reads a length or the number of fields that follow. Each field has at least one byte, so the value cannot be greater than the number of remaining bytes.</summary>
    public int Count()
    {
        // Only the shortest encoding of a value is valid. Otherwise one name could have several keys.
        if (Varint.TryRead(_left, out var value, out var bytes) != OperationStatus.Done)
            throw Malformed();
        _left = _left[bytes..];
        return value <= (ulong)_left.Length ? (int)value : throw Malformed();
    }

    /// <summary>Reads bytes. The result shares the memory of the record.</summary>
    public ReadOnlyMemory<byte> Bytes()
    {
        var length = Count();
        var start = _source.Length - _left.Length;
        Take(length);
        return _source.Slice(start, length);
    }

    /// <summary>Reads bytes, from a key or a record.</summary>
    public ReadOnlySpan<byte> Span() => Take(Count());

    /// <summary>Reads a text.</summary>
    public string Text() => Encoding.UTF8.GetString(Span());

    /// <summary>Reads all remaining bytes. The result shares the memory of the record.</summary>
    public ReadOnlyMemory<byte> Rest() => _source[^Take(_left.Length).Length..];

    /// <summary>Reads a time, in UTC.</summary>
    public DateTime Time() => Int64() is >= 0 and var ticks && ticks <= DateTime.MaxValue.Ticks ? new(ticks, DateTimeKind.Utc) : throw Malformed();

    /// <summary>Reads a grain.</summary>
    public GrainId Grain()
    {
        var type = Span();
        return type.IsEmpty ? throw Malformed() : new(new GrainType(type.ToArray()), new IdSpan(Span().ToArray()));
    }

    /// <summary>Skips bytes or a text.</summary>
    public void Skip() => Span();

    /// <summary>Skips a grain. Allocates nothing.</summary>
    public void SkipGrain()
    {
        if (Span().IsEmpty)
            throw Malformed();
        Skip();
    }

    /// <summary>Reads the address of a silo.</summary>
    public SiloAddress Silo() => SiloTexts.Parse(Span());

    /// <summary>Reads the text of <see cref="ActivationId.ToParsableString"/>.</summary>
    public ActivationId Activation()
    {
        var text = Span();
        return text is [(byte)'@', .. var digits] && Utf8Parser.TryParse(digits, out Guid id, out var length, 'N') && length == digits.Length
            ? new(id)
            : ActivationId.FromParsableString(Encoding.UTF8.GetString(text));
    }

    private ReadOnlySpan<byte> Take(int bytes)
    {
        if (bytes > _left.Length)
            throw Malformed();
        var taken = _left[..bytes];
        _left = _left[bytes..];
        return taken;
    }

    private static UnreadableStateException Malformed() => new("A command or a record is malformed: its lengths do not match its bytes.");
}

internal static class SequenceExtensions
{
    /// <summary>Returns the bytes as one segment. Copies them if they are in several segments.</summary>
    public static ReadOnlyMemory<byte> Whole(this in ReadOnlySequence<byte> bytes) => bytes.IsSingleSegment ? bytes.First : bytes.ToArray();
}
