using Orleans.Replication.Raft;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Model;

/// <summary>Translates the exceptions of the Raft package to <see cref="ReplicationException"/>s, which silos and clients can deserialize. The new exception keeps the information whether something was written.</summary>
internal static class RaftErrors
{
    /// <summary>Creates the exception for callers of replicated state.</summary>
    public static ReplicationException Translate(RaftException error) => error switch
    {
        GroupDiskFullException => new ReplicationDiskFullException(error.Message),
        GroupBusyException => new ReplicationBusyException(error.Message),
        GroupUnavailableException => new ReplicationUnavailableException(error.Message),
        OutcomeUnknownException => new ReplicationOutcomeUnknownException(error.Message),
        CommandFailedException failed => DuplicateRefusal.ToError(failed),
        RaftStorageException => new ReplicationConfigurationException(error.Message, error),
        _ => new ReplicationOutcomeUnknownException($"{error.GetType().Name}: {error.Message}"),
    };

    /// <summary>Creates the exception for a caller that reads the replica of this silo; null when the caller receives the original exception.</summary>
    public static ReplicationException? OfRead(Exception error, string group) => error switch
    {
        RaftException raft => Translate(raft),
        ObjectDisposedException => new ReplicationUnavailableException($"Group '{group}' is stopping on this silo."),
        UnreadableStateException => new ReplicationConfigurationException(error.Message, error.InnerException),
        _ => null,
    };
}
