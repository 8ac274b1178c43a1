using System.Threading.Channels;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Records;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Libp2p.Protocols;

/// <summary>
/// Identify and identify push (libp2p specs, identify/README.md). A peer sends information about itself, on request (identify) or after a change
/// (push).
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="description">The information about this host.</param>
/// <param name="onIdentified">Called whenever a peer has sent information about itself.</param>
internal sealed class IdentifyService(SwarmContext swarm, OwnDescription description, Action<Libp2pConnection, PeerInformation> onIdentified)
{
    internal static readonly ProtocolId Protocol = new("/ipfs/id/1.0.0");
    internal static readonly ProtocolId PushProtocol = new("/ipfs/id/push/1.0.0");

    /// <summary>go-libp2p and js-libp2p open one stream at a time. Two are enough.</summary>
    private const int MaxStreamsPerConnection = 2;

    internal void Register(IProtocolHost host)
    {
        var options = new StreamHandlerOptions { MaxStreamsPerConnection = MaxStreamsPerConnection };
        host.SetStreamHandler(Protocol, AnswerAsync, options);
        host.SetStreamHandler(PushProtocol, TakePushAsync, options);
    }

    /// <summary>Sends an identify request to the peer of a connection.</summary>
    internal async ValueTask<PeerInformation> RequestAsync(Libp2pConnection connection, CancellationToken cancellationToken)
    {
        var stream = await connection.OpenStreamAsync([Protocol], cancellationToken).ConfigureAwait(false);
        using (stream)
        {
            await stream.CloseWriteAsync(cancellationToken).ConfigureAwait(false); // The request has no content.
            return Take(connection, await ReadAsync(stream, cancellationToken).ConfigureAwait(false), isPush: false);
        }
    }

    /// <summary>Sends an identify request to the peer of a new connection. Only logs when the peer does not answer.</summary>
    internal async Task RequestOnConnectAsync(Libp2pConnection connection)
    {
        try
        {
            await RequestAsync(connection, connection.Closed).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            Log.IdentifyFailed(swarm.Logger, connection.RemotePeer.ToShortString(), error);
        }
    }

    private async Task AnswerAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        IdentifyCodec.Write(stream.Output, description.For(stream.Connection));
        await stream.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
        await stream.CloseWriteAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task TakePushAsync(Libp2pStream stream, CancellationToken cancellationToken) =>
        Take(stream.Connection, await ReadAsync(stream, cancellationToken).ConfigureAwait(false), isPush: true);

    private PeerInformation Take(Libp2pConnection connection, IdentifyMessage message, bool isPush)
    {
        var information = connection.UpdateInformation(message, isPush);
        onIdentified(connection, information);
        return information;
    }

    private async Task<IdentifyMessage> ReadAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            return await IdentifyCodec.ReadAsync(stream.Input, linked.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException error) when (!cancellationToken.IsCancellationRequested)
        {
            throw new Libp2pException($"Peer {stream.RemotePeer} did not answer the identify request within {swarm.Options.NegotiationTimeout}.", error);
        }
    }
}

/// <summary>
/// Sends the information about this host to all connected peers when it has changed. Changes during a push are combined into the next one.
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="connections">The connections of the host.</param>
/// <param name="description">The information about this host.</param>
internal sealed class IdentifyPush(SwarmContext swarm, ConnectionTable connections, OwnDescription description)
{
    /// <summary>Maximum number of peers that are informed at the same time.</summary>
    private const int MaxAtOnce = 16;

    private readonly Channel<bool> _changed =
        Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite, SingleReader = true });

    /// <summary>Schedules a push, because the information has changed.</summary>
    internal void Notify() => _changed.Writer.TryWrite(true);

    internal async Task RunAsync(CancellationToken cancellationToken)
    {
        var options = new ParallelOptions { MaxDegreeOfParallelism = MaxAtOnce, CancellationToken = cancellationToken };
        while (true)
        {
            await _changed.Reader.ReadAsync(cancellationToken).ConfigureAwait(false);
            await Parallel.ForEachAsync(connections.Snapshot(), options, PushAsync).ConfigureAwait(false);
        }
    }

    private async ValueTask PushAsync(Libp2pConnection connection, CancellationToken cancellationToken)
    {
        if (connection.RemoteInformation is { } known && !known.Protocols.Contains(IdentifyService.PushProtocol))
            return;

        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            var stream = await connection.OpenStreamAsync([IdentifyService.PushProtocol], linked.Token).ConfigureAwait(false);
            using (stream) // Not DisposeAsync: a peer that does not answer must not delay the others beyond the timeout.
            {
                IdentifyCodec.Write(stream.Output, description.For(connection));
                await stream.Output.FlushAsync(linked.Token).ConfigureAwait(false);
                await stream.CloseWriteAsync(linked.Token).ConfigureAwait(false);
                await stream.Input.ReadAsync(linked.Token).ConfigureAwait(false); // The end of the stream: the peer has read the message.
            }
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            Log.PushFailed(swarm.Logger, connection.RemotePeer.ToShortString(), error);
        }
    }
}

/// <summary>The information about this host that identify sends. Some fields differ for each peer.</summary>
internal sealed class OwnDescription(IProtocolHost host, SwarmContext swarm)
{
    private readonly Lock _lock = new();
    private SignedPeerRecord? _record;

    /// <summary>The latest signed record of this host's addresses. A new record is signed when the addresses have changed.</summary>
    internal SignedPeerRecord Record
    {
        get
        {
            var addresses = host.AnnouncedAddresses;
            lock (_lock)
            {
                if (_record is null || !_record.Addresses.SequenceEqual(addresses))
                    _record = SignedPeerRecord.Create(host.Identity, NextSequence(), addresses);
                return _record;
            }
        }
    }

    /// <summary>Creates the message for the peer of a connection.</summary>
    internal IdentifyMessage For(Libp2pConnection connection)
    {
        var record = Record;
        var message = new IdentifyMessage
        {
            PublicKey = ByteString.CopyFrom(host.Identity.PublicKey.Protobuf.Span),
            ProtocolVersion = swarm.Options.ProtocolVersion,
            AgentVersion = swarm.Options.AgentVersion,
            ObservedAddr = ByteString.CopyFrom(connection.RemoteAddress.Bytes.Span),
            SignedPeerRecord = ByteString.CopyFrom(record.Envelope.Span),
        };
        message.ListenAddrs.AddRange(record.Addresses.Select(address => ByteString.CopyFrom(address.Bytes.Span)));
        message.Protocols.AddRange(swarm.Handlers.ServedTo(connection.RemotePeer).Select(protocol => protocol.Value));
        return message;
    }

    /// <summary>Increases with every record, also after a restart, unless the clock is set back.</summary>
    private ulong NextSequence() => Math.Max((ulong)swarm.Time.GetUtcNow().ToUnixTimeMilliseconds(), (_record?.Sequence ?? 0) + 1);
}
