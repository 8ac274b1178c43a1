using System.Buffers.Binary;
using System.Text;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The layout of the state's keys, which are sorted by their bytes. <c>0x00</c>: the applied position. <c>0x00 0x01</c>: the group's members. <c>0x00 0x02</c>: the hash of all
/// changes. <c>0x00 0x03 index</c>: the hash at an earlier index. <c>0x01 session</c>: a session. <c>0x02 session sequence</c>: a result. <c>0x10 length table key</c>: a record.
/// <c>0x00 0x04</c>: the skipped versions. Numbers in keys are big endian, so that they are sorted correctly.
/// </summary>
internal static class StateKeys
{
    public const int SessionBytes = 1 + sizeof(ulong);
    public const int ResultBytes = SessionBytes + sizeof(ulong);

    private const byte PositionMark = 0x00;
    private const byte SessionMark = 0x01;
    private const byte ResultMark = 0x02;
    private const byte RecordMark = 0x10;

    public static ReadOnlySpan<byte> Position => [PositionMark];

    /// <summary>The last applied configuration, with its log index in front.</summary>
    public static ReadOnlySpan<byte> Configuration => [PositionMark, 0x01];

    /// <summary>The hash of all changes up to the applied position.</summary>
    public static ReadOnlySpan<byte> Digest => [PositionMark, 0x02];

    /// <summary>The prefix of the hashes at earlier indexes.</summary>
    public static ReadOnlySpan<byte> Marks => [PositionMark, 0x03];

    /// <summary>The versions that restores and recoveries have skipped (<see cref="Model.VersionGaps"/>).</summary>
    public static ReadOnlySpan<byte> Gaps => [PositionMark, 0x04];

    public static ReadOnlySpan<byte> Sessions => [SessionMark];

    public static ReadOnlySpan<byte> Results => [ResultMark];

    /// <summary>Returns the key of the hash at an earlier index.</summary>
    public static byte[] Mark(long index)
    {
        var key = new byte[2 + sizeof(long)];
        Marks.CopyTo(key);
        BinaryPrimitives.WriteInt64BigEndian(key.AsSpan(2), index);
        return key;
    }

    public static byte[] Session(ulong session)
    {
        var key = new byte[SessionBytes];
        key[0] = SessionMark;
        BinaryPrimitives.WriteUInt64BigEndian(key.AsSpan(1), session);
        return key;
    }

    public static byte[] Result(ulong session, ulong sequence)
    {
        var key = new byte[ResultBytes];
        key[0] = ResultMark;
        BinaryPrimitives.WriteUInt64BigEndian(key.AsSpan(1), session);
        BinaryPrimitives.WriteUInt64BigEndian(key.AsSpan(SessionBytes), sequence);
        return key;
    }

    /// <summary>Returns the length of a table's prefix (<see cref="Table(string)"/>) for a name of this length.</summary>
    public static int TablePrefixBytes(int nameBytes) => 2 + nameBytes;

    /// <summary>Returns the prefix of all keys of a table.</summary>
    public static byte[] Table(string table) => Table(Encoding.UTF8.GetBytes(table));

    /// <inheritdoc cref="Table(string)"/>
    public static byte[] Table(ReadOnlySpan<byte> name) => [RecordMark, checked((byte)name.Length), .. name];

    /// <summary>Returns the full key of a table's record.</summary>
    public static byte[] Record(ReadOnlySpan<byte> table, ReadOnlySpan<byte> key)
    {
        // Written by hand for speed: a collection expression would use a list here, and each replica calls this for every changed record.
        var prefix = TablePrefixBytes(table.Length);
        var full = GC.AllocateUninitializedArray<byte>(prefix + key.Length);
        (full[0], full[1]) = (RecordMark, checked((byte)table.Length));
        table.CopyTo(full.AsSpan(2));
        key.CopyTo(full.AsSpan(prefix));
        return full;
    }

    /// <summary>Returns the first possible key after all keys of a table. Incrementing the last byte is safe, because the prefix ends with UTF-8, which never contains the byte 0xFF.</summary>
    public static byte[] EndOfTable(ReadOnlySpan<byte> tablePrefix)
    {
        var end = tablePrefix.ToArray();
        end[^1]++;
        return end;
    }

    /// <summary>Returns the first key after all keys with a prefix; null if there is none.</summary>
    public static byte[]? EndOfPrefix(ReadOnlySpan<byte> prefix)
    {
        if (prefix.LastIndexOfAnyExcept(byte.MaxValue) is not (>= 0 and var last))
            return null;
        var end = prefix[..(last + 1)].ToArray();
        end[last]++;
        return end;
    }

    /// <summary>Returns the table that a record's key belongs to; null if the key does not belong to a record.</summary>
    public static string? TableOf(ReadOnlySpan<byte> key) =>
        key.Length >= 2 && key[0] == RecordMark && key.Length >= 2 + key[1] ? Encoding.UTF8.GetString(key.Slice(2, key[1])) : null;

    /// <summary>True if the key belongs to a session.</summary>
    public static bool IsSession(ReadOnlySpan<byte> key) => key.Length == SessionBytes && key[0] == SessionMark;

    /// <summary>True if the key belongs to a result.</summary>
    public static bool IsResult(ReadOnlySpan<byte> key) => key.Length == ResultBytes && key[0] == ResultMark;

    /// <summary>True if the key stores data about the group itself, for example the applied position.</summary>
    public static bool IsOfGroup(ReadOnlySpan<byte> key) => key.Length > 0 && key[0] == PositionMark;

    /// <summary>True if the key stores data about the group other than the applied position: its members, and the hashes of its changes.</summary>
    public static bool IsFormerGroup(ReadOnlySpan<byte> key) => IsOfGroup(key) && key.Length > 1;

    public static ulong SessionOf(ReadOnlySpan<byte> key) => BinaryPrimitives.ReadUInt64BigEndian(key[1..]);

    public static ulong SequenceOf(ReadOnlySpan<byte> key) => BinaryPrimitives.ReadUInt64BigEndian(key[SessionBytes..]);
}
