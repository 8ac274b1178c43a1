using System.Runtime.CompilerServices;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// Sends one kind of requests of one group to one peer, over a <see cref="SharedConnection"/>. The channel opens with its first request, which needs no additional round trip. It opens again
/// after it was reset, after the peer has closed it, and on each new connection. A failure of a channel does not end the requests of other channels.
/// </summary>
internal sealed class PeerChannel(
    PeerLink link, Purpose purpose, Func<OpenChannel> describe, Func<int>? version, Func<Task> release, TimeProvider time) : IAsyncDisposable
{
    /// <summary>Larger requests follow the <see cref="LinkPace"/>, and smaller ones overtake them.</summary>
    private const int LargeBytes = 16 << 10;

    /// <summary>
    /// The numbers of channels increase within a process, and from one process to the next. So the receiver can ignore messages of an old channel (SAFETY S14). If the clock was set back between
    /// two processes, messages of the previous process may be accepted.
    /// </summary>
    private static long _lastNumber = DateTime.UtcNow.Ticks;

    private readonly Lock _gate = new();
    private volatile Opening? _current;

    /// <summary>Cancelled by <see cref="Reset"/>. Created for requests that are sent in pieces.</summary>
    private CancellationTokenSource? _resetting;
    private bool _isDisposed;
    private int _inPieces;

    public string PeerId => link.PeerId;

    /// <inheritdoc cref="SharedConnection.RoundTrip"/>
    public TimeSpan? RoundTrip => link.RoundTrip;

    /// <inheritdoc cref="LinkPace.RoundTrip"/>
    public TimeSpan? PieceRoundTrip => link.Pace.RoundTrip;

    /// <summary>True while a request that did not fit into the link has no answer. Later ones could overtake it.</summary>
    public bool IsSendingPieces => Volatile.Read(ref _inPieces) > 0;

    /// <summary>Sends a request, and waits for the answer.</summary>
    /// <param name="request">The request.</param>
    /// <param name="timeout">The longest time without progress (<see cref="ConnectionProgress"/>). The whole call may take longer.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    /// <returns>An answer of the same kind as the request.</returns>
    /// <exception cref="PeerUnavailableException">There was no such answer in time.</exception>
    /// <exception cref="OperationCanceledException">
    /// The caller cancelled. The exception contains the caller's token, because the engine reports any other one as an error.
    /// </exception>
    public ValueTask<ChannelResponse> CallAsync(ChannelRequest request, TimeSpan timeout, CancellationToken cancellationToken) =>
        request.Raft?.Heartbeats is null && request.CalculateSize() is > LargeBytes and var bytes
            ? CallLargeAsync(request, bytes, timeout, cancellationToken)
            : ExchangeAsync(request, largeBytes: 0, timeout, cancellationToken);

    /// <summary>
    /// Like <see cref="CallAsync"/>, for one of several requests under way. It is treated like a large one, whatever its
    /// size: it overtakes none, and together they do not fill a slow link.
    /// </summary>
    public ValueTask<ChannelResponse> CallBehindAsync(ChannelRequest request, TimeSpan timeout, CancellationToken cancellationToken) =>
        CallLargeAsync(request, request.CalculateSize(), timeout, cancellationToken);

    /// <summary>
    /// True if, within this time, the peer has received new bytes of a large message on this channel's connection, or has reported
    /// that it works on a request. Answers to small requests do not count: they also pass a link that loses all large packets.
    /// </summary>
    public bool HasProgressedWithin(TimeSpan span) => link.Pace.HasProgressedWithin(span);

    /// <summary>Closes the channel on both sides. Its requests fail. The next request opens it again, with a higher number.</summary>
    public void Reset()
    {
        _ = Interlocked.Exchange(ref _resetting, null)?.CancelAsync();
        if (Interlocked.Exchange(ref _current, null) is { } opening)
            opening.Connection.CloseChannel(opening.Number);
    }

    /// <summary>Closes the channel. Later calls throw a <see cref="PeerUnavailableException"/>. The engine may still make such calls for a short time after a member was removed.</summary>
    public async ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            if (_isDisposed)
                return;
            _isDisposed = true;
        }

        Reset();
        await release().ConfigureAwait(false);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ChannelResponse> ExchangeAsync(
        ChannelRequest request, int largeBytes, TimeSpan timeout, CancellationToken cancellationToken)
    {
        for (var (isFirst, left) = (true, timeout); ; (isFirst, request) = (false, request.Clone()))
        {
            cancellationToken.ThrowIfCancellationRequested();
            var opening = Open();
            var hasWorked = opening.Connection.HasAnswered;
            var pending = Send(request, largeBytes, opening, left);
            using var cancelling = pending.EndWhen(cancellationToken);
            var response = await pending.Task.ConfigureAwait(false);
            if (response is null)
                opening.Connection.Withdraw(pending, timeout);
            else
                Accept(opening, request, response);
            if (response is not null && (request.Raft is null ? response.Group is not null : response.Raft is not null))
                return response;

            // The election after a lost connection cancels the request. Its sender must still learn of the loss.
            if (request.Group?.Propose is null || pending.Failure is not IOException)
                cancellationToken.ThrowIfCancellationRequested();

            // The peer may have closed the channel, and an unused connection may have broken without notice. Neither means that the peer
            // is unavailable: a new leader that assumed this would step down at once. So try once more. A refused request had no effect,
            // and Raft requests can always be repeated.
            var isOutdated = response is null
                ? hasWorked && request.Raft is not null && pending.Failure is IOException
                : response.Refused.Length > 0 && request.Open is null;
            left = timeout - time.GetElapsedTime(pending.ProgressedAt);
            if (!isFirst || !isOutdated || left <= TimeSpan.Zero)
                throw Unavailable(pending, response, timeout);
        }
    }

    /// <summary>Sends a large request whole if the link can take it now, and otherwise in pieces.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ChannelResponse> CallLargeAsync(
        ChannelRequest request, int bytes, TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (link.Pace.TryBeginWhole(bytes, force: version is null))
            return await CallWholeAsync(request, bytes, timeout, cancellationToken).ConfigureAwait(false);
        Interlocked.Increment(ref _inPieces);
        try
        {
            return await SendPiecesAsync(request, bytes, timeout, cancellationToken).ConfigureAwait(false) is { } head
                ? await ExchangeAsync(head, largeBytes: 0, timeout, cancellationToken).ConfigureAwait(false)
                : await CallWholeAsync(request, bytes, timeout, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _inPieces);
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ChannelResponse> CallWholeAsync(
        ChannelRequest request, int bytes, TimeSpan timeout, CancellationToken cancellationToken)
    {
        ChannelResponse? response = null;
        try
        {
            return response = await ExchangeAsync(request, bytes, timeout, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            link.Pace.EndWhole(bytes, isAnswered: response is not null && bytes > LargeBytes);
        }
    }

    /// <returns>The request to send instead; null if the link has become fast enough to send the whole request.</returns>
    private async Task<ChannelRequest?> SendPiecesAsync(ChannelRequest request, int bytes, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var reset = LazyInitializer.EnsureInitialized(ref _resetting, () => new()).Token;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(reset, cancellationToken);

        // The caller may be the thread that receives the messages of all groups. It must not copy megabytes.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var turn = link.Pace.TurnOf(bytes);
        try
        {
            // This wait needs no limit, because the requests before this one have limits.
            await turn.WaitAsync(either.Token).ConfigureAwait(false);
            try
            {
                var opening = Open();
                return link.Pace.TryBeginWhole(bytes, force: false)
                    ? null
                    : await new PieceSender(link.Pace, piece => SendPieceAsync(piece, opening, timeout, either.Token))
                        .SendAsync(request).ConfigureAwait(false);
            }
            finally
            {
                turn.Release();
            }
        }
        catch (OperationCanceledException e)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw new PeerUnavailableException($"The channel to peer {PeerId} was closed.", e) { NothingSent = true };
        }
    }

    private async Task<uint> SendPieceAsync(Piece piece, Opening opening, TimeSpan timeout, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var pending = Send(new ChannelRequest { Piece = piece }, piece.Content.Length, opening, timeout);
        using var cancelling = pending.EndWhen(cancellationToken);
        var response = await pending.Task.ConfigureAwait(false);
        if (response is { HasReceived: true })
            return response.Received;
        opening.Connection.Withdraw(pending, timeout);
        cancellationToken.ThrowIfCancellationRequested();

        // Pieces alone have no effect.
        throw new PeerUnavailableException(Unavailable(pending, response, timeout).Message, pending.Failure) { NothingSent = true };
    }

    /// <summary>Records whether the peer has accepted the channel.</summary>
    /// <exception cref="PeerUnavailableException">
    /// The peer is too old for the group. It may not know this, so its answer must not count (SAFETY 15).
    /// </exception>
    private void Accept(Opening opening, ChannelRequest request, ChannelResponse response)
    {
        var isAnswer = response.Refused.Length == 0 && response.KindCase != ChannelResponse.KindOneofCase.Failed;
        if (isAnswer && request.Open is not null)
            opening.Speaks = ClusterVersions.Of(response.Speaks);
        opening.IsAccepted = response.Refused.Length == 0 && opening.Speaks > 0;
        if (isAnswer && version?.Invoke() is { } required && opening.Speaks < required)
            throw new PeerUnavailableException($"{ClusterVersions.RefuseOlder($"Peer {PeerId}", opening.Speaks, required)}.");
    }

    private Opening Open()
    {
        lock (_gate)
        {
            if (_isDisposed)
                throw new PeerUnavailableException($"Peer {PeerId} is not a member any more.") { NothingSent = true };
            return _current is { Connection.IsOpen: true } current ? current : _current = new Opening(link.Connect(), (ulong)Interlocked.Increment(ref _lastNumber));
        }
    }

    private PendingRequest Send(ChannelRequest request, int largeBytes, Opening opening, TimeSpan limit)
    {
        (request.Channel, request.Open) = (opening.Number, opening.IsAccepted || request.Piece is not null ? null : describe());
        request.Open?.Purpose = purpose;
        var pending = new PendingRequest(request)
        {
            Limit = limit,
            IsLarge = largeBytes > 0,
        };
        opening.Connection.Send(pending);

        // Another thread may have closed the channel just before the request was added.
        if (_current != opening)
            opening.Connection.CloseChannel(opening.Number);
        return pending;
    }

    private PeerUnavailableException Unavailable(PendingRequest pending, ChannelResponse? response, TimeSpan timeout) => (response, pending.Failure) switch
    {
        ({ Refused.Length: > 0 }, _) => new($"Peer {PeerId} refuses: {response.Refused}") { NothingSent = true },
        ({ }, _) => new($"Peer {PeerId} could not answer: {response.Failed}"),
        (_, null) => new($"Peer {PeerId} did not answer within {timeout} after the last progress.") { NothingSent = !pending.IsSent },
        (_, var failure) => new($"Peer {PeerId} cannot be reached: {failure.Message}", failure) { NothingSent = !pending.IsSent, ConnectionLost = pending.IsSent && failure is IOException },
    };

    /// <summary>The channel from the moment when it is opened until it is closed.</summary>
    private sealed class Opening(SharedConnection connection, ulong number)
    {
        public SharedConnection Connection => connection;

        public ulong Number => number;

        /// <summary>True if the peer has accepted the last request. Then the next one does not describe the channel.</summary>
        public bool IsAccepted { get; set; }

        /// <summary>The newest cluster version that the peer speaks; 0 before its first answer.</summary>
        public int Speaks { get; set; }
    }
}

