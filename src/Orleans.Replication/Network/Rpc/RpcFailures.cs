using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Rpc;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Network.Rpc;

/// <summary>The request failed for a known reason, which is reported to the caller.</summary>
internal sealed class RpcException(FailureKind kind, string message) : Exception(message)
{
    /// <summary>The reason.</summary>
    public FailureKind Kind => kind;

    /// <summary>True for a refusal that a healthy cluster has too. It causes no warning.</summary>
    public bool IsRoutine { get; init; }
}

/// <summary>Translates exceptions to failures in responses. The failure still shows whether something was written.</summary>
internal static class RpcFailures
{
    /// <summary>True if the exception can occur in normal operation.</summary>
    public static bool IsExpected(Exception error) => error is RpcException or ReplicationException or RaftException or UnreadableStateException or ObjectDisposedException or ArgumentException;

    /// <summary>Creates the failure for the caller.</summary>
    /// <param name="error">The exception.</param>
    /// <param name="mayHaveChanged">True if a change may have started.</param>
    public static Failure Describe(Exception error, bool mayHaveChanged)
    {
        return error switch
        {
            RpcException refused => Failed(refused.Kind),
            ReplicaElsewhereException elsewhere => new Failure { Kind = FailureKind.Unavailable, Message = error.Message, Members = { elsewhere.Silos } },
            ReplicationDiskFullException => Failed(FailureKind.DiskFull),
            OperationRejectedException => Failed(FailureKind.Rejected),
            ReplicationBusyException => Failed(FailureKind.Busy),
            ReplicationUnavailableException => Failed(FailureKind.Unavailable),
            ReplicationOutcomeUnknownException => Failed(FailureKind.OutcomeUnknown),
            VersionNotKeptException gone => Failed(FailureKind.NotKept, gone.OldestVersion),
            ReplicationConfigurationException or UnreadableStateException => Failed(FailureKind.Unreadable),
            MembershipChangeException change => Failed(KindOf(change.Reason)),
            RaftException raft => Describe(RaftErrors.Translate(raft), mayHaveChanged),
            ObjectDisposedException when !mayHaveChanged => new Failure { Kind = FailureKind.Unavailable, Message = "The silo is stopping." },
            ArgumentException => Failed(FailureKind.Invalid),
            _ => new Failure { Kind = mayHaveChanged ? FailureKind.OutcomeUnknown : FailureKind.Unavailable, Message = $"{error.GetType().Name}: {error.Message}" },
        };

        Failure Failed(FailureKind kind, long version = 0) => new()
        {
            Kind = kind,
            Message = error.Message,
            Version = version,
            Code = (int)RefusalCodes.Of(error),
            Index = (error as DuplicateKeyException)?.Index ?? "",
        };
    }

    private static FailureKind KindOf(MembershipChangeRefusal reason) => reason switch
    {
        MembershipChangeRefusal.ChangePending or MembershipChangeRefusal.Lagging or MembershipChangeRefusal.NoMajority => FailureKind.Unavailable,
        MembershipChangeRefusal.NoMember => FailureKind.Invalid,
        _ => FailureKind.Rejected,
    };
}
