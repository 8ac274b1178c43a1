using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Wire;

/// <summary>A request that waits for its answer. The result is null if the request has failed. Its connection guards its state.</summary>
/// <remarks>
/// The answer arrives on the thread that receives the messages of all groups. Only the senders of entries, heartbeats, proposals and
/// requests for a read index continue on that thread, because they never block.
/// </remarks>
internal sealed class PendingRequest(ChannelRequest request) : TaskCompletionSource<ChannelResponse?>(
    request.Raft is { Append: not null } or { Heartbeats: not null } || request.Group is { Propose: not null } or { ReadIndex: not null }
        ? TaskCreationOptions.None
        : TaskCreationOptions.RunContinuationsAsynchronously)
{
    public ChannelRequest Request => request;

    /// <summary>The longest time without progress (<see cref="ConnectionProgress"/>); null for no limit.</summary>
    public TimeSpan? Limit { get; init; }

    /// <summary>When the <see cref="RequestTimer"/> checks the limit next.</summary>
    public long CheckAt { get; set; } = long.MaxValue;

    /// <summary>True if smaller requests may overtake this one.</summary>
    public bool IsLarge { get; init; }

    /// <summary>
    /// True if the peer's work counts as progress. Not for votes and heartbeats: a member that is slow must not delay an election
    /// (SAFETY S8).
    /// </summary>
    public bool MayTakeLong => request.Body != 0 || request.Group?.Propose is not null || request.Raft
        is { Append: { PreviousIndex: > 0 } or { Entries.Count: > 0 } }
        or { SnapshotBegin: not null } or { SnapshotChunk: not null } or { SnapshotEnd: not null };

    /// <summary>For a question whether the peer still works: the request that it is about.</summary>
    public PendingRequest? Subject { get; init; }

    /// <summary>True while such a question about this request has no answer.</summary>
    public bool IsAskedFor { get; set; }

    /// <summary>The number of such questions so far.</summary>
    public int Questions { get; set; }

    /// <summary>When the request was added to the connection.</summary>
    public long AddedAt { get; set; }

    /// <summary>When the request was added, has arrived, or was reported to be in work, whichever is last.</summary>
    public long ProgressedAt { get; set; }

    /// <summary>True if the request was written, so the peer may have received it.</summary>
    public bool IsSent { get; set; }

    /// <summary>True if the peer has answered this request, or one that was written after it.</summary>
    public bool HasArrived { get; set; }

    /// <summary>The reason why there is no answer. An <see cref="IOException"/> if the connection has failed.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>
    /// Ends the request without an answer. The caller continues on the thread pool, because the engine closes channels under its lock.
    /// </summary>
    public void End() =>
        ThreadPool.UnsafeQueueUserWorkItem(static pending => pending.TrySetResult(null), this, preferLocal: false);

    /// <inheritdoc cref="End"/>
    public void Fail(Exception reason)
    {
        Failure = reason;
        End();
    }

    /// <summary>Ends the request without an answer when the token is cancelled.</summary>
    public CancellationTokenRegistration EndWhen(CancellationToken cancellationToken) =>
        cancellationToken.UnsafeRegister(static pending => ((PendingRequest)pending!).TrySetResult(null), this);
}
