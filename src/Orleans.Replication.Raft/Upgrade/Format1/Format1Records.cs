using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using Google.Protobuf;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Upgrade.Format1;

/// <summary>
/// Converts the records of the silo's tables from format 1 to format 2. Both layouts are spelled out here, because both are
/// final: this code must not follow later changes of the tables.
/// </summary>
/// <remarks>
/// In format 1, a name in a key has a 16-bit length in front, except for the last name. In format 2, each name has a varint
/// length. Numbers are big-endian in both, and every value starts with the byte 1. Serialized states are copied unchanged.
/// </remarks>
internal static class Format1Records
{
    public const string Membership = "membership";
    public const string Directory = "grain-directory";
    public const string StreamPositions = "stream-positions";

    private const byte Format = 1;
    private const int GuidBytes = 16;

    private static readonly Dictionary<string, Action<Record>> Tables = new(StringComparer.Ordinal)
    {
        ["states"] = State,
        ["grain-storage"] = record => record.Names(3).LastName().SameValue(),
        ["reminders"] = record => record.Names(1).Number(sizeof(uint)).Names(2).LastName().SameValue(),
        ["journals"] = Journal,
        ["transactions"] = Transaction,
        ["durable-journals"] = DurableJournal,
        [StreamPositions] = record => record.Names(1).Number(2 * sizeof(uint)).SameValue(),
        [Membership] = OfCluster,
        [Directory] = OfCluster,
    };

    /// <summary>True if the silo has a table with this name. Records of all other tables keep their bytes.</summary>
    public static bool IsSiloTable(string table) => Tables.ContainsKey(table);

    /// <summary>Converts a record of one of the silo's tables.</summary>
    /// <param name="converted">The key and the value in format 2; null if format 2 does not need the record.</param>
    /// <returns>False if the record does not have the layout of the table.</returns>
    public static bool TryConvert(
        string table, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, out (byte[] Key, byte[] Value)? converted)
    {
        converted = null;
        try
        {
            var record = new Record(key, value);
            Tables[table](record);
            if (record.NewValue is { } newValue)
                converted = (record.NewKey.WrittenSpan.ToArray(), newValue);
            return record.NewValue is null || record.Key.IsEmpty;
        }
        catch (Exception e) when (e is InvalidDataException or InvalidProtocolBufferException or EndOfStreamException or FormatException)
        {
            return false;
        }
    }

    private static void State(Record record)
    {
        // The version of the operations, and the two records of a chain. A chain only repeats how a large state came about:
        // the state's own record is always complete.
        if (record.Key.Span is [0, (byte)'v'] or [0, (byte)'s' or (byte)'o', Format, ..])
            return;
        Require(record.TakeKey(1)[0] == Format);
        record.Names(2).LastName().SameValue();
    }

    /// <summary>Silos and their activations. They end with the cluster, so these records are only recognized.</summary>
    private static void OfCluster(Record record) => Require(record.Names(1).Kind() is >= 1 and <= 3);

    private static void Journal(Record record)
    {
        const byte Header = 1, Event = 2, Open = 1, Clearing = 2, FirstOfBatch = 1, Following = 2;
        var kind = record.Names(3).Kind();
        if (kind == Event)
            record.Number(sizeof(long));
        record.NewValue = (kind, record.Body.ToArray()) switch
        {
            (Header, [var state and (Open or Clearing), .. { Length: 2 * sizeof(long) } numbers]) =>
                [Format, .. numbers, state == Clearing ? (byte)1 : (byte)0],
            (Event, [FirstOfBatch, .. { Length: >= GuidBytes } batchAndEvent]) => [Format, .. batchAndEvent],
            (Event, [Following, .. var @event]) => [Format, .. new byte[GuidBytes], .. @event],
            _ => throw new InvalidDataException(),
        };
    }

    /// <summary>The header and the prepared states were protobuf messages.</summary>
    private static void Transaction(Record record)
    {
        const byte Header = 1, Committed = 2, Prepared = 3;
        var kind = record.Names(4).Kind();
        if (kind == Committed)
        {
            record.SameValue();
            return;
        }

        Require(kind is Header or Prepared);
        var (number, second, third) = ReadMessage(record.Body);
        var value = Begin();
        if (kind == Header)
        {
            BinaryPrimitives.WriteInt64BigEndian(value.GetSpan(sizeof(long)), number);
            value.Advance(sizeof(long));
            value.Write(second.Span);
        }
        else
        {
            // The sequence number was only in the key.
            value.Write(record.Key.Span);
            record.Number(sizeof(long));
            value.WriteBytes(second.Span);
            value.Write(third.Span);
        }

        record.NewValue = value.WrittenSpan.ToArray();
    }

