namespace Orleans.Replication.Groups;

/// <summary>Refuses a write on the leader, because an index cannot get the keys of the new state.</summary>
internal sealed class UnindexableStateException(string message, Exception? cause) : Exception(message, cause)
{
    /// <summary>
    /// The ticket of a write that only copies existing data, as a migration does. It is not refused: the index skips the
    /// state.
    /// </summary>
    public static readonly ReadOnlyMemory<byte> CopyTicket = new byte[] { 0 };

    /// <summary>True if this exception is the reason for which the leader has refused a command.</summary>
    public static bool HasCaused(OperationRejectedException refusal) =>
        refusal.Message.Contains($"{nameof(UnindexableStateException)}:", StringComparison.Ordinal);
}
