using System.Collections.Concurrent;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Raft;

/// <summary>The receiving side of the <see cref="SharedConnection"/>s of peers. Passes each request to its <see cref="ServedChannel"/>, and sends each answer as soon as it is ready.</summary>
/// <param name="clusterId">The name of this member's cluster.</param>
/// <param name="findGroup">Returns this member's replica of a group; null if it has none that has started.</param>
/// <param name="isMember">Returns true if a peer belongs to any group of this member.</param>
/// <param name="refusals">Logs refused channels.</param>
/// <param name="time">The clock.</param>
internal sealed class ChannelServer(string clusterId, Func<string, GroupReplica?> findGroup, Func<string, bool> isMember, RefusalLog refusals, TimeProvider time)
{
    private static readonly TimeSpan HelloTimeout = TimeSpan.FromSeconds(5);

    public CurrentChannels Current { get; } = new();

    public RefusalLog Refusals => refusals;

    public TimeProvider Time => time;

    public GroupReplica? FindGroup(string name) => findGroup(name);

    /// <summary>Serves a connection until it ends. Returns when all its requests have ended.</summary>
    /// <exception cref="ProtocolViolationException">The peer has sent an invalid message.</exception>
    public async Task ServeAsync(ConnectionContext connection, string peer, CancellationToken cancellationToken)
    {
        using var closed = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, connection.ConnectionClosed);
        if (await TryAcceptAsync(connection, peer, closed.Token).ConfigureAwait(false))
            await new ServedConnection(this, peer).RunAsync(connection, closed).ConfigureAwait(false);
    }

    /// <summary>Reads the Hello. A peer that belongs to no group can send only one small request, so that a removed member learns of its removal.</summary>
    private async Task<bool> TryAcceptAsync(ConnectionContext connection, string peer, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(HelloTimeout);
        var messages = new MessageStream(connection.Transport, WireVersion.OverheadBytes);
        var refusal = Handshake.CheckConnection(await messages.ReadAsync(Hello.Parser, deadline.Token).ConfigureAwait(false), peer, clusterId);
        var isNormal = false;
        if (refusal is null)
        {
            if (isMember(peer))
                return true;
            if (await messages.ReadAsync(ChannelRequest.Parser, deadline.Token).ConfigureAwait(false) is not { Open: { } open } request)
                return false;
            var replica = findGroup(open.Group);
            refusal = Handshake.RefuseNonMember(open, peer, replica);
            (refusal.Id, isNormal) = (request.Id, replica is null);
        }

        refusals.Add(peer, refusal.Refused, isNormal);
        messages.Write(refusal);
        await messages.FlushAsync(deadline.Token).ConfigureAwait(false);
        return false;
    }

    /// <summary>One accepted connection.</summary>
    private sealed class ServedConnection
    {
        /// <summary>The maximum number of requests whose answers are not sent yet. Only a peer that does not read its answers reaches it.</summary>
        private const int MaxUnanswered = 64 << 10;

        private readonly ChannelServer _server;
        private readonly string _peer;
        private readonly ConcurrentDictionary<ulong, ServedChannel> _channels = new();
        private readonly Outbox<ChannelResponse> _outbox;
        private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private int _unanswered;

        /// <summary>The number of requests that are being processed, plus one while requests are received.</summary>
        private int _running = 1;

        public ServedConnection(ChannelServer server, string peer) =>
            (_server, _peer, _outbox) = (server, peer, new(() => Volatile.Read(ref _unanswered) > 1, _ => Interlocked.Decrement(ref _unanswered) >= 0));

        public async Task RunAsync(ConnectionContext connection, CancellationTokenSource closed)
        {
            var messages = new MessageStream(connection.Transport, WireVersion.MaxMessageBytes);
            Task[] loops = [_outbox.RunAsync(messages, closed.Token), ReceiveAsync(messages, closed.Token)];
            var first = await Task.WhenAny(loops).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            connection.Abort();
            await closed.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(loops).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            foreach (var channel in _channels.Values)
                channel.Close();
            EndOne();
            await _ended.Task.ConfigureAwait(false);
            await first.ConfigureAwait(false);
        }

        private async Task ReceiveAsync(MessageStream messages, CancellationToken cancellationToken)
        {
            while (await messages.ReadAsync(ChannelRequest.Parser, cancellationToken).ConfigureAwait(false) is { } request)
            {
                _channels.TryGetValue(request.Channel, out var channel);
                if (request.Close)
                    channel?.Close();
                else if (Interlocked.Increment(ref _unanswered) > MaxUnanswered)
                    throw new ProtocolViolationException($"The peer has more than {MaxUnanswered} requests without an answer.");
                else
                    _ = AnswerAsync(channel ?? Open(request.Channel, request.Open), request);
            }
        }

        private ServedChannel? Open(ulong number, OpenChannel? open)
        {
            if (open is null)
                return null;
            var channel = _channels[number] = new ServedChannel(_server, _peer, number, open, closed: () => _channels.TryRemove(number, out _));
            channel.Start();
            return channel;
        }

        /// <summary>Answers one request. Never throws.</summary>
        private async Task AnswerAsync(ServedChannel? channel, ChannelRequest request)
        {
            Interlocked.Increment(ref _running);
            var response = channel is null ? Handshake.Refuse(ServedChannel.IsClosed) : await channel.AnswerAsync(request).ConfigureAwait(false);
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
