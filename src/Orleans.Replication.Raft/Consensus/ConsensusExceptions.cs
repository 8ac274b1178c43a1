using System.Text.Json;

namespace Orleans.Replication.Raft;

/// <summary>There is no state to read, because no change was committed yet.</summary>
public sealed class NoStateException(string message, Exception? innerException = null) : RaftException(message, innerException);

/// <summary>An operation threw an exception, and there was no rollback since then. The state cannot be read or changed until a rollback.</summary>
public sealed class InconsistentConsensusException(string message, Exception? innerException = null) : RaftException(message, innerException)
{
    /// <summary>The newest revision, which can be used for a rollback; 0 if there is none.</summary>
    public required long Revision { get; init; }

    /// <summary>The type and the message of the exception.</summary>
    public required string Failure { get; init; }
}

/// <summary>The requested revision does not exist, or is not kept any more.</summary>
public sealed class RevisionNotKeptException(string message, Exception? innerException = null) : RaftException(message, innerException)
{
    /// <summary>The requested revision.</summary>
    public required long Revision { get; init; }

    /// <summary>The oldest revision that is kept; 0 if there is none.</summary>
    public required long OldestRevision { get; init; }
}

/// <summary>
/// An agreed state does not fit the classes of this member. If a commit throws this, <b>its change was made</b>: do not
/// repeat it.
/// </summary>
public sealed class UnreadableRevisionException(string message, Exception? innerException = null) : JsonException(
    message, (innerException as JsonException)?.Path, (innerException as JsonException)?.LineNumber,
    (innerException as JsonException)?.BytePositionInLine, innerException)
{
    /// <summary>The revision that cannot be read. A subscription can resume after it.</summary>
    public required long Revision { get; init; }
}
