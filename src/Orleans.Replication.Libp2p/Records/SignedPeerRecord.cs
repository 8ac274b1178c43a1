using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Identity;

namespace Orleans.Replication.Libp2p.Records;

/// <summary>
/// A signed record of a peer's addresses. Other peers can forward it (libp2p specs, RFC 0002 and RFC 0003). Immutable.
/// </summary>
/// <remarks>
/// The domain and the payload type are the ones that go-libp2p and js-libp2p use (<c>libp2p-peer-record</c>, <c>03 01</c>). They differ from the RFC,
/// whose values no implementation uses.
/// </remarks>
internal sealed class SignedPeerRecord
{
    /// <summary>Maximum size of an envelope: it must fit into one identify message.</summary>
    public const int MaxEnvelopeBytes = 8 * 1024;

    private static readonly byte[] PayloadType = [0x03, 0x01];
    private static readonly MessageParser<PeerRecordMessage> RecordParser = PeerRecordMessage.Parser.WithDiscardUnknownFields(true);

    private static ReadOnlySpan<byte> Domain => "libp2p-peer-record"u8;

    private SignedPeerRecord(PublicKey publicKey, ulong sequence, IReadOnlyList<Multiaddr> addresses, byte[] envelope) =>
        (PublicKey, Sequence, Addresses, Envelope) = (publicKey, sequence, addresses, envelope);

    /// <summary>The public key of the peer, which signed the record.</summary>
    public PublicKey PublicKey { get; }

    /// <summary>The sequence number. The record with the highest number is the latest one of a peer.</summary>
    public ulong Sequence { get; }

    /// <summary>The addresses of the peer. Addresses with unknown protocols are left out.</summary>
    public IReadOnlyList<Multiaddr> Addresses { get; }

    /// <summary>The signed bytes. Forward them without changes.</summary>
    public ReadOnlyMemory<byte> Envelope { get; }

    /// <summary>Creates and signs a record.</summary>
    /// <param name="identity">The peer that signs.</param>
    /// <param name="sequence">The sequence number. It must be higher than in every earlier record of the peer.</param>
    /// <param name="addresses">The addresses of the peer.</param>
    public static SignedPeerRecord Create(PeerIdentity identity, ulong sequence, params IEnumerable<Multiaddr> addresses)
    {
        ArgumentNullException.ThrowIfNull(identity);
        Multiaddr[] known = [.. addresses];
        var record = new PeerRecordMessage { PeerId = ByteString.CopyFrom(identity.PeerId.Multihash.Span), Seq = sequence };
        record.Addresses.AddRange(known.Select(address => new PeerRecordMessage.Types.AddressInfo { Multiaddr = ByteString.CopyFrom(address.Bytes.Span) }));
        return new SignedPeerRecord(identity.PublicKey, sequence, known, SignedEnvelope.Seal(identity, Domain, PayloadType, record.ToByteArray()));
    }

    /// <summary>
    /// Parses an envelope. Verifies its signature, and that the record belongs to the peer that signed it. Returns false when anything is invalid.
    /// </summary>
    /// <param name="envelope">The bytes.</param>
    /// <param name="record">The record.</param>
    public static bool TryParse(ReadOnlySpan<byte> envelope, [NotNullWhen(true)] out SignedPeerRecord? record)
    {
        record = null;
        if (envelope.Length > MaxEnvelopeBytes)
            return false;

        try
        {
            if (!SignedEnvelope.TryOpen(envelope, Domain, PayloadType, out var key, out var payload))
                return false;

            var content = RecordParser.ParseFrom(payload);
            if (!content.PeerId.Span.SequenceEqual(key.PeerId.Multihash.Span))
                return false;
            record = new SignedPeerRecord(key, content.Seq, Multiaddr.ReadKnown(content.Addresses.Select(info => info.Multiaddr)), envelope.ToArray());
            return true;
        }
        catch (InvalidProtocolBufferException)
        {
            return false;
        }
    }
}
