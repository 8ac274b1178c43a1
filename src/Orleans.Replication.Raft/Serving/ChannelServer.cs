using System.Collections.Concurrent;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Serving;

/// <summary>The receiving side of the <see cref="SharedConnection"/>s of peers. Passes each request to its <see cref="ServedChannel"/>, and sends each answer as soon as it is ready.</summary>
/// <param name="clusterId">The name of this member's cluster.</param>
/// <param name="findGroup">Returns this member's replica of a group; null if it has none that has started.</param>
/// <param name="isMember">Returns true if a peer belongs to any group of this member.</param>
/// <param name="refusals">Logs refused channels.</param>
/// <param name="time">The clock.</param>
internal sealed class ChannelServer(string clusterId, Func<string, GroupReplica?> findGroup, Func<string, bool> isMember, RefusalLog refusals, TimeProvider time)
{
    /// <summary>The maximum number of requests on the connection of a peer that belongs to no group.</summary>
    private const int MaxRefusedRequests = 1024;

    private static readonly TimeSpan HelloTimeout = TimeSpan.FromSeconds(5);

    public CurrentChannels Current { get; } = new();

    public ArrivingBodies Bodies { get; } = new(time);

    /// <summary>Returns the longest silence that a group of this member tolerates. A member may take as long to send its Hello.</summary>
    public Func<TimeSpan> LongestSilence { get; init; } = () => TimeSpan.Zero;

    public RefusalLog Refusals => refusals;

    public TimeProvider Time => time;

    public GroupReplica? FindGroup(string name) => findGroup(name);

    /// <summary>
    /// True if a healthy cluster also refuses this peer as not a member. A group is missing while its members start, and after
    /// it was removed here. A new replica asks before it is added, and a removed one asks whether it was added again.
    /// </summary>
    public bool IsNormalNonMember(OpenChannel open, string peer, GroupReplica? replica) =>
        replica is null || replica.Peers.Trusts(peer)
        || ((isMember(peer) || replica.Peers.IsFormer(peer)) && !Handshake.MayBlockElection(open, replica));

