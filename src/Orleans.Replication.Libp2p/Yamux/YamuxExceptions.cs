using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p.Yamux;

// Orleans sends the full name of an exception to other silos, so these types keep the namespace of the releases.
namespace Orleans.Replication.Libp2p;

/// <summary>The peer ended the session with a go-away whose code is not <see cref="YamuxErrorCode.Normal"/>.</summary>
internal sealed class YamuxGoAwayException(YamuxErrorCode code)
    : ConnectionResetException($"The peer ended the session: {code} (0x{(uint)code:x}).")
{
    public YamuxErrorCode Code { get; } = code;
}

/// <summary>The peer violated the yamux protocol, and the error affects the whole session. The session ended with a go-away.</summary>
internal sealed class YamuxProtocolException(string message) : ConnectionResetException(message);
