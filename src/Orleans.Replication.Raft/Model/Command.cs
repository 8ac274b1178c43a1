namespace Orleans.Replication.Raft;

/// <summary>One change to the replicated state, proposed to a group.</summary>
/// <param name="Table">The name of the <see cref="IReplicatedTable"/> that runs the command.</param>
/// <param name="Key">The key of the record to change; at most 64 KiB.</param>
/// <param name="Payload">The request, in a format that the table defines. Do not change these bytes before the proposal's task has completed.</param>
/// <param name="ExpectedVersion">
/// The version that the record must have. 0: the record must not exist. Null: no condition. If the condition fails, the command changes nothing and returns <see
/// cref="CommandStatus.VersionMismatch"/>.
/// </param>
public readonly record struct Command(string Table, ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Payload, long? ExpectedVersion = null)
{
    /// <summary>True if the caller knows that the data does not grow. A nearly full disk accepts such a command.</summary>
    internal bool AddsNoData { get; init; }

    /// <summary>
    /// The payload of the <see cref="Model.Postponed"/> answer to the last attempt; empty for the first.
    /// </summary>
    internal ReadOnlyMemory<byte> Ticket { get; init; }

    /// <summary>How long its caller has waited already. That counts for the time limit.</summary>
    internal TimeSpan Waited { get; init; }

    /// <summary>The command is not sent or run after this token is cancelled. A job on a leader sets it (SAFETY 27).</summary>
    internal CancellationToken LeadershipEnded { get; init; }
}

/// <summary>The outcome of a command that was committed and applied.</summary>
/// <param name="Status">How the command ended.</param>
/// <param name="Version">
/// The version of the command's record after the command; 0 if the record does not exist. A record's version is the <see cref="CommandContext.Index"/> of the command that wrote
/// it. So the versions of one key always increase, even if the record is deleted and created again.
/// </param>
/// <param name="Payload">The table's response.</param>
public readonly record struct CommandResult(CommandStatus Status, long Version, ReadOnlyMemory<byte> Payload);

/// <summary>How a command ended.</summary>
public enum CommandStatus
{
    /// <summary>The command was applied.</summary>
    Ok = 0,

    /// <summary>The record did not have the expected version. Nothing was changed.</summary>
    VersionMismatch = 1,

    /// <summary>The table rejected the command. Nothing was changed. The payload contains the reason, in a format that the table defines.</summary>
    Rejected = 2,

    /// <summary>
    /// The leader could not run the command. Nothing was changed.
    /// <see cref="RaftGroup.ProposeAsync(Command, CancellationToken)"/> throws a <see cref="CommandFailedException"/>.
    /// </summary>
    Failed = 3,
}