    /// <summary>Serves a connection until it ends. Returns when all its requests have ended.</summary>
    /// <exception cref="ProtocolViolationException">The peer has sent an invalid message.</exception>
    public async Task ServeAsync(ConnectionContext connection, string peer, CancellationToken cancellationToken)
    {
        using var closed = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, connection.ConnectionClosed);
        if (await AcceptAsync(connection, peer, closed.Token).ConfigureAwait(false) is ({ } hello, var first))
            await new ServedConnection(this, peer, hello.WantsNotices).RunAsync(connection, first, closed).ConfigureAwait(false);
    }

    /// <summary>Reads the Hello. A peer that belongs to no group can send only small requests, for a short time. They are all refused, so that a removed member learns of its removal.</summary>
    /// <returns>The Hello if the connection is accepted, and its first request if that was read already.</returns>
    private async Task<(Hello? Accepted, ChannelRequest? First)> AcceptAsync(
        ConnectionContext connection, string peer, CancellationToken cancellationToken)
    {
        var timeout = isMember(peer) && LongestSilence() is var longest && longest > HelloTimeout ? longest : HelloTimeout;
        using var deadline = new Deadline(timeout, time, cancellationToken, CancellationToken.None);
        var messages = new MessageStream(connection.Transport, WireVersion.OverheadBytes);
        var hello = await messages.ReadAsync(Hello.Parser, deadline.Token).ConfigureAwait(false);
        if (Handshake.CheckConnection(hello, peer, clusterId) is { } refusal)
        {
            await RefuseAsync(refusal, id: 0, isNormal: false).ConfigureAwait(false);
            return default;
        }

        ChannelRequest? request = null;
        for (var count = 0; !isMember(peer); count++)
        {
            if (request?.Open is { } open && findGroup(open.Group) is var replica)
            {
                var answer = Handshake.RefuseNonMember(Handshake.RequireSmall(open), peer, replica);
                await RefuseAsync(answer, request.Id, IsNormalNonMember(open, peer, replica)).ConfigureAwait(false);
            }

            if (count == MaxRefusedRequests || (request = await messages.ReadAsync(ChannelRequest.Parser, deadline.Token).ConfigureAwait(false)) is null)
                return default;
        }

        return (hello, request);

        ValueTask RefuseAsync(ChannelResponse response, ulong id, bool isNormal)
        {
            refusals.Add(peer, response.Refused, isNormal);
            response.Id = id;
            messages.Write(response);
            return messages.FlushAsync(deadline.Token);
        }
    }

    /// <summary>One accepted connection.</summary>
    private sealed class ServedConnection
    {
        /// <summary>The maximum number of requests whose answers are not sent yet. Only a peer that does not read its answers reaches it.</summary>
        private const int MaxUnanswered = 64 << 10;

        private readonly ChannelServer _server;
        private readonly string _peer;
        private readonly bool _sendsNotices;
        private readonly ConcurrentDictionary<ulong, ServedChannel> _channels = new();
        private readonly Outbox<ChannelResponse> _outbox;
        private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private int _unanswered;

        /// <summary>The number of requests that are being processed, plus one while requests are received.</summary>
        private int _running = 1;

        public ServedConnection(ChannelServer server, string peer, bool sendsNotices)
        {
            (_server, _peer, _sendsNotices) = (server, peer, sendsNotices);
            _outbox = new(() => Volatile.Read(ref _unanswered) > 1, _ => Interlocked.Decrement(ref _unanswered) >= 0);
        }

        public async Task RunAsync(ConnectionContext connection, ChannelRequest? first, CancellationTokenSource closed)
        {
            var messages = new MessageStream(connection.Transport, WireVersion.MaxMessageBytes)
            {
                Arriving = _sendsNotices ? (SendNotice, _server.Time) : null,
            };
            Task[] loops = [_outbox.RunAsync(messages, closed.Token), ReceiveAsync(messages, first, closed.Token)];
            var ended = await Task.WhenAny(loops).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            connection.Abort();
            await closed.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(loops).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            foreach (var channel in _channels.Values)
                channel.Close();
            EndOne();
            await _ended.Task.ConfigureAwait(false);
            await ended.ConfigureAwait(false);
        }

        private async Task ReceiveAsync(MessageStream messages, ChannelRequest? first, CancellationToken cancellationToken)
        {
            for (; (first ?? await messages.ReadAsync(ChannelRequest.Parser, cancellationToken).ConfigureAwait(false)) is { } request; first = null)
            {
                _channels.TryGetValue(request.Channel, out var channel);
                if (request.Close)
                    channel?.Close();
                else if (Interlocked.Increment(ref _unanswered) > MaxUnanswered)
                    throw new ProtocolViolationException($"The peer has more than {MaxUnanswered} requests without an answer.");
                else if (request.Piece is { } piece)
                    _outbox.Add(new() { Id = request.Id, Received = _server.Bodies.Add(_peer, piece) });
                else if (request.HasAsk)
                    _outbox.Add(new() { Id = request.Id, Working = _channels.GetValueOrDefault(request.Ask)?.CheckWorking() == true });
                else if ((request.Body == 0 ? request : _server.Bodies.Complete(_peer, request)) is { } whole)
                    _ = AnswerAsync(channel ?? Open(request.Channel, request.Open), whole);
                else
                    _outbox.Add(new() { Id = request.Id, Refused = "pieces of the request are missing" });
            }
        }

        /// <summary>The sender cannot see that its bytes arrive, because the buffers between the members may hold a whole message.</summary>
        private void SendNotice()
        {
            if (Volatile.Read(ref _unanswered) >= MaxUnanswered / 2)
                return;
            Interlocked.Increment(ref _unanswered);
            _outbox.Add(new() { Arriving = true });
        }

        private ServedChannel? Open(ulong number, OpenChannel? open)
        {
            if (open is null)
                return null;
            var channel = _channels[number] = new ServedChannel(_server, _peer, number, Handshake.RequireSmall(open), closed: () => _channels.TryRemove(number, out _));
            channel.Start();
            return channel;
        }

        /// <summary>Answers one request. Never throws.</summary>
        private async Task AnswerAsync(ServedChannel? channel, ChannelRequest request)
        {
            Interlocked.Increment(ref _running);
            var response = channel is null ? Handshake.Refuse(ServedChannel.IsClosed) : await channel.AnswerAsync(request).ConfigureAwait(false);
            if (request.Body != 0 && response is { Raft.Result: not 0 } or { Group.Answer: Answer.Ok })
                _server.Bodies.Remove(_peer, request.Body);
            response.Id = request.Id;
            _outbox.Add(response);
            EndOne();
        }

        private void EndOne()
        {
            if (Interlocked.Decrement(ref _running) == 0)
                _ended.SetResult();
        }
    }
}
