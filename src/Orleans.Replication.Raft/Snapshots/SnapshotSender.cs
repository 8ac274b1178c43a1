using System.IO.Hashing;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Snapshots;

/// <summary>
/// Sends the files of a snapshot in parts. Each part has a time limit, but the whole snapshot has none (SAFETY S7). After each part, the receiver reports the next position that it
/// needs. So after a lost connection or a damaged part, only the missing data is sent, and files that the receiver already has are skipped.
/// </summary>
/// <param name="snapshot">The snapshot. The caller must hold a lease on it.</param>
/// <param name="term">The leader's term.</param>
/// <param name="bytesPerSecond">Maximum bytes per second; 0 for no limit.</param>
/// <param name="call">Sends a request, and waits for its answer.</param>
/// <param name="time">The clock.</param>
internal sealed class SnapshotSender(
    CheckpointSnapshot snapshot, long term, long bytesPerSecond, Func<RaftRequest, CancellationToken, Task<RaftResponse>> call, TimeProvider time)
{
    /// <summary>The size of a part on a short link (<see cref="MessageScale"/>). A heartbeat may have to wait for it.</summary>
    private const int UsualPartBytes = 256 << 10;

    private const int MinPartBytes = 16 << 10;
    private const int MaxRefusals = 4;
    private const uint Refused = 0;
    private const uint HasAll = 2;

    private long _debtSince;
    private long _debtBytes;
    private MessageScale? _scale;

    /// <summary>True while the parts are larger than usual.</summary>
    public bool IsScaled => _scale?.Factor > 1;

    /// <summary>The number of bytes that were sent so far.</summary>
    public long SentBytes { get; private set; }

    /// <inheritdoc cref="RaftChannel.PieceRoundTrip"/>
    public Func<TimeSpan?>? RoundTrip { get; init; }

    /// <returns>The answer to the last request: the member has the snapshot, or has refused it.</returns>
    /// <exception cref="IOException">The receiver has refused the same part several times.</exception>
    /// <exception cref="RaftStorageException">A file of the snapshot is damaged on this member.</exception>
    public async Task<RaftResponse> SendAsync(CancellationToken cancellationToken)
    {
        var parts = snapshot.Parts;
        var begin = new SnapshotBegin
        {
            Term = term,
            Index = snapshot.Index,
            SnapshotTerm = snapshot.Term,
            Checksum = SnapshotChecksums.OfWhole(snapshot.Index, snapshot.Term, parts),
        };
        begin.Files.AddRange(parts.Select(part => new SnapshotFile { Name = part.Name, Length = part.Length, Checksum = part.Checksum }));
        var answer = await call(new RaftRequest { SnapshotBegin = begin }, cancellationToken).ConfigureAwait(false);
        if (answer.Result is Refused or HasAll)
            return answer;
        answer = await SendPartsAsync(parts, answer.Wanted ?? new SnapshotPosition(), cancellationToken).ConfigureAwait(false);
        return answer.Result == Refused
            ? answer
            : await call(new RaftRequest { SnapshotEnd = new SnapshotEnd { Term = term } }, cancellationToken).ConfigureAwait(false);
    }

    private async Task<RaftResponse> SendPartsAsync(IReadOnlyList<SnapshotPart> parts, SnapshotPosition wanted, CancellationToken cancellationToken)
    {
        var rate = bytesPerSecond == 0 ? long.MaxValue : bytesPerSecond;
        var usual = (int)Math.Clamp(rate / 8, MinPartBytes, UsualPartBytes);
        var (scale, buffer) = (_scale = new(usual, maxBytes: rate / 2), Array.Empty<byte>());
        var answer = new RaftResponse { Result = 1 };
        var furthest = (File: 0u, Offset: -1L);
        var before = furthest;
        var refusals = 0;
        _debtSince = time.GetTimestamp();
        while (SkipEmpty(parts, wanted) is { } next)
        {
            if ((next.File, next.Offset).CompareTo(furthest) > 0)
                (furthest, refusals) = ((next.File, next.Offset), 0);
            else if ((next.File, next.Offset) == before || next.Offset == 0)
                RequireWhole(parts[(int)next.File], ++refusals);
            before = (next.File, next.Offset);
            var (size, began) = (scale.Factor * usual, time.GetTimestamp());
            if (buffer.Length < size || buffer.Length > 2 * size)
                buffer = GC.AllocateUninitializedArray<byte>(size);
            var chunk = await ReadAsync(parts, next, buffer.AsMemory(0, size), cancellationToken).ConfigureAwait(false);
            answer = await call(new RaftRequest { SnapshotChunk = chunk }, cancellationToken).ConfigureAwait(false);
            if (answer.Result is Refused or HasAll)
                return answer;
            SentBytes += chunk.Content.Length;
            if (chunk.Content.Length > size / 2)
                scale.Measure(chunk.Content.Length / usual, time.GetElapsedTime(began), RoundTrip?.Invoke());
            wanted = answer.Wanted ?? new SnapshotPosition { File = next.File, Offset = next.Offset + chunk.Content.Length };
            await KeepPaceAsync(chunk.Content.Length, cancellationToken).ConfigureAwait(false);
        }

        return answer;
    }

    private async ValueTask<SnapshotChunk> ReadAsync(
        IReadOnlyList<SnapshotPart> parts, SnapshotPosition position, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        var part = parts[(int)position.File];
        using var file = File.OpenHandle(Path.Combine(snapshot.Folder, part.Name), FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        var wanted = (int)Math.Min(buffer.Length, part.Length - position.Offset);
        var count = await RandomAccess.ReadAsync(file, buffer[..wanted], position.Offset, cancellationToken).ConfigureAwait(false);
        if (count == 0)
            throw RaftStorageException.Damage($"The snapshot in '{snapshot.Folder}' is damaged: '{part.Name}' is shorter than {part.Length} bytes.");
        return new SnapshotChunk
        {
            Term = term,
            File = position.File,
            Offset = position.Offset,
            Content = UnsafeByteOperations.UnsafeWrap(buffer[..count]),
            Checksum = XxHash64.HashToUInt64(buffer.Span[..count]),
        };
    }

    /// <summary>Called when the receiver has refused a part or a whole file. Checks whether the file is damaged on this member, or was only damaged during the transfer.</summary>
    private void RequireWhole(SnapshotPart part, int refusals)
    {
        snapshot.Verify(part);
        if (refusals == MaxRefusals)
            throw new IOException($"'{part.Name}' of snapshot {snapshot.Index} was refused {refusals} times, but it is not damaged on this member.");
    }

    /// <returns>The next position with data to send; null at the end.</returns>
    private static SnapshotPosition? SkipEmpty(IReadOnlyList<SnapshotPart> parts, SnapshotPosition position)
    {
        var (file, offset) = (position.File, position.Offset);
        while (file < parts.Count && offset >= parts[(int)file].Length)
            (file, offset) = (file + 1, 0);
        return file < parts.Count ? new SnapshotPosition { File = file, Offset = offset } : null;
    }

    /// <summary>Waits if the transfer is faster than the limit.</summary>
    private async ValueTask KeepPaceAsync(int bytes, CancellationToken cancellationToken)
    {
        if (bytesPerSecond == 0)
            return;
        _debtBytes += bytes;
        var due = TimeSpan.FromSeconds((double)_debtBytes / bytesPerSecond) - time.GetElapsedTime(_debtSince);
        if (due > TimeSpan.Zero)
            await Task.Delay(due, time, cancellationToken).ConfigureAwait(false);

        // Do not send faster later to make up for time spent waiting for the receiver.
        (_debtSince, _debtBytes) = (time.GetTimestamp(), 0);
    }
}

/// <summary>
/// Sends snapshots to one member, one at a time. Snapshots have their own connection, so that heartbeats are not delayed. Holds no lock of the log (SAFETY S6). Only a single part has a time
/// limit (SAFETY S7). An interrupted transfer continues with the same snapshot, even if there is a newer one. The log that the member
/// needs next is claimed until it has caught up (<see cref="SnapshotStore.Claim"/>).
/// </summary>
internal sealed partial class SnapshotTransfers(RaftGroupOptions options, SnapshotStore snapshots, RaftPeer peer, RaftChannel? channel, ILogger logger, TimeProvider time)
    : IAsyncDisposable
{
    private const int FirstRetryMilliseconds = 100;
    private const int MaxRetryDoublings = 6;

    /// <summary>The factor for the time limit of the last request: the receiver answers it only after it has opened the new state.</summary>
    private const int InstallTimeoutFactor = 12;

    /// <summary>
    /// The least time for which the snapshot and the log are kept for a member that makes no progress after a failure.
    /// While the disk has room, they are kept for <see cref="RaftOptions.DeadVoterGracePeriod"/>.
    /// </summary>
    private static readonly TimeSpan KeptAfterFailure = TimeSpan.FromMinutes(2);

    private readonly Lock _gate = new();
    private Transfer? _transfer;

    /// <summary>True while the log is claimed. Always true while there is a transfer.</summary>
    private volatile bool _isClaiming;

    /// <summary>Runs from a failure to the next progress.</summary>
    private ITimer? _expiry;
    private int _failures;
    private long _retryAt;
    private volatile bool _isStalled;
    private volatile SnapshotSender? _sender;

    /// <inheritdoc cref="SnapshotSender.IsScaled"/>
    public bool IsScaled => _sender?.IsScaled == true;

    /// <summary>True from a failed request until the member accepts a part, or needs no snapshot any more.</summary>
    public bool IsStalled => _isStalled;

    /// <summary>The total number of bytes that were sent.</summary>
    public long SentBytes { get; private set; }

    /// <summary>
    /// Starts a transfer, if none is running. Call this again and again while the member needs a snapshot: after a failure, this starts the next attempt.
    /// </summary>
    /// <param name="leadership">The sender. The transfer ends with it.</param>
    /// <param name="minIndex">The log starts after this index. If the current transfer has an older snapshot, a newer one is sent instead.</param>
    /// <param name="installed">Called with the index of the member's new snapshot, from which the log can continue.</param>
    public void Ensure(LeaderTerm leadership, long minIndex, Action<long> installed)
    {
        lock (_gate)
        {
            if (leadership.HasEnded)
                return;
            if (_transfer is { } current)
            {
                if (current.Leadership != leadership || current.Snapshot.Index < minIndex)
                    current.Cancel();
                if (!current.IsOver)
                    return;
                if (current.Cancellation.IsCancellationRequested || current.Snapshot.IsDamaged)
                    Release();
            }

            if (time.GetTimestamp() >= _retryAt && (_transfer ??= Begin(leadership, minIndex)) is { } transfer)
            {
                transfer.IsOver = false;
                transfer.Sending = SendAsync(transfer, installed);
            }
        }
    }

    /// <summary>Call this when the member has acknowledged the log up to an index. A member that reads the tail claims it, too.</summary>
    public void OnAcknowledged(long index, long commitIndex)
    {
        if (!_isClaiming && !(index < snapshots.Current?.Index))
            return;
        lock (_gate)
        {
            if (_transfer is { IsOver: false })
                return;
            if (index < commitIndex)
                Claim(index);
            else
                EndClaim();
            ReturnSnapshot();
            StopExpiry();
        }
    }

    /// <summary>Call this when sending entries to the member has failed. Its claim ends, unless it makes progress soon.</summary>
    public void OnUnavailable()
    {
        lock (_gate)
        {
            if (_isClaiming)
                _expiry ??= time.CreateTimer(CancelIfLost, time.GetTimestamp(), KeptAfterFailure, KeptAfterFailure);
        }

        void CancelIfLost(object? failedAt)
        {
            if (snapshots.IsDiskTight || time.GetElapsedTime((long)failedAt!) >= options.DeadVoterGracePeriod)
                Cancel();
        }
    }

    /// <summary>Ends the transfer and the claim: this member is not the leader any more, or the other one was removed or is lost.</summary>
    public void Cancel()
    {
        lock (_gate)
        {
            _transfer?.Cancel();
            if (_transfer is not { IsOver: false })
                Release();
        }
    }

    /// <summary>Cancels the transfer, waits for its end, and closes the channel.</summary>
    public async ValueTask DisposeAsync()
    {
        Cancel();
        Task sending;
        lock (_gate)
            sending = _transfer?.Sending ?? Task.CompletedTask;
        await sending.ConfigureAwait(false);
        Cancel();
        if (channel is not null)
            await channel.DisposeAsync().ConfigureAwait(false);
    }

    private Transfer? Begin(LeaderTerm leadership, long minIndex)
    {
        if (snapshots.Lease(minIndex) is not { } leased)
            return null;
        Claim(leased.Index);
        return new Transfer(leadership, leased);
    }

    private void Claim(long index)
    {
        _isClaiming = true;
        snapshots.Claim(this, index);
    }

    private void EndClaim()
    {
        _isClaiming = false;
        snapshots.EndClaim(this);
    }

    private void ReturnSnapshot()
    {
        if (_transfer is not { } transfer)
            return;
        snapshots.Return(transfer.Snapshot);
        transfer.Dispose();
        (_transfer, _isStalled) = (null, false);
    }

    private void Release()
    {
        ReturnSnapshot();
        EndClaim();
        StopExpiry();
    }

    private void StopExpiry()
    {
        _expiry?.Dispose();
        _expiry = null;
    }

    /// <summary>
    /// Sends the snapshot. Never throws: after a failure, the next round calls it again, and it continues at the same position.
    /// </summary>
    private async Task SendAsync(Transfer transfer, Action<long> installed)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var sender = _sender = new SnapshotSender(
            transfer.Snapshot, transfer.Leadership.Term, options.SnapshotBytesPerSecond,
            (request, _) => CallAsync(transfer, request), time)
        { RoundTrip = () => channel!.PieceRoundTrip };
        var isInstalled = false;
        try
        {
            LogBegun(options.Name, transfer.Snapshot.Index, peer.Id);
            var answer = await sender.SendAsync(transfer.Cancellation).ConfigureAwait(false);
            if (answer.Result == 0)
                throw new PeerUnavailableException($"It is in term {answer.Term}.");
            LogEnded(options.Name, transfer.Snapshot.Index, peer.Id, sender.SentBytes);
            (isInstalled, _failures) = (true, 0);
        }
        catch (Exception e)
        {
            if (!transfer.Cancellation.IsCancellationRequested)
                LogCut(options.Name, transfer.Snapshot.Index, peer.Id, sender.SentBytes, e.Message);
            _isStalled = e is PeerUnavailableException;
            var delay = TimeSpan.FromMilliseconds(FirstRetryMilliseconds << Math.Min(_failures++, MaxRetryDoublings));
            Volatile.Write(ref _retryAt, time.GetTimestamp() + (long)(delay.TotalSeconds * time.TimestampFrequency));
            OnUnavailable();
        }

        lock (_gate)
        {
            SentBytes += sender.SentBytes;
            (transfer.IsOver, _sender) = (true, null);

            // Nobody else releases the snapshot if the transfer was cancelled while it was running.
            if (transfer.Cancellation.IsCancellationRequested)
                Release();
        }

        if (isInstalled)
            installed(transfer.Snapshot.Index);
    }

    private async Task<RaftResponse> CallAsync(Transfer transfer, RaftRequest request)
    {
        if (transfer.Leadership.HasEnded)
            transfer.Cancel();
        transfer.Cancellation.ThrowIfCancellationRequested();
        var timeout = request.KindCase == RaftRequest.KindOneofCase.SnapshotEnd ? options.SnapshotPartTimeout * InstallTimeoutFactor : options.SnapshotPartTimeout;
        var response = await channel!.CallAsync(request, timeout, transfer.Cancellation).ConfigureAwait(false);
        if (request.SnapshotChunk is not { } chunk)
            return response;
        snapshots.Metrics?.SnapshotSent(peer.Id, chunk.Content.Length);
        if (response.Result != 0)
        {
            _isStalled = false;
            lock (_gate)
                StopExpiry();
        }

        return response;
    }

    private sealed class Transfer(LeaderTerm leadership, CheckpointSnapshot snapshot) : IDisposable
    {
        private readonly CancellationTokenSource _ended = new();

        public LeaderTerm Leadership => leadership;

        public CheckpointSnapshot Snapshot => snapshot;

        public Task Sending { get; set; } = Task.CompletedTask;

        public CancellationToken Cancellation => _ended.Token;

        /// <summary>True if no attempt is running.</summary>
        public bool IsOver { get; set; }

        public void Cancel() => _ended.Cancel();

        public void Dispose() => _ended.Dispose();
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}': sending snapshot {Index} to {Member}, because the log does not contain all entries that this member needs.")]
    private partial void LogBegun(string group, long index, string member);

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}': {Member} has received snapshot {Index}. {Bytes} bytes were sent.")]
    private partial void LogEnded(string group, long index, string member, long bytes);

    [LoggerMessage(Level = LogLevel.Warning, Message = "Group '{Group}': the transfer of snapshot {Index} to {Member} was interrupted after {Bytes} bytes and will continue: {Reason}")]
    private partial void LogCut(string group, long index, string member, long bytes, string reason);
}
