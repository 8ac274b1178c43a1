using System.Buffers;
using System.IO.Pipelines;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Multiformats;

namespace Orleans.Replication.Libp2p.Records;

/// <summary>Reads and writes identify messages. Each is a protobuf with its length as a varint. Several messages on one stream are merged.</summary>
internal static class IdentifyCodec
{
    /// <summary>The same limits as in go-libp2p.</summary>
    internal const int MaxMessageBytes = 8 * 1024;
    internal const int MaxMessages = 10;

    private static readonly MessageParser<IdentifyMessage> Parser = IdentifyMessage.Parser.WithDiscardUnknownFields(true);

    /// <summary>Above this size, the signed record is sent in a separate message, as in go-libp2p. Some peers read only short messages.</summary>
    private const int MaxJoinedBytes = 2 * 1024;

    /// <summary>Writes a message, in two parts when it is long.</summary>
    internal static void Write(IBufferWriter<byte> output, IdentifyMessage message)
    {
        if (message.HasSignedPeerRecord && message.CalculateSize() > MaxJoinedBytes)
        {
            var record = new IdentifyMessage { SignedPeerRecord = message.SignedPeerRecord };
            var rest = message.Clone();
            rest.ClearSignedPeerRecord();
            DelimitedMessage.Write(output, rest);
            DelimitedMessage.Write(output, record);
        }
        else
        {
            DelimitedMessage.Write(output, message);
        }
    }

    /// <summary>Reads to the end of the stream.</summary>
    /// <exception cref="Libp2pException">The stream contains an invalid identify message, or too many.</exception>
    internal static async ValueTask<IdentifyMessage> ReadAsync(PipeReader input, CancellationToken cancellationToken)
    {
        var merged = new IdentifyMessage();
        for (var messages = 0; ;)
        {
            var result = await input.ReadAsync(cancellationToken).ConfigureAwait(false);
            var buffer = result.Buffer;
            try
            {
                for (; DelimitedMessage.TryRead(ref buffer, Parser, MaxMessageBytes, out var message); messages++)
                {
                    if (messages == MaxMessages)
                        throw new Libp2pException($"The peer sent more than {MaxMessages} identify messages.");
                    merged.MergeFrom(message);
                }

                if (result.IsCompleted)
                {
                    return messages > 0 && buffer.IsEmpty
                        ? merged
                        : throw new Libp2pException("The peer's identify message ends too early.");
                }
            }
            finally
            {
                input.AdvanceTo(buffer.Start, buffer.End);
            }
        }
    }

    /// <summary>
    /// Applies a message to the known information about a peer. Fields that are missing in the message do not change (identify push).
    /// </summary>
    /// <exception cref="Libp2pException">
    /// The message contains another key than the proven one, or a record that was not signed with the proven key.
    /// </exception>
    internal static PeerInformation Apply(IdentifyMessage message, PublicKey proven, PeerInformation? known)
    {
        if (message.HasPublicKey && !(PublicKey.TryParse(message.PublicKey.Span, out var claimed) && claimed.Equals(proven)))
            throw new Libp2pException($"Peer {proven.PeerId} sent an identify message with another key than its own.");

        known ??= new PeerInformation(proven);
        var record = message.HasSignedPeerRecord ? ReadRecord(message, proven) : null;
        if (record is not null && known.PeerRecord is { } newest && newest.Sequence > record.Sequence)
            record = newest; // The newer record arrived first.
        return known with
        {
            ListenAddresses = record?.Addresses ?? (message.ListenAddrs.Count > 0 ? Multiaddr.ReadKnown(message.ListenAddrs) : known.ListenAddresses),
            PeerRecord = record ?? known.PeerRecord,
            Protocols = message.Protocols.Count > 0 ? ProtocolId.ReadValid(message.Protocols) : known.Protocols,
            ObservedAddress = Multiaddr.TryFromBytes(message.ObservedAddr.Span, out var observed) ? observed : known.ObservedAddress,
            ProtocolVersion = message.HasProtocolVersion ? message.ProtocolVersion : known.ProtocolVersion,
            AgentVersion = message.HasAgentVersion ? message.AgentVersion : known.AgentVersion,
        };
    }

    private static SignedPeerRecord ReadRecord(IdentifyMessage message, PublicKey proven) =>
        SignedPeerRecord.TryParse(message.SignedPeerRecord.Span, out var record) && record.PublicKey.Equals(proven)
            ? record
            : throw new Libp2pException($"Peer {proven.PeerId} sent an address record without its own valid signature.");
}