/// <summary>Sends requests of the group protocol. Many of them can wait for their answers at the same time.</summary>
internal sealed class GroupChannel(PeerChannel channel) : IAsyncDisposable
{
    public string PeerId => channel.PeerId;

    /// <inheritdoc cref="PeerChannel.RoundTrip"/>
    public TimeSpan? RoundTrip => channel.RoundTrip;

    /// <inheritdoc cref="PeerChannel.CallAsync"/>
    public async Task<GroupResponse> CallAsync(GroupRequest request, TimeSpan timeout, CancellationToken cancellationToken) =>
        (await channel.CallAsync(new ChannelRequest { Group = request }, timeout, cancellationToken).ConfigureAwait(false)).Group;

    /// <inheritdoc cref="PeerChannel.DisposeAsync"/>
    public ValueTask DisposeAsync() => channel.DisposeAsync();
}

/// <summary>A peer did not answer: it was not connected, too slow, or has refused the request, or the connection was lost.</summary>
internal sealed class PeerUnavailableException(string message, Exception? innerException = null) : IOException(message, innerException)
{
    /// <summary>True if a request of the group protocol had no effect: it was not sent, or the peer has refused it.</summary>
    public bool NothingSent { get; init; }

    /// <summary>True if the connection was lost before the answer, because the peer or the network has failed.</summary>
    public bool ConnectionLost { get; init; }
}
