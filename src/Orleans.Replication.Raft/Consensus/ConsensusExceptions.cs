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
