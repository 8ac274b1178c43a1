using System.Collections.Concurrent;
using System.Net;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// A transport that has no streams with separated peers. Its connections stay, so streams work again as soon as a
/// separation ends. Each silo aborts the streams that it serves; that covers both directions.
/// </summary>
internal sealed class SeparableTransport(ISiloTransport inner, Func<string, bool> isSeparated) : ISiloTransport
{
    /// <summary>The streams that this silo serves, each with its peer.</summary>
    private readonly ConcurrentDictionary<ConnectionContext, string> _served = [];

    public event Action<string>? PeerConnected
    {
        add => inner.PeerConnected += value;
        remove => inner.PeerConnected -= value;
    }

    public event Action<string>? PeerDisconnected
    {
        add => inner.PeerDisconnected += value;
        remove => inner.PeerDisconnected -= value;
    }

    public string PeerId => inner.PeerId;

    public void AbortSeparatedStreams()
    {
        foreach (var (stream, _) in _served.Where(served => isSeparated(served.Value)))
            stream.Abort();
    }

    public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) =>
        inner.Serve(protocol, allowPeer, async (peer, stream) =>
        {
            // Add the stream before the check. Then a separation at the same moment cannot miss it.
            _served[stream] = peer;
            try
            {
                if (isSeparated(peer))
                    stream.Abort();
                else
                    await serve(peer, stream).ConfigureAwait(false);
            }
            finally
            {
                _served.TryRemove(stream, out _);
            }
        });

    public ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken) =>
        isSeparated(peerId)
            ? ValueTask.FromException<ConnectionContext>(new IOException($"The test has separated this silo from peer {peerId}."))
            : inner.ConnectAsync(peerId, protocol, cancellationToken);

    public Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken) =>
        inner.StartAsync(allowPeer, cancellationToken);

    public ValueTask<string> FindPeerAsync(IPEndPoint endPoint, CancellationToken cancellationToken) =>
        inner.FindPeerAsync(endPoint, cancellationToken);

    public IReadOnlyList<string> GetAddresses(string peerId) => inner.GetAddresses(peerId);

    public void KeepConnected(string peerId, IReadOnlyList<string> addresses) => inner.KeepConnected(peerId, addresses);

    public void StopKeepingConnected(string peerId) => inner.StopKeepingConnected(peerId);

    public bool IsConnected(string peerId) => inner.IsConnected(peerId);

    public Task DisconnectAsync(string peerId) => inner.DisconnectAsync(peerId);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
