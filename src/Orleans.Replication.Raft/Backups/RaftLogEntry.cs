namespace Orleans.Replication.Raft.Backups;

/// <summary>An entry in the log of a stopped member, for display.</summary>
internal sealed record RaftLogEntry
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
/// <param name="Result">
/// <c>applied</c>, <c>version-mismatch</c>, <c>rejected</c>, <c>failed</c>, <c>open-session</c> or <c>unknown-session</c>.
/// Only <c>applied</c> commands change records.
/// </param>
/// <param name="Session">The id of the command's session; 0 for a command that opens a session.</param>
/// <param name="Sequence">The command's number in its session; a nonce for a command that opens a session.</param>
/// <param name="Table">The table that ran the command; empty for a command that opens a session.</param>
/// <param name="Changes">The records that the command changed.</param>
internal sealed record RaftLogCommand(string Result, ulong Session, ulong Sequence, string Table, IReadOnlyList<RaftLogChange> Changes);

/// <summary>A member in a configuration entry.</summary>
/// <param name="Id">The member's identity.</param>
/// <param name="Address">The member's address, as written by <see cref="RaftNodeOptions.FormatEndPoint"/>.</param>
/// <param name="Role">Whether the member votes.</param>
internal sealed record RaftLogMember(string Id, string Address, RaftMemberRole Role);
