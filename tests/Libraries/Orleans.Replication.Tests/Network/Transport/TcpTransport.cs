using System.Collections.Concurrent;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>A transport over plain TCP, with a socket for each stream. It believes the peer ids that it receives, and encrypts nothing: it is for tests only.</summary>
/// <param name="address">The address of this silo, such as <c>/ip4/127.0.0.1/tcp/4001/p2p/12D3KooW…</c>.</param>
internal sealed class TcpTransport(string address) : ISiloTransport
{
    /// <summary>The protocol of the streams that only show that a peer is there.</summary>
    private const string Presence = "presence";

    private readonly TcpListener _listener = new(Parse(address));
    private readonly ConcurrentDictionary<string, string> _addresses = new();
    private readonly ConcurrentDictionary<string, bool> _kept = new();
    private readonly Dictionary<TcpStream, string> _open = [];
    private readonly Dictionary<string, (Func<string, bool> Allow, Func<string, ConnectionContext, Task> Serve)> _protocols =
        new() { [Presence] = (_ => true, (_, stream) => stream.Transport.Input.ReadAsync().AsTask()) };
    private Func<string, bool> _allowPeer = _ => false;

    public event Action<string>? PeerConnected;
    public event Action<string>? PeerDisconnected;

    public string PeerId { get; } = address.Split('/')[^1];

    public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) => _protocols.Add(protocol, (allowPeer, serve));

    public Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken)
    {
        _allowPeer = allowPeer;
        try
        {
            _listener.Start();
        }
        catch (SocketException error)
        {
            throw new ReplicationConfigurationException($"Cannot listen on {address}.", error);
        }

        _ = AcceptAsync();
        return Task.CompletedTask;
    }

    public async ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken)
    {
        if (!_addresses.TryGetValue(peerId, out var known))
            throw new IOException($"No address of {peerId} is known.");
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(Parse(known), cancellationToken);
            await socket.SendAsync(Encoding.UTF8.GetBytes($"{PeerId} {protocol}\n"), cancellationToken);
            return await ReadLineAsync(socket, cancellationToken) == peerId ? Add(peerId, socket) : throw new IOException($"{peerId} does not accept the stream.");
        }
        catch (SocketException error)
        {
            socket.Dispose();
            throw new IOException($"{peerId} cannot be reached.", error);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    public IReadOnlyList<string> GetAddresses(string peerId) => peerId == PeerId ? [address] : _addresses.TryGetValue(peerId, out var known) ? [known] : [];

    public void KeepConnected(string peerId, IReadOnlyList<string> addresses)
    {
        if (addresses.Count > 0)
            _addresses[peerId] = addresses[0];
        if (_kept.TryAdd(peerId, true))
            _ = KeepAsync(peerId);
    }

    public void StopKeepingConnected(string peerId) => _kept.TryRemove(peerId, out _);

    public bool IsConnected(string peerId)
    {
        lock (_open)
            return _open.ContainsValue(peerId);
    }

    public Task DisconnectAsync(string peerId)
    {
        TcpStream[] streams;
        lock (_open)
            streams = [.. _open.Where(stream => stream.Value == peerId).Select(stream => stream.Key)];
        foreach (var stream in streams)
            stream.Abort();
        return Task.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        _listener.Dispose();
        _kept.Clear();
        string[] peers;
        lock (_open)
            peers = [.. _open.Values];
        foreach (var peer in peers)
            await DisconnectAsync(peer);
    }

    private static IPEndPoint Parse(string address) => new(IPAddress.Parse(address.Split('/')[2]), int.Parse(address.Split('/')[4]));

    private async Task KeepAsync(string peerId)
    {
        for (; _kept.ContainsKey(peerId); await Task.Delay(50))
        {
            try
            {
                await using var stream = await ConnectAsync(peerId, Presence, default);
                await stream.Transport.Input.ReadAsync();
            }
            catch (IOException)
            {
                // The next round dials again.
            }
        }
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
                _ = AnswerAsync(await _listener.AcceptSocketAsync());
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            // The transport has stopped.
        }
    }

    private async Task AnswerAsync(Socket socket)
    {
        using var closing = socket;
        var hello = (await ReadLineAsync(socket, default)).Split(' ');
        if (hello is not [var peer, var id] || !_allowPeer(peer) || !_protocols.TryGetValue(id, out var protocol) || !protocol.Allow(peer))
            return;
        await socket.SendAsync(Encoding.UTF8.GetBytes($"{PeerId}\n"));
        await using var stream = Add(peer, socket);
        await protocol.Serve(peer, stream);
    }

    /// <returns>The line; what there was of it when the peer has closed the socket.</returns>
    private static async Task<string> ReadLineAsync(Socket socket, CancellationToken cancellationToken)
    {
        var line = new StringBuilder();
        for (var next = new byte[1]; await socket.ReceiveAsync(next, cancellationToken) == 1 && next[0] != '\n';)
            line.Append((char)next[0]);
        return line.ToString();
    }

    private TcpStream Add(string peerId, Socket socket)
    {
        var stream = new TcpStream(socket);
        lock (_open)
        {
            var isFirst = !_open.ContainsValue(peerId);
            _open.Add(stream, peerId);
            if (isFirst)
                PeerConnected?.Invoke(peerId);
        }

        stream.ConnectionClosed.Register(() =>
        {
            lock (_open)
            {
                if (_open.Remove(stream) && !_open.ContainsValue(peerId))
                    PeerDisconnected?.Invoke(peerId);
            }
        });
        return stream;
    }
}

/// <summary>A socket as a stream of a silo.</summary>
internal sealed class TcpStream : DefaultConnectionContext, IDuplexPipe
{
    private readonly Socket _socket;
    private readonly Pipe _received = new();
    private readonly CancellationTokenSource _closed = new();
    private int _openDirections = 2;

    public TcpStream(Socket socket)
    {
        _socket = socket;
        Output = PipeWriter.Create(new Sender(socket, EndDirection), new(minimumBufferSize: 64 * 1024));
        (Transport, ConnectionClosed) = (this, _closed.Token);
        _ = ReceiveAsync();
    }

    public PipeReader Input => _received.Reader;

    public PipeWriter Output { get; }

    public override void Abort(ConnectionAbortedException abortReason)
    {
        _socket.Close(timeout: 0); // Sends a reset.
        _closed.Cancel();
    }

    public override async ValueTask DisposeAsync()
    {
        if (_socket.Connected)
            await Output.CompleteAsync();
        _socket.Dispose(); // Sends what was written.
        await _closed.CancelAsync();
        await base.DisposeAsync();
    }

    private async Task ReceiveAsync()
    {
        try
        {
            while (await _socket.ReceiveAsync(_received.Writer.GetMemory()) is > 0 and var bytes)
            {
                _received.Writer.Advance(bytes);
                await _received.Writer.FlushAsync();
            }

            await _received.Writer.CompleteAsync();
            EndDirection();
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            await _received.Writer.CompleteAsync(new IOException("The stream was aborted.", error));
            Abort();
        }
    }

    private void EndDirection()
    {
        if (Interlocked.Decrement(ref _openDirections) == 0)
            _ = _closed.CancelAsync();
    }

    /// <summary>Closing it ends only the sending direction.</summary>
    private sealed class Sender(Socket socket, Action onEnd) : NetworkStream(socket, ownsSocket: false)
    {
        protected override void Dispose(bool disposing)
        {
            if (Socket.Connected)
            {
                Socket.Shutdown(SocketShutdown.Send);
                onEnd();
            }

            base.Dispose(disposing);
        }
    }
}
