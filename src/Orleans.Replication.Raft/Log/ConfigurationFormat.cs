using System.Buffers;
using System.Buffers.Binary;
using System.Net;
using System.Text;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Log;

/// <summary>
/// A configuration of the group. It is stored as a log entry, and as a value of the state.
/// <code>mark u8 (0xC0), version u8, group (varint length + UTF-8), count varint, then per member: role u8, id and address (varint length + UTF-8 each)</code>
/// The mark is not a valid version number of <see cref="EntryFormat"/>. So software without support for configurations refuses the entry.
/// </summary>
internal sealed class ConfigurationFormat(string group, Func<EndPoint, string> formatEndPoint, Func<string, EndPoint> parseEndPoint)
{
    private const byte Mark = 0xC0;
    private const byte Version = 1;
    private const int MaxMembers = 1024;

    private readonly byte[] _group = Encoding.UTF8.GetBytes(group);

    /// <summary>True if the entry is a configuration, false if it contains commands.</summary>
    public static bool IsConfiguration(ReadOnlySpan<byte> entry) => !entry.IsEmpty && entry[0] == Mark;

    public byte[] Encode(GroupConfiguration configuration)
    {
        var buffer = new ArrayBufferWriter<byte>();
        buffer.Write([Mark, Version]);
        WriteBytes(buffer, _group);
        WriteNumber(buffer, (ulong)configuration.Members.Count);
        foreach (var member in configuration.Members)
        {
            buffer.Write([(byte)member.Role]);
            WriteBytes(buffer, Encoding.UTF8.GetBytes(member.Id));
            WriteBytes(buffer, Encoding.UTF8.GetBytes(formatEndPoint(member.EndPoint)));
        }

        return buffer.WrittenSpan.ToArray();
    }

    /// <exception cref="LogFormatException">The bytes are not a configuration of this group, or have an unknown version.</exception>
    public GroupConfiguration Decode(ReadOnlyMemory<byte> entry)
    {
        var cursor = new SpanCursor(entry);
        var (mark, version) = (cursor.ReadByte(), cursor.ReadByte());
        if (mark != Mark || version != Version)
            throw new LogFormatException($"A configuration has format {mark:x2} version {version}; this software supports version {Version}.");
        if (!cursor.ReadBytes().Span.SequenceEqual(_group))
            throw new LogFormatException("A configuration belongs to another group (SAFETY 13).");
        var count = cursor.ReadVarint();
        if (count is 0 or > MaxMembers)
            throw new LogFormatException($"A configuration has {count} members.");
        var members = new List<RaftMember>();
        for (var i = 0UL; i < count; i++)
        {
            var role = (RaftMemberRole)cursor.ReadByte();
            if (role is not (RaftMemberRole.Voter or RaftMemberRole.Learner))
                throw new LogFormatException($"The role {(byte)role} of a member is unknown to this version.");
            members.Add(new RaftMember(Encoding.UTF8.GetString(cursor.ReadBytes().Span), ParseAddress(cursor.ReadBytes()), role));
        }

        if (!cursor.AtEnd || members.DistinctBy(member => member.Id).Count() != members.Count || members.TrueForAll(member => member.Role != RaftMemberRole.Voter))
            throw new LogFormatException("A configuration has no voter, a member twice, or unexpected bytes at its end.");
        return new GroupConfiguration(members);
    }

    private EndPoint ParseAddress(ReadOnlyMemory<byte> text)
    {
        var address = Encoding.UTF8.GetString(text.Span);
        try
        {
            return parseEndPoint(address);
        }
        catch (FormatException e)
        {
            throw new LogFormatException($"The address '{address}' of a member cannot be read: {e.Message}");
        }
    }

    private static void WriteNumber(ArrayBufferWriter<byte> buffer, ulong number)
    {
        var span = buffer.GetSpan(10);
        buffer.Advance(Leb128.Write(span, number));
    }

    private static void WriteBytes(ArrayBufferWriter<byte> buffer, byte[] bytes)
    {
        WriteNumber(buffer, (ulong)bytes.Length);
        buffer.Write(bytes);
    }
}

/// <summary>
/// The group's configuration as a part of the state, written together with its log position (SAFETY 5). So every snapshot contains the configuration, and a restart finds it even
/// after the log entry was deleted.
/// <code>log index i64, then the configuration in the format of the log</code>
/// </summary>
internal static class AppliedConfiguration
{
    public static byte[] Encode(long index, ReadOnlySpan<byte> entry)
    {
        var value = new byte[sizeof(long) + entry.Length];
        BinaryPrimitives.WriteInt64LittleEndian(value, index);
        entry.CopyTo(value.AsSpan(sizeof(long)));
        return value;
    }

    /// <summary>Reads only the log index of a configuration; 0 if the state contains none.</summary>
    public static long IndexOf(StoredValue? value) => value is null ? 0 : BinaryPrimitives.ReadInt64LittleEndian(value.Whole().Span);

    /// <exception cref="RaftStorageException">The value is damaged or has an unknown version.</exception>
    public static LoggedConfiguration? Decode(StoredValue? value, ConfigurationFormat format)
    {
        if (value is null)
            return null;
        try
        {
            var whole = value.Whole();
            return new LoggedConfiguration(BinaryPrimitives.ReadInt64LittleEndian(whole.Span), format.Decode(whole[sizeof(long)..]));
        }
        catch (Exception e) when (e is LogFormatException or ArgumentOutOfRangeException)
        {
            throw new RaftStorageException($"The state's configuration of the group cannot be read: {e.Message}", e);
        }
    }
}
