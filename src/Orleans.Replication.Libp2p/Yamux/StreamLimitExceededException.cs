namespace Orleans.Replication.Libp2p;

/// <summary>The connection has <see cref="YamuxOptions.MaxOutboundStreams"/> open streams. Nothing was opened.</summary>
/// <param name="limit">The limit that is reached.</param>
internal sealed class StreamLimitExceededException(int limit) : Libp2pException(
    $"The limit {nameof(YamuxOptions.MaxOutboundStreams)} = {limit} is reached. "
    + "Close connections or streams that are not needed, or raise the limit in the options.")
{
    /// <summary>The limit that is reached.</summary>
    public int Limit { get; } = limit;
}
