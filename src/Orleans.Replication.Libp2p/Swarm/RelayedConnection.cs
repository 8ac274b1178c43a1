using System.IO.Pipelines;
using System.Net;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>A stream through a relay to another peer, before it is secured. The relay copies the data of the two peers.</summary>
/// <param name="stream">The stream to the relay, after the messages of the relay protocol.</param>
/// <param name="limits">The limits of the relay; null when it has none.</param>
internal sealed class RelayedConnection(Libp2pStream stream, RelayLimits? limits) : ITransportConnection
{
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public PipeReader Input => stream.Input;

    public PipeWriter Output => stream.Output;

    public Multiaddr RemoteAddress { get; } = stream.Connection.RemoteAddress.WithPeerId(stream.RemotePeer).Encapsulate(Circuit);

    public IPAddress RemoteIPAddress => stream.Connection.RemoteIPAddress;

    public RelayLimits? Limits { get; } = limits;

    /// <summary>Completes when the connection is disposed.</summary>
    internal Task Ended => _ended.Task;

    /// <summary>The part of an address between the relay and the peer: <c>/p2p-circuit</c>.</summary>
    internal static Multiaddr Circuit { get; } = Multiaddr.Parse("/p2p-circuit");

    public async ValueTask WaitForDataAsync(CancellationToken cancellationToken)
    {
        var result = await Input.ReadAsync(cancellationToken).ConfigureAwait(false);
        Input.AdvanceTo(result.Buffer.Start); // The next read returns the same data.
    }

    public void Dispose()
    {
        stream.Dispose();
        _ended.TrySetResult();
    }
}
