using System.ComponentModel;
using System.Net;
using System.Text;

namespace Orleans.Replication.Raft;

/// <summary>An entry in the log of a stopped member, for display.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record RaftLogEntry
{
    /// <summary>The entry's log index.</summary>
    public required long Index { get; init; }

    /// <summary>The term of the leader that created the entry.</summary>
    public required long Term { get; init; }

    /// <summary>
    /// The kind of the entry. <c>empty</c>: the first entry of a leader. <c>commands</c>: commands with their changes. <c>configuration</c>: a change of the members. <c>other</c>:
    /// an entry of newer software. <c>damaged</c>: the entry cannot be read.
    /// </summary>
    public required string Kind { get; init; }

    /// <summary>The size of the entry in bytes.</summary>
    public required long Bytes { get; init; }

    /// <summary>True if the member knew that the entry is committed. If false, the group may have replaced the entry.</summary>
    public required bool Committed { get; init; }

    /// <summary>The group's time when the leader created the entry.</summary>
    public DateTimeOffset? Time { get; init; }

    /// <summary>The commands in the entry, in their order.</summary>
    public IReadOnlyList<RaftLogCommand> Commands { get; init; } = [];

    /// <summary>All members of the group from this entry on. Empty if the entry is not a configuration.</summary>
    public IReadOnlyList<RaftLogMember> Members { get; init; } = [];

    /// <summary>What is wrong with the entry; null if it is not damaged.</summary>
    public string? Problem { get; init; }
}

/// <summary>A command in a log entry. The log contains the changes that a command made, but not its request.</summary>
/// <param name="Kind"><c>open-session</c> for a command that opens a session; otherwise <c>apply</c>.</param>
/// <param name="Session">The id of the command's session; 0 for a command that opens a session.</param>
/// <param name="Sequence">The command's number in its session; a nonce for a command that opens a session.</param>
/// <param name="Table">The table that ran the command; empty for a command that opens a session.</param>
/// <param name="Key">The key of the first record that the command changed; empty if it changed none.</param>
/// <param name="ExpectedVersion">Always null: the leader checks the version before the command enters the log.</param>
/// <param name="PayloadBytes">The size of the changed values in the entry, in bytes.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record RaftLogCommand(
    string Kind, ulong Session, ulong Sequence, string Table, ReadOnlyMemory<byte> Key, long? ExpectedVersion, int PayloadBytes)
{
    /// <summary>
    /// The result: <c>applied</c>, <c>version-mismatch</c>, <c>rejected</c>, <c>failed</c>, <c>open-session</c> or
    /// <c>unknown-session</c>. Only <c>applied</c> commands change records.
    /// </summary>
    internal string Result { get; init; } = Kind;

    /// <summary>The records that the command changed.</summary>
    internal IReadOnlyList<RaftLogChange> Changes { get; init; } = [];
}

/// <summary>A changed record in a log entry.</summary>
/// <param name="Key">The record's key in its table.</param>
/// <param name="IsDeleted">True if the record was deleted.</param>
/// <param name="Bytes">The size of the value in the entry, in bytes. For a large record that has changed in one place only, this is the size of the difference.</param>
internal sealed record RaftLogChange(ReadOnlyMemory<byte> Key, bool IsDeleted, int Bytes);

/// <summary>A member in a configuration entry.</summary>
/// <param name="Id">The member's identity.</param>
/// <param name="Address">The member's address, as written by <see cref="RaftNodeOptions.FormatEndPoint"/>.</param>
/// <param name="Role">Whether the member votes.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record RaftLogMember(string Id, string Address, RaftMemberRole Role);

/// <summary>Converts a log on disk to <see cref="RaftLogEntry"/> objects.</summary>
internal static class LogDump
{
    public static IEnumerable<RaftLogEntry> Read(GroupRecords log, string group, long first, long last)
    {
        var name = Encoding.UTF8.GetBytes(group);
        return log.Entries.Where(record => record.Index >= first && record.Index <= last).Select(record => Read(record, name, record.Index <= log.Committed));
    }

    private static RaftLogEntry Read(LogRecord record, byte[] group, bool isCommitted)
    {
        var read = record.ReadPayload();
        var entry = new RaftLogEntry
        {
            Index = record.Index,
            Term = record.Term,
            Kind = read is null ? "damaged" : record.PayloadBytes == 0 ? "empty" : "other",
            Bytes = record.PayloadBytes,
            Committed = isCommitted,
            Problem = read is null ? "its checksum is wrong" : null,
        };
        if (read is not { IsEmpty: false } payload)
            return entry;
        try
        {
            if (ConfigurationFormat.IsConfiguration(payload.Span))
                return WithMembers(entry, payload, group);
            return payload.Span[0] == EntryFormat.Version ? WithCommands(entry, payload, group) : entry;
        }
        catch (LogFormatException e)
        {
            return entry with { Kind = "damaged", Problem = $"its checksum is correct, but it cannot be read: {e.Message}" };
        }
    }

    private static RaftLogEntry WithMembers(RaftLogEntry entry, ReadOnlyMemory<byte> payload, byte[] group)
    {
        var format = new ConfigurationFormat(Encoding.UTF8.GetString(group), address => address.ToString()!, address => new WrittenEndPoint(address));
        return entry with
        {
            Kind = "configuration",
            Members = [.. format.Decode(payload).Members.Select(member => new RaftLogMember(member.Id, member.EndPoint.ToString()!, member.Role))],
        };
    }

    private static RaftLogEntry WithCommands(RaftLogEntry entry, ReadOnlyMemory<byte> payload, byte[] group)
    {
        var cursor = new SpanCursor(payload);
        var header = EntryFormat.ReadHeader(ref cursor, group);
        var commands = new List<RaftLogCommand>();
        while (!cursor.AtEnd)
        {
            var effect = EffectFormat.Read(ref cursor);
            var changes = new List<RaftLogChange>();
            for (var left = effect.Changes; left > 0; left--)
            {
                var change = EffectFormat.ReadChange(ref cursor, effect.Kind);
                changes.Add(new RaftLogChange(change.Key, change.Kind == EffectFormat.Deleted, change.Bytes.Length));
            }

            if (effect.Kind != EffectKind.Sessions)
                commands.Add(ToCommand(effect, changes));
        }

        return entry with { Kind = "commands", Time = header.Time, Commands = commands };
    }

    private static RaftLogCommand ToCommand(in Effect effect, List<RaftLogChange> changes) => new(
        effect.Kind == EffectKind.SessionOpened ? "open-session" : "apply",
        effect.Session,
        effect.Sequence,
        Encoding.UTF8.GetString(effect.Table.Span),
        changes is [var first, ..] ? first.Key : default,
        ExpectedVersion: null,
        changes.Sum(change => change.Bytes))
    {
        Result = NameOf(effect),
        Changes = changes,
    };

    private static string NameOf(in Effect effect) => effect.Kind switch
    {
        EffectKind.SessionOpened => "open-session",
        EffectKind.SessionUnknown => "unknown-session",
        _ => StoredResult.Decode(effect.StoredResult).Status switch
        {
            CommandStatus.Ok => "applied",
            CommandStatus.VersionMismatch => "version-mismatch",
            CommandStatus.Rejected => "rejected",
            _ => "failed",
        },
    };

    /// <summary>An address as text. Only the transport that wrote it can parse it.</summary>
    private sealed class WrittenEndPoint(string text) : EndPoint
    {
        public override string ToString() => text;
    }
}
