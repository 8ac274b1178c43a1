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
        var value = 0UL;
        for (var shift = 0; shift < 64; shift += 7)
        {
            var b = ReadByte();
            if (shift == 63 && b > 1)
                break;
            value |= (ulong)(b & 0x7f) << shift;
            if (b < 0x80)
                return value;
        }

        throw new LogFormatException("A number is longer than 64 bits.");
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
internal static class Varint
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
