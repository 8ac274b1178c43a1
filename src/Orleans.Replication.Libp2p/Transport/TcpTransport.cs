using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Libp2p.Diagnostics;

namespace Orleans.Replication.Libp2p.Transport;

/// <summary>
/// A connected TCP socket as a duplex pipe. Each read receives into a large buffer, and each flush sends all buffered data. Socket errors are
/// converted to <see cref="ConnectionResetException"/>.
/// </summary>
/// <remarks>Dispose it only when no read or write is running, because the buffers return to the pool.</remarks>
internal sealed class SocketConnection : ITransportConnection
{
    /// <summary>Large enough for a whole Noise frame of 65,537 bytes and most of the next one.</summary>
    private const int ReceiveBufferBytes = 128 * 1024;

    /// <summary>Minimum free space for a receive. With less, the unconsumed bytes are first moved to the start of the buffer.</summary>
    private const int MinReceiveBytes = 64 * 1024;
    private const int SendBufferBytes = 16 * 1024;

    /// <summary>
    /// Maximum number of bytes in the kernel that were not sent yet. Beyond it, sending waits, so that a heartbeat can overtake a large transfer of another stream. By default, the kernel takes up to 4 MiB.
    /// On a link of 20 Mbit/s, a heartbeat then waited for 415 ms, and with this limit for 138 ms.
    /// </summary>
    private const int MaxUnsentBytes = 128 * 1024;

    // From tcp.h of Linux.
    private const int TcpLevel = 6;
    private const int TcpNotSentLowAt = 25;

    private readonly Socket _socket;
    private readonly Reader _reader;

    /// <param name="socket">The socket. The connection takes ownership of it.</param>
    /// <param name="count">Counts the sent and received bytes.</param>
    internal SocketConnection(Socket socket, TransferCount? count = null)
    {
        _socket = socket;
        LimitUnsentBytes(socket);
        count ??= new TransferCount();
        _reader = new Reader(socket, count);
        Output = new Writer(socket, count);
    }

    public PipeReader Input => _reader;

    public long ReceivedBytes => _reader.ReceivedBytes;

    public PipeWriter Output { get; }

    /// <exception cref="SocketException">The socket is already closed.</exception>
    public Multiaddr RemoteAddress => Multiaddr.FromTcp((IPEndPoint)_socket.RemoteEndPoint!);

    /// <exception cref="SocketException">The socket is already closed.</exception>
    public IPAddress RemoteIPAddress => ((IPEndPoint)_socket.RemoteEndPoint!).Address;

    /// <exception cref="SocketException">The socket is already closed.</exception>
    public int LocalPort => ((IPEndPoint)_socket.LocalEndPoint!).Port;

    /// <summary>
    /// Makes the disposal reset the connection. After a normal close, the kernel would repeat the last data for minutes, and
    /// refuse a new connection between the same ports. A hole punch needs these ports.
    /// </summary>
    public void Abandon()
    {
        try
        {
            _socket.LingerState = new LingerOption(enable: true, seconds: 0);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            // The socket is already closed.
        }
    }

    /// <summary>Waits without a receive buffer, so that a peer that sends nothing costs little memory.</summary>
    public async ValueTask WaitForDataAsync(CancellationToken cancellationToken) =>
        await _socket.ReceiveAsync(Memory<byte>.Empty, SocketFlags.None, cancellationToken).ConfigureAwait(false);

    /// <summary>Closes the socket immediately. Pending reads and writes fail.</summary>
    internal void Abort() => _socket.Dispose();

    public void Dispose()
    {
        _socket.Dispose();
        Input.Complete();
        Output.Complete();
    }

    private static void LimitUnsentBytes(Socket socket)
    {
        if (!OperatingSystem.IsLinux())
            return;
        try
        {
            socket.SetRawSocketOption(TcpLevel, TcpNotSentLowAt, BitConverter.GetBytes(MaxUnsentBytes));
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            // The socket is already closed, which the first read or write reports. Or the system does not have the option, which only delays heartbeats.
        }
    }

    private static ConnectionResetException Lost(Exception error) => new("The TCP connection was lost.", error);

