using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// The stream was reset: both directions ended immediately, and data that was not sent or not read is lost. It is unknown how much of the written
/// data has reached the peer. The connection and its other streams are not affected.
/// </summary>
public sealed class StreamResetException : ConnectionResetException
{
    /// <summary>Creates the exception.</summary>
    /// <param name="code">The error code of the reset; 0 when there was none.</param>
    /// <param name="isRemote">True when the peer reset the stream; false when this side did.</param>
    public StreamResetException(uint code, bool isRemote)
        : base($"The stream was reset by {(isRemote ? "the peer" : "this side")} (code 0x{code:x}).")
    {
        Code = code;
        IsRemote = isRemote;
    }

    /// <summary>The error code of the reset; 0 when there was none.</summary>
    public uint Code { get; }

    /// <summary>True when the peer reset the stream; false when this side did.</summary>
    public bool IsRemote { get; }
}
