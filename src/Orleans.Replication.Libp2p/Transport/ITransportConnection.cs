using System.IO.Pipelines;
using System.Net;

namespace Orleans.Replication.Libp2p.Transport;

/// <summary>A connection with a peer that is not secured yet: a TCP socket, or a stream through a relay.</summary>
internal interface ITransportConnection : IDuplexPipe, IDisposable
{
    /// <summary>The address of the remote peer, without its peer id.</summary>
    Multiaddr RemoteAddress { get; }

    /// <summary>The remote IP address, for the limits per address. For a stream through a relay, it is the address of the relay.</summary>
    IPAddress RemoteIPAddress { get; }

    /// <summary>The local port of the socket; 0 for a stream through a relay.</summary>
    int LocalPort => 0;

    /// <summary>The limits of the relay; null without a relay, and when the relay has no limits.</summary>
    RelayLimits? Limits => null;

    /// <summary>The number of bytes that have arrived, complete frames or not; always 0 if they are not counted.</summary>
    long ReceivedBytes => 0;

    /// <summary>Waits until the remote peer has sent data or has closed the connection.</summary>
    ValueTask WaitForDataAsync(CancellationToken cancellationToken);

    /// <summary>Called before the disposal when the peer no longer answers. Data that was not sent yet is then dropped.</summary>
    void Abandon()
    {
    }
}