    private sealed class Reader(Socket socket, TransferCount transferred) : ContiguousPipeReader<int>(ReceiveBufferBytes)
    {
        private long _receivedBytes;

        public long ReceivedBytes => Volatile.Read(ref _receivedBytes);

        protected override ValueTask<int> ReceiveAsync(CancellationToken cancellationToken) =>
            socket.ReceiveAsync(GetFree(MinReceiveBytes), SocketFlags.None, cancellationToken);

        protected override bool Take(int received)
        {
            Commit(received);
            transferred.AddReceived(received);
            Volatile.Write(ref _receivedBytes, _receivedBytes + received);
            return received > 0;
        }

        protected override Exception? Translate(Exception error) =>
            error is SocketException or ObjectDisposedException ? Lost(error) : null;
    }

    private sealed class Writer(Socket socket, TransferCount transferred) : ContiguousPipeWriter(SendBufferBytes)
    {
        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
        protected override async ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
        {
            try
            {
                while (!bytes.IsEmpty)
                {
                    var count = await socket.SendAsync(bytes, SocketFlags.None, cancellationToken).ConfigureAwait(false);
                    transferred.AddSent(count);
                    bytes = bytes[count..];
                }
            }
            catch (Exception error) when (error is SocketException or ObjectDisposedException)
            {
                throw Lost(error);
            }
        }
    }
}

/// <summary>
/// A listening TCP socket. When accepting a connection fails, the error is logged and accepting continues, until <see cref="Dispose"/>.
/// </summary>
internal sealed class TcpAcceptor : IDisposable
{
    private const int Backlog = 128;
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(100);

    private readonly Socket _socket;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;

    /// <exception cref="SocketException">The address cannot be bound.</exception>
    internal TcpAcceptor(IPEndPoint endPoint, TimeProvider time, ILogger logger)
    {
        _time = time;
        _logger = logger;
        _socket = new Socket(endPoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (endPoint.AddressFamily == AddressFamily.InterNetworkV6)
                _socket.DualMode = false; // /ip6 accepts only IPv6. IPv4 needs its own listen address.
            _socket.Bind(endPoint);
            _socket.Listen(Backlog);
            if (!OperatingSystem.IsWindows())
                _socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true); // Only now: no other process may listen on the port.
            EndPoint = (IPEndPoint)_socket.LocalEndPoint!;
        }
        catch
        {
            _socket.Dispose();
            throw;
        }
    }

    /// <summary>The listen address, with the actual port.</summary>
    internal Multiaddr Address => Multiaddr.FromTcp(EndPoint);

    /// <summary>The listen endpoint, with the actual port.</summary>
    internal IPEndPoint EndPoint { get; }

    public void Dispose() => _socket.Dispose();

    /// <summary>
    /// Accepts sockets until it is cancelled. <paramref name="onAccepted"/> takes ownership of each socket, and must not block or throw.
    /// </summary>
    internal async Task RunAsync(Action<Socket> onAccepted, CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            try
            {
                onAccepted(await _socket.AcceptAsync(cancellationToken).ConfigureAwait(false));
            }
            catch (Exception error) when (error is OperationCanceledException or ObjectDisposedException)
            {
                return;
            }
            catch (SocketException error)
            {
                // The peer has closed the connection already, or the process has no free file handles. The host must continue to listen in both
                // cases.
                Log.AcceptFailed(_logger, Address, error);
                await Task.Delay(PauseAfterFailure, _time, cancellationToken).ConfigureAwait(false);
            }
        }
    }
}

/// <summary>Connects TCP sockets, with NoDelay.</summary>
internal static class TcpDialer
{
    /// <param name="address">The remote address.</param>
    /// <param name="local">The listen endpoint of this host to dial from; null for a free port.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="SocketException">The address cannot be reached.</exception>
    internal static async Task<Socket> ConnectAsync(IPEndPoint address, IPEndPoint? local, CancellationToken cancellationToken)
    {
        var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            if (local is not null)
            {
                socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
                socket.Bind(local);
            }

            await socket.ConnectAsync(address, cancellationToken).ConfigureAwait(false);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