    private static (long First, ByteString Second, ByteString Third) ReadMessage(ReadOnlySpan<byte> message)
    {
        const uint FirstTag = 1 << 3, SecondTag = (2 << 3) | 2, ThirdTag = (3 << 3) | 2;
        using var input = new CodedInputStream(message.ToArray());
        var fields = (First: 0L, Second: ByteString.Empty, Third: ByteString.Empty);
        while (input.ReadTag() is > 0 and var tag)
        {
            fields = tag switch
            {
                FirstTag => fields with { First = input.ReadInt64() },
                SecondTag => fields with { Second = input.ReadBytes() },
                ThirdTag => fields with { Third = input.ReadBytes() },
                _ => throw new InvalidDataException(),
            };
        }

        return fields;
    }

    /// <summary>The kind of record was before the name of the provider, and is now after it.</summary>
    private static void DurableJournal(Record record)
    {
        const byte Header = 1, Properties = 2, Segment = 3;
        const int NumberBytes = 4 * sizeof(long);
        var kind = record.TakeKey(1)[0];
        record.Names(1).NewKey.Write([kind]);
        if (kind == Segment)
        {
            record.Names(1).Number(sizeof(long)).SameValue();
            return;
        }

        // The id of the journal has no length in either format.
        record.NewKey.Write(record.TakeKey(record.Key.Length));
        var value = Begin();
        if (kind == Properties)
        {
            WriteProperties(record.Body, value);
        }
        else
        {
            Require(kind == Header && record.Body.Length >= NumberBytes);
            value.Write(record.Body[..NumberBytes]);
            value.WriteBytes(record.Body[NumberBytes..]);
        }

        record.NewValue = value.WrittenSpan.ToArray();
    }

    /// <summary>A <see cref="BinaryWriter"/> wrote: an unused etag, the number of properties, their names and values, and 0.</summary>
    private static void WriteProperties(ReadOnlySpan<byte> old, ArrayBufferWriter<byte> value)
    {
        using var reader = new BinaryReader(new MemoryStream(old.ToArray()));
        reader.ReadInt64();
        var count = reader.ReadUInt32();
        value.WriteVarint(count);
        for (var i = 0L; i < 2L * count; i++)
            value.WriteBytes(Encoding.UTF8.GetBytes(reader.ReadString()));
        Require(reader.ReadInt32() == 0 && reader.BaseStream.Position == old.Length);
    }

    private static ArrayBufferWriter<byte> Begin()
    {
        var value = new ArrayBufferWriter<byte>();
        value.Write([Format]);
        return value;
    }

    private static void Require(bool hasLayout)
    {
        if (!hasLayout)
            throw new InvalidDataException();
    }

    /// <summary>One record during its conversion. The methods move the next field of the old key to the new key.</summary>
    private sealed class Record(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        /// <summary>The rest of the old key.</summary>
        public ReadOnlyMemory<byte> Key { get; private set; } = key;

        /// <summary>The old value without its format byte.</summary>
        public ReadOnlySpan<byte> Body => value.Span is [Format, .. var body] ? body : throw new InvalidDataException();

        public ArrayBufferWriter<byte> NewKey { get; } = new();

        /// <summary>Null if the record is left out.</summary>
        public byte[]? NewValue { get; set; }

        public ReadOnlySpan<byte> TakeKey(int bytes)
        {
            Require(bytes <= Key.Length);
            var taken = Key.Span[..bytes];
            Key = Key[bytes..];
            return taken;
        }

        public Record Names(int count)
        {
            for (var i = 0; i < count; i++)
                NewKey.WriteBytes(TakeKey(BinaryPrimitives.ReadUInt16BigEndian(TakeKey(sizeof(ushort)))));
            return this;
        }

        public Record LastName()
        {
            NewKey.WriteBytes(TakeKey(Key.Length));
            return this;
        }

        public Record Number(int bytes)
        {
            NewKey.Write(TakeKey(bytes));
            return this;
        }

        public byte Kind() => Number(1).NewKey.WrittenSpan[^1];

        public void SameValue() => NewValue = [Format, .. Body];
    }
}
