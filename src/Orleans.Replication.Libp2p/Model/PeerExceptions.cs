namespace Orleans.Replication.Libp2p;

/// <summary>No address of the peer led to a secured connection. The inner exception contains the error of each address.</summary>
internal sealed class DialFailedException : Libp2pException
{
    internal DialFailedException(PeerId peer, string message, Exception? innerException = null)
        : base(message, innerException) => Peer = peer;

    /// <summary>The peer that was dialled.</summary>
    public PeerId Peer { get; }
}

/// <summary>
/// The host has no connection with a peer that it keeps dialling in the background. Nothing was sent. Retry when the peer is connected again.
/// </summary>
internal sealed class PeerNotConnectedException : Libp2pException
{
    internal PeerNotConnectedException(PeerId peer, Exception? innerException = null)
        : base($"Peer {peer} is not connected. The host continues to dial it in the background.", innerException) => Peer = peer;

    /// <summary>The peer that is not connected.</summary>
    public PeerId Peer { get; }
}

/// <summary>
/// The peer that answered has another id than the dialled peer. With Noise, it has not learned the identity of this host. With TLS, it may have.
/// </summary>
internal sealed class PeerIdMismatchException : Libp2pException
{
    internal PeerIdMismatchException(PeerId expected, PeerId actual)
        : base($"Dialled peer {expected}, but the peer that answered is {actual}. Correct the address or the peer id in the configuration. If both are right, two processes use the same identity key: create a separate key for each.")
    {
        Expected = expected;
        Actual = actual;
    }

    /// <summary>The peer that was dialled.</summary>
    public PeerId Expected { get; }

    /// <summary>The peer that answered.</summary>
    public PeerId Actual { get; }
}

/// <summary>The dialled peer answered and proved its id, but refused the connection. No data was sent to it.</summary>
public sealed class PeerRefusedException : Libp2pException
{
    internal PeerRefusedException(PeerId peer, uint code, Exception innerException)
        : base($"Peer {peer} refuses the connection: {Reason(code)} (0x{code:x}).", innerException)
    {
        Peer = peer;
        Code = code;
    }

    /// <summary>The peer that was dialled.</summary>
    public PeerId Peer { get; }

    /// <summary>The peer's reason, one of libp2p's connection error codes; 0 when it sent none.</summary>
    public uint Code { get; }

    private static string Reason(uint code) => code switch
    {
        0x1002 => "it has reached a connection limit",
        0x1003 => "it receives too many dials",
        0x1008 => "it does not allow this peer",
        _ => "it closed the connection immediately",
    };
}
