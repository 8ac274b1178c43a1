using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;

namespace Orleans.Replication.Raft.Model;

/// <summary>Reads the fields of a command or a log entry, one after the other. Invalid bytes cause a <see cref="LogFormatException"/>.</summary>
internal ref struct SpanCursor(ReadOnlyMemory<byte> source)
{
    private ReadOnlyMemory<byte> _rest = source;

    public readonly bool AtEnd => _rest.IsEmpty;

    /// <summary>The bytes that were not read yet.</summary>
    public readonly ReadOnlyMemory<byte> Rest => _rest;

    public byte ReadByte() => Take(1).Span[0];

    public long ReadInt64() => BinaryPrimitives.ReadInt64LittleEndian(Take(sizeof(long)).Span);

    public ulong ReadUInt64() => BinaryPrimitives.ReadUInt64LittleEndian(Take(sizeof(ulong)).Span);

    public ulong ReadVarint()
    {
        var status = Leb128.TryRead(_rest.Span, out var value, out var count);
        if (status != OperationStatus.Done)
        {
            throw new LogFormatException(
                status == OperationStatus.NeedMoreData ? "The bytes end within a number." : "A number is longer than 64 bits.");
        }

        _rest = _rest[count..];
        return value;
    }

    public ReadOnlyMemory<byte> ReadBytes()
    {
        var length = ReadVarint();
        return length <= (ulong)_rest.Length
            ? Take((int)length)
            : throw new LogFormatException($"A field should have {length} bytes, but only {_rest.Length} are left.");
    }

    /// <summary>Reads the next bytes.</summary>
    public ReadOnlyMemory<byte> Take(int count)
    {
        if (count > _rest.Length)
            throw new LogFormatException($"{count} bytes were expected, but only {_rest.Length} are left.");
        var taken = _rest[..count];
        _rest = _rest[count..];
        return taken;
    }
}

/// <summary>Encodes unsigned integers as LEB128, like protobuf.</summary>
internal static class Leb128
{
    public const int MaxBytes = 10;

    /// <summary>Returns the encoded size of a number, in bytes.</summary>
    public static int BytesOf(ulong value) => (BitOperations.Log2(value | 1) / 7) + 1;

    /// <returns>The number of bytes written, at most <see cref="MaxBytes"/>.</returns>
    public static int Write(Span<byte> destination, ulong value)
    {
        var count = 0;
        for (; value >= 0x80; value >>= 7)
            destination[count++] = (byte)(value | 0x80);
        destination[count++] = (byte)value;
        return count;
    }

    /// <summary>Reads the number at the start of the bytes. A number of more than 64 bits is invalid.</summary>
    /// <param name="count">The encoded size of the number, in bytes.</param>
    public static OperationStatus TryRead(ReadOnlySpan<byte> source, out ulong value, out int count)
    {
        (value, count) = (0, 0);
        foreach (var next in source)
        {
            if (count == MaxBytes - 1 && next > 1)
                return OperationStatus.InvalidData;
            value |= (ulong)(next & 0x7f) << (7 * count++);
            if (next < 0x80)
                return OperationStatus.Done;
        }

        return OperationStatus.NeedMoreData;
    }

    /// <summary>Appends a number.</summary>
    public static void WriteVarint(this ArrayBufferWriter<byte> destination, ulong value) =>
        destination.Advance(Write(destination.GetSpan(MaxBytes), value));

    /// <summary>Appends the length of the bytes, then the bytes.</summary>
    public static void WriteBytes(this ArrayBufferWriter<byte> destination, ReadOnlySpan<byte> bytes)
    {
        destination.WriteVarint((ulong)bytes.Length);
        destination.Write(bytes);
    }
}

/// <summary>Bytes are not a valid command or log entry.</summary>
internal sealed class LogFormatException(string message) : Exception(message);
