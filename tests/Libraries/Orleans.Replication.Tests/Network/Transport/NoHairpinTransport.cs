using System.Net;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>A transport that cannot reach its own port.</summary>
internal sealed class NoHairpinTransport(ISiloTransport inner, int ownPort) : ISiloTransport
{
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

    public ValueTask<string> FindPeerAsync(IPEndPoint endPoint, CancellationToken cancellationToken) =>
        endPoint.Port == ownPort ? throw new IOException("No answer.") : inner.FindPeerAsync(endPoint, cancellationToken);

    public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) =>
        inner.Serve(protocol, allowPeer, serve);

    public Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken) => inner.StartAsync(allowPeer, cancellationToken);

    public ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken) =>
        inner.ConnectAsync(peerId, protocol, cancellationToken);

    public IReadOnlyList<string> GetAddresses(string peerId) => inner.GetAddresses(peerId);

    public void KeepConnected(string peerId, IReadOnlyList<string> addresses) => inner.KeepConnected(peerId, addresses);

    public void StopKeepingConnected(string peerId) => inner.StopKeepingConnected(peerId);

    public bool IsConnected(string peerId) => inner.IsConnected(peerId);

    public Task DisconnectAsync(string peerId) => inner.DisconnectAsync(peerId);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
