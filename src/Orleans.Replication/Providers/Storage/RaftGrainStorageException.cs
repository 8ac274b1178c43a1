using Orleans.Replication;

namespace Orleans.Storage;

/// <summary>
/// An operation of grain storage failed. The state and the etag of the activation are unchanged. For a conflict between two writers, an
/// <see cref="InconsistentStateException"/> is thrown instead.
/// </summary>
[Serializable]
[GenerateSerializer]
public sealed class RaftGrainStorageException : Exception
{
    /// <summary>Creates the exception.</summary>
    public RaftGrainStorageException()
    {
    }

    /// <summary>Creates the exception.</summary>
    public RaftGrainStorageException(string message) : base(message)
    {
    }

    /// <summary>Creates the exception.</summary>
    public RaftGrainStorageException(string message, Exception? innerException) : base(message, innerException) =>
        OutcomeUnknown = innerException is ReplicationOutcomeUnknownException;

    /// <summary>
    /// True if the record may have been written although the call failed, for example after a timeout. The record is written at most once. If it was written, the etag of this activation is stale, and its
    /// next write throws an <see cref="InconsistentStateException"/>. To find out, read the state again. False if nothing was written. Then a retry is safe.
    /// </summary>
    [Id(0)]
    public bool OutcomeUnknown { get; private set; }
}
