using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft;

/// <summary>The base class of this package's exceptions.</summary>
public abstract class RaftException : Exception
{
    private protected RaftException(string message, Exception? innerException = null) : base(message, innerException)
    {
    }
}

/// <summary>The group could not serve the call: there was no leader or no quorum, a queue was full, or the replica was out of service. Nothing was written, so it is safe to retry.</summary>
public class GroupUnavailableException(string message, Exception? innerException = null) : RaftException(message, innerException);

/// <summary>
/// Too many writes are waiting on this member (<see cref="RaftOptions.MaxQueuedProposals"/>, <see cref="RaftOptions.MaxQueuedBytes"/>). Nothing was written. Retry with an
/// increasing delay.
/// </summary>
public sealed class GroupBusyException(string message, Exception? innerException = null) : GroupUnavailableException(message, innerException);

/// <summary>
/// The group's disks are nearly full (<see cref="RaftOptions.MinFreeDiskBytes"/>), and the command needs space. Nothing was written. Delete data or add space, then retry. Reads
/// and deletions still work.
/// </summary>
public sealed class GroupDiskFullException(string message, Exception? innerException = null) : GroupUnavailableException(message, innerException);

/// <summary>The time limit passed after the command may have entered the log. The command may be applied already, or later, or never. It will not be applied twice.</summary>
public sealed class OutcomeUnknownException(string message, Exception? innerException = null) : RaftException(message, innerException)
{
    /// <summary>True if no leader was lost while it ran the command. Otherwise a repetition may end the next leader too.</summary>
    internal bool MayRepeat { get; init; }
}

/// <summary>The leader could not run the command, because the table threw an exception or took too long. Nothing was written. A retry fails again until the cause is removed.</summary>
public sealed class CommandFailedException(string message, Exception? innerException = null) : RaftException(message, innerException)
{
    /// <summary>The code of a guard's refusal; 0 for other failures.</summary>
    internal int Code { get; init; }

    /// <summary>The leader's own text, as it is in the message.</summary>
    internal string Reason { get; private init; } = "";

    /// <summary>Creates the error from the payload of a result with <see cref="CommandStatus.Failed"/>.</summary>
    internal static CommandFailedException Of(string group, ReadOnlyMemory<byte> reason, int code)
    {
        var text = System.Text.Encoding.UTF8.GetString(reason.Span);
        return new($"The leader of group '{group}' could not run the command. {text} Nothing was written.") { Code = code, Reason = text };
    }
}

/// <summary>A data folder cannot be used: it is damaged or in use, has an unknown version, or belongs to another cluster, group or member. Nothing in the folder was changed.</summary>
public sealed class RaftStorageException(string message, Exception? innerException = null) : RaftException(message, innerException)
{
    /// <summary>
    /// True if the files are damaged: then the member's peers can restore the data (<see cref="RaftOptions.OnDamage"/>). False if the folder is in use, has an unknown version, or
    /// belongs to another cluster, group or member.
    /// </summary>
    public bool IsDamage { get; private init; }

    /// <summary>Which files are damaged, as far as an undo of their quarantine needs to know.</summary>
    internal DamageCode Code { get; private init; }

    /// <summary>True if newer software has written the data. It must not be reported as damaged.</summary>
    internal bool IsNewer { get; private init; }

    /// <summary>Creates an exception with <see cref="IsNewer"/> set.</summary>
    internal static RaftStorageException Newer(string what, long version, int newest) => new(
        $"{what} has format version {version}, so a newer release of Orleans.Replication wrote it. This software supports "
        + $"versions up to {newest}. Nothing was changed. Keep the data, and use a newer release.")
    { IsNewer = true };

    /// <summary>Creates an exception with <see cref="IsDamage"/> set.</summary>
    internal static RaftStorageException Damage(string message, Exception? innerException = null) => new(message, innerException) { IsDamage = true };

    /// <inheritdoc cref="Damage(string, Exception?)"/>
    internal static RaftStorageException Damage(DamageCode code, string message, Exception? innerException = null) =>
        new(message, innerException) { IsDamage = true, Code = code };
}
