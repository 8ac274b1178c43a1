using System.Runtime.CompilerServices;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Wire;

/// <summary>How a request relates to the others on its <see cref="RaftChannel"/>.</summary>
internal enum Turn
{
    /// <summary>It waits for the answer to the last request of this kind.</summary>
    Alone,

    /// <summary>It is sent at once, behind the requests that are under way. If it fails, they fail too.</summary>
    Behind,

    /// <summary>It is sent at once. Its failure does not affect the others.</summary>
    Beside,
}

/// <summary>
/// Sends Raft requests. After a failure, the channel is reset, so that the peer cancels the failed request and ignores
/// it if it arrives late.
/// </summary>
internal sealed class RaftChannel(PeerChannel channel) : IAsyncDisposable
{
    /// <summary>The limit for appends that do not wait for each other: the entries, and an announcement for each.</summary>
    public const int MaxUnderWay = 2 * Overlap.MaxDepth;

    /// <summary>Never disposed, because callers that still wait for it would wait forever.</summary>
    private readonly SemaphoreSlim _turn = new(1, 1);

    /// <summary>The round trip to the peer; null if it is unknown.</summary>
    public TimeSpan? RoundTrip => channel.RoundTrip;

    /// <inheritdoc cref="LinkPace.RoundTrip"/>
    /// <remarks>Also known for a learner, whose other answers all wait for its disk.</remarks>
    public TimeSpan? PieceRoundTrip => channel.PieceRoundTrip;

    /// <inheritdoc cref="PeerChannel.IsSendingPieces"/>
    public bool IsSendingPieces => channel.IsSendingPieces;

    /// <inheritdoc cref="PeerChannel.CallAsync"/>
    /// <remarks>The time limit applies to the wait for an earlier request, and then to this request.</remarks>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<RaftResponse> CallAsync(
        RaftRequest request, TimeSpan timeout, CancellationToken cancellationToken, Turn turn = Turn.Alone)
    {
        if (turn == Turn.Alone && !await _turn.WaitAsync(timeout, cancellationToken).ConfigureAwait(false))
            throw new PeerUnavailableException($"Peer {channel.PeerId} is still busy with an earlier request after {timeout}.");
        try
        {
            var whole = new ChannelRequest { Raft = request };
            var call = turn == Turn.Behind
                ? channel.CallBehindAsync(whole, timeout, cancellationToken)
                : channel.CallAsync(whole, timeout, cancellationToken);
            var response = (await call.ConfigureAwait(false)).Raft;
            return response.Refused.Length == 0
                ? response
                : throw new PeerUnavailableException($"Peer {channel.PeerId} refuses: {response.Refused}");
        }
        catch when (turn != Turn.Beside)
        {
            channel.Reset();
            throw;
        }
        finally
        {
            if (turn == Turn.Alone)
                _turn.Release();

            // The engine may have cancelled this call while it holds its lock. An election must not continue on that thread.
            if (request.KindCase != RaftRequest.KindOneofCase.Append && cancellationToken.IsCancellationRequested)
                await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        }
    }

    /// <inheritdoc cref="PeerChannel.HasProgressedWithin"/>
    public bool HasProgressedWithin(TimeSpan span) => channel.HasProgressedWithin(span);

    /// <summary>Cancels the requests that are under way.</summary>
    public void Abort() => channel.Reset();

    /// <inheritdoc cref="PeerChannel.DisposeAsync"/>
    public ValueTask DisposeAsync() => channel.DisposeAsync();
}
