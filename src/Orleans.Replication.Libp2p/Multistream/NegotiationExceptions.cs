namespace Orleans.Replication.Libp2p;

/// <summary>The remote peer violated multistream-select 1.0, or closed the connection before a protocol was negotiated.</summary>
internal sealed class NegotiationFailedException : Libp2pException
{
    internal NegotiationFailedException(string message, Exception? innerException = null)
        : base(message, innerException)
    {
    }
}

/// <summary>
/// The remote peer supports none of the proposed protocols, or does not allow this peer to use them. Data that was already written to the stream was
/// discarded.
/// </summary>
public sealed class UnsupportedProtocolException : Libp2pException
{
    internal UnsupportedProtocolException(IReadOnlyList<ProtocolId> proposed)
        : base($"The remote peer does not support {string.Join(" or ", proposed)} for this peer.") => Proposed = proposed;

    /// <summary>The proposed protocols, in order.</summary>
    public IReadOnlyList<ProtocolId> Proposed { get; }
}
