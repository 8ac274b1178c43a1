using System.Diagnostics.CodeAnalysis;
using System.Net.Sockets;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Transport;
using Orleans.Replication.Libp2p.Yamux;
using Orleans.Replication.Nethermind.Library;

namespace Orleans.Replication.Nethermind.Connections;

/// <summary>A TCP connection, from its handshake to its end. Disposing of it closes it at once, from any thread.</summary>
[SuppressMessage("Usage", "CA2213", Justification = "The library may use the socket's buffers and the token after the end.")]
internal sealed class Connection(Socket socket, bool isDialer, Stack stack, Libp2pOptions options) : IDisposable
{
    private readonly SocketConnection _socket = new(socket);
    private readonly CancellationTokenSource _ended = new();
    private PipeChannel? _link;
    private int _isDisposed;

    /// <summary>Raised once, before the streams fail.</summary>
    public event Action? Closed;

    /// <summary>Valid after <see cref="HandshakeAsync"/>.</summary>
    public PeerId Peer { get; private set; }

    /// <summary>Valid after <see cref="HandshakeAsync"/>.</summary>
    public Muxer Muxer { get; private set; } = null!;

    /// <exception cref="SocketException">The socket is already closed.</exception>
    public Multiaddr RemoteAddress => field ??= _socket.RemoteAddress;

    public bool IsClosed => Volatile.Read(ref _isDisposed) != 0;

    public ValueTask WaitForDataAsync() => _socket.WaitForDataAsync(_ended.Token);

    /// <summary>Agrees on Noise, runs it, and agrees on Yamux. Dispose of the connection to cancel it.</summary>
    /// <param name="self">This peer.</param>
    /// <param name="expected">The dialled peer; null for any.</param>
    /// <exception cref="Libp2pException">The handshake has failed, or another peer has answered.</exception>
    [SuppressMessage("Design", "CA1031", Justification = "The library throws many types of exceptions for a bad handshake.")]
    public async Task HandshakeAsync(PeerId self, PeerId? expected)
    {
        try
        {
            _ = RemoteAddress; // A closed socket no longer has it.
            var raw = new PipeChannel(_socket.Input, _socket.Output, _ended.Token);
            await AgreeAsync(raw, stack.Security).ConfigureAwait(false);
            (var peer, _link) = await stack.SecureAsync(raw, isDialer).ConfigureAwait(false);
            Peer = PeerId.Parse(peer);
        }
        catch (Exception error)
        {
            throw new HandshakeFailedException($"The connection was not secured: {error.Message}", error);
        }

        if (expected is { } dialled && dialled != Peer)
            throw new PeerIdMismatchException(dialled, Peer); // The library does not compare.
        if (Peer == self)
            throw new HandshakeFailedException("The peer has the identity of this process.") { IsSelf = true };
        await AgreeAsync(_link, stack.Muxer).ConfigureAwait(false);
        Muxer = new Muxer(_link, isDialer, options.Limits.MaxInboundStreamsPerConnection);
    }

    /// <summary>Reports to the peer that it is not allowed, and waits until the connection is closed.</summary>
    public async Task RefuseAsync()
    {
        await _link!.WriteAsync(new(Muxer.Frame(FrameType.GoAway, FrameFlags.None, 0, (uint)YamuxErrorCode.Gated))).ConfigureAwait(false);
        while (!_link.HasEnded)
            await _link.ReadAsync(FrameHeader.Size).ConfigureAwait(false);
    }

    /// <summary>Runs the streams until the connection ends, and closes it.</summary>
    /// <inheritdoc cref="Muxer.RunAsync" path="/param"/>
    public async Task RunAsync(Action? onFirstFrame, Action<MuxedStream> onStream)
    {
        if (isDialer)
            Muxer.Ping(); // The answer shows that the peer allows this one.
        var watching = WatchAsync();
        await Muxer.RunAsync(stack, onFirstFrame, onStream).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Dispose();
        Muxer.Close();
        await watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) != 0)
            return;
        Closed?.Invoke();
        _socket.Abort();
        _ = _ended.CancelAsync();
    }

    private async Task AgreeAsync(PipeChannel channel, string protocol)
    {
        var isAgreed = isDialer
            ? await stack.ProposeAsync(channel, protocol).ConfigureAwait(false)
            : await stack.AnswerAsync(channel, [protocol]).ConfigureAwait(false) is not null;
        if (!isAgreed)
            throw new HandshakeFailedException($"The peer has not agreed on {protocol} in time, or has closed the connection.");
    }

    /// <summary>Closes the connection of a silent peer. Counts ticks, so that a pause of this process is not a silence.</summary>
    private async Task WatchAsync()
    {
        var (interval, timeout) = (options.Yamux.KeepAliveInterval, options.Yamux.KeepAliveTimeout);
        if (interval == Timeout.InfiniteTimeSpan)
            return;
        if (options.KeptPeerTimeout * 3 / 4 is { } tolerated && tolerated > timeout)
            timeout = tolerated;
        using var timer = new PeriodicTimer(interval);
        for (var (received, silence) = (0L, TimeSpan.Zero); silence < timeout; Muxer.Ping())
        {
            await timer.WaitForNextTickAsync(_ended.Token).ConfigureAwait(false);
            var now = _socket.ReceivedBytes;
            (received, silence) = (now, now == received ? silence + interval : TimeSpan.Zero);
        }

        Dispose();
    }
}
