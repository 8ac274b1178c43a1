using Orleans.Replication.Groups;
using Orleans.Replication.Raft;

namespace Orleans.Replication.ProviderSupport;

/// <summary>The write with which a load changes only the version of a record, so that late writes are refused.</summary>
internal static class LoadFence
{
    /// <summary>How often a load reads and fences while others change the record.</summary>
    public const int MaxAttempts = 8;

    /// <summary>Repeats the command once after an unknown outcome, so that a load survives the move of a replica.</summary>
    /// <returns>The new version; null if the caller must read again.</returns>
    public static async Task<long?> TryWriteAsync(IGroupClient group, Command command, CancellationToken cancellationToken)
    {
        CommandResult result;
        try
        {
            result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationOutcomeUnknownException)
        {
            result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        }

        return result.Status == CommandStatus.Ok ? result.Version : null;
    }
}
