using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Serving;

/// <summary>
/// The receiving side of a <see cref="PeerChannel"/>. Processes requests only after the <see cref="Handshake"/> has accepted the channel. It is closed by the peer, by a newer channel, with its
/// connection, and with its replica.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "Close releases everything. The cancellation source has no timer, and running requests still use it.")]
internal sealed class ServedChannel(ChannelServer server, string peer, ulong number, OpenChannel open, Action closed)
{
    /// <summary>The refusal for a request on a closed channel. The peer then opens the channel again.</summary>
    public const string IsClosed = "the channel is closed";

    private const int MaxRequests = 256;

    /// <summary>A write of the log that takes this long hangs. A slow one may need several flushes of some seconds each.</summary>
    private static readonly TimeSpan HangingWrite = TimeSpan.FromSeconds(20);

    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _closing = new();
    private readonly GroupReplica? _replica = server.FindGroup(open.Group);
    private readonly ChannelKey _key = new(peer, open.Group, open.Purpose);
    private Task<ChannelResponse?> _refusal = null!;
    private CancellationTokenRegistration _replicaStopped;
    private SnapshotReceiver? _snapshots;
    private HeartbeatReceiver? _heartbeats;
    private int _requests;

    /// <summary>The requests that are processed one at a time.</summary>
    private int _singles;

    /// <summary>True if a request is being processed, and does not wait for a disk that hangs.</summary>
    public bool CheckWorking()
    {
        // Commands can wait for the disk before they reach the log, as in the check of their channel. Nothing else shows that hang.
        if (open.Purpose == Purpose.Group)
            _replica?.Engine.ProbeDisk();
        return Volatile.Read(ref _requests) > 0 && _replica?.LogWriteTime < HangingWrite;
    }

    /// <summary>Starts to check the channel. The check may wait for the disk, so it does not run on the thread that receives the messages of all groups.</summary>
    public void Start() => _refusal = Task.Run(Check);

    /// <summary>Processes a request. Never throws.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<ChannelResponse> AnswerAsync(ChannelRequest request)
    {
        var isSingle = open.Purpose != Purpose.Group && request.Raft?.Append is null;
        var singles = isSingle ? Interlocked.Increment(ref _singles) : 0;
        try
        {
            if (Interlocked.Increment(ref _requests) > MaxRequests || singles > 1)
                return Handshake.Refuse("the channel has too many requests without an answer");
            if ((await _refusal.ConfigureAwait(false) ?? CheckAgain()) is { } refusal)
            {
                Close();
                return refusal.Clone();
            }

            ChannelResponse response = (open.Purpose, request) switch
            {
                (Purpose.Group, { Group: { } group }) => new() { Group = await GroupRequests.AnswerAsync(_replica!, peer, group, _closing.Token).ConfigureAwait(false) },
                (Purpose.Heartbeats, { Raft.Heartbeats: { } heartbeats }) => new() { Raft = (_heartbeats ??= new(peer, server.FindGroup, server.Time)).Answer(heartbeats) },
                (not (Purpose.Group or Purpose.Heartbeats), { Raft: { } raft }) =>
                    new() { Raft = await _replica!.Engine.HandleAsync(peer, raft, _snapshots!, _closing.Token, open.Purpose is Purpose.Learner or Purpose.LearnerSnapshot).ConfigureAwait(false) },
                _ => throw new ProtocolViolationException($"The request does not belong on a channel for {open.Purpose}."),
            };
            if (request.Open is not null && _replica is not null)
                response.Speaks = (uint)_replica.Options.NewestVersion;
            return response;
        }
        catch (Exception e)
        {
            server.Refusals.Add(peer, e.Message, isNormal: e is not ProtocolViolationException);
            if (!_refusal.IsCompletedSuccessfully)
                Close();
            return new() { Failed = e.Message };
        }
        finally
        {
            Interlocked.Decrement(ref _requests);
            if (isSingle)
                Interlocked.Decrement(ref _singles);
        }
    }

    /// <summary>Closes the channel, and cancels its requests. Can be repeated.</summary>
    public void Close()
    {
        lock (_gate)
        {
            if (_closing.IsCancellationRequested)
                return;

            // The cancelled requests continue on the thread pool. The connection waits for them.
            _ = _closing.CancelAsync();
            server.Current.Leave(_key, Close);
            _replicaStopped.Unregister();
            _snapshots?.Dispose();
            closed();
        }
    }

    private ChannelResponse? Check()
    {
        var isMember = _replica is not null && Handshake.MayOpen(open, peer, _replica);
        if (Handshake.CheckChannel(open, peer, _replica) is { } refusal)
        {
            server.Refusals.Add(peer, refusal.Refused, isNormal: !isMember && server.IsNormalNonMember(open, peer, _replica));
            return refusal;
        }

        lock (_gate)
        {
            if (_closing.IsCancellationRequested || !server.Current.TryEnter(_key, number, Close))
                return Handshake.Refuse(IsClosed);
            if (_replica is not null)
                (_snapshots, _replicaStopped) = (new(_replica.Snapshots, peer), _replica.Stopping.Register(Close));
            return null;
        }
    }

    private ChannelResponse? CheckAgain() => _closing.IsCancellationRequested || (_replica is not null && (_replica.Stopping.IsCancellationRequested || !Handshake.IsStillValid(open, peer, _replica)))
        ? Handshake.Refuse(IsClosed)
        : null;
}

/// <summary>Channels with the same key replace each other.</summary>
internal readonly record struct ChannelKey(string Peer, string Group, Purpose Purpose);

/// <summary>Tracks the newest channels of the peers, on all connections. Messages on older channels are too late, and are refused (SAFETY S14).</summary>
internal sealed class CurrentChannels
{
    private readonly Lock _gate = new();
    private readonly Dictionary<ChannelKey, (ulong Number, Action Close)> _current = [];

    /// <summary>Makes a channel the current one, and closes the previous one. Returns false if the current channel is newer.</summary>
    public bool TryEnter(ChannelKey key, ulong number, Action close)
    {
        (ulong Number, Action Close) previous;
        lock (_gate)
        {
            if (_current.TryGetValue(key, out previous) && previous.Number >= number)
                return false;
            _current[key] = (number, close);
        }

        previous.Close?.Invoke();
        return true;
    }

    /// <summary>Removes a closed channel. Only open channels are compared. So a peer can connect again even if its clock was set back between two processes.</summary>
    public void Leave(ChannelKey key, Action close)
    {
        lock (_gate)
        {
            if (_current.TryGetValue(key, out var current) && current.Close == close)
                _current.Remove(key);
        }
    }
}
