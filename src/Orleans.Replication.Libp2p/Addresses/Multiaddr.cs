using System.Buffers;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Net;
using Google.Protobuf;
using Orleans.Replication.Libp2p.Addresses;
using Orleans.Replication.Libp2p.Multiformats;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// A self-describing network address, for example <c>/ip4/127.0.0.1/tcp/4001/p2p/12D3KooW…</c> (multiformats/multiaddr). Immutable.
/// </summary>
/// <remarks>Two addresses are equal when their binary forms are equal. Text and binary forms can be converted into each other without loss.</remarks>
public sealed class Multiaddr : IEquatable<Multiaddr>, ISpanParsable<Multiaddr>, ISpanFormattable
{
    /// <summary>Maximum size of the binary form, in bytes.</summary>
    public const int MaxBytes = 1_024;

    /// <summary>Maximum length of the text form: every byte of the binary form percent-encoded.</summary>
    private const int MaxTextLength = 3 * MaxBytes;

    private readonly byte[] _bytes;

    private Multiaddr(byte[] bytes, ImmutableArray<MultiaddrPart> parts)
    {
        _bytes = bytes;
        Parts = parts;
    }

    /// <summary>The binary form.</summary>
    public ReadOnlyMemory<byte> Bytes => _bytes;

    /// <summary>The parts, from left to right; at least one.</summary>
    internal ImmutableArray<MultiaddrPart> Parts { get; }

    /// <summary>
    /// The peer that is reached at the address: the value of its last <c>p2p</c> part; null without one. The id of a relay, before
    /// <c>/p2p-circuit</c>, does not count.
    /// </summary>
    public PeerId? PeerId
    {
        get
        {
            for (var i = Parts.Length - 1; i >= 0 && Parts[i].Protocol != MultiaddrProtocol.P2pCircuit; i--)
            {
                if (Parts[i].Protocol == MultiaddrProtocol.P2p)
                    return Libp2p.PeerId.Parse(Parts[i].Value);
            }

            return null;
        }
    }

    /// <summary>
    /// The address of the relay, with its peer id, when this address is <c>…/p2p/RELAY/p2p-circuit</c>, with or without a peer id at its end;
    /// otherwise null. The address of the relay may consist of its peer id only.
    /// </summary>
    public Multiaddr? Relay =>
        Parts.Length > 1
        && WithoutPeerId() is { Parts: [.., { Protocol: var relay }, { Protocol: var last }] parts }
        && last == MultiaddrProtocol.P2pCircuit
        && relay == MultiaddrProtocol.P2p
        && parts.Count(part => part.Protocol == MultiaddrProtocol.P2pCircuit) == 1
            ? Parse(string.Concat(parts[..^1]))
            : null;

    /// <summary>Whether two addresses are equal.</summary>
    public static bool operator ==(Multiaddr? left, Multiaddr? right) => left is null ? right is null : left.Equals(right);

    /// <summary>Whether two addresses are different.</summary>
    public static bool operator !=(Multiaddr? left, Multiaddr? right) => !(left == right);

    /// <summary>Creates the address of a TCP endpoint.</summary>
    /// <param name="endPoint">The IP address and port. An IPv4 address mapped to IPv6 is converted to IPv4.</param>
    public static Multiaddr FromTcp(IPEndPoint endPoint)
    {
        ArgumentNullException.ThrowIfNull(endPoint);
        var address = endPoint.Address.IsIPv4MappedToIPv6 ? endPoint.Address.MapToIPv4() : endPoint.Address;
        if (address.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork)
            return Parse($"/ip4/{address}/tcp/{endPoint.Port}");

        var zone = address.ScopeId == 0 ? string.Empty : $"/ip6zone/{address.ScopeId}";
        return Parse($"{zone}/ip6/{new IPAddress(address.GetAddressBytes())}/tcp/{endPoint.Port}");
    }

    /// <inheritdoc/>
    public static Multiaddr Parse(string s, IFormatProvider? provider = null)
    {
        ArgumentNullException.ThrowIfNull(s);
        return Parse(s.AsSpan(), provider);
    }

    /// <inheritdoc/>
    public static Multiaddr Parse(ReadOnlySpan<char> s, IFormatProvider? provider = null) =>
        TryParse(s, out var result, out var problem) ? result : throw new FormatException($"'{s}' is not a multiaddr: {problem}");

    /// <inheritdoc/>
    public static bool TryParse([NotNullWhen(true)] string? s, IFormatProvider? provider, [MaybeNullWhen(false)] out Multiaddr result) =>
        TryParse(s.AsSpan(), out result, out _);

    /// <inheritdoc/>
    public static bool TryParse(ReadOnlySpan<char> s, IFormatProvider? provider, [MaybeNullWhen(false)] out Multiaddr result) =>
        TryParse(s, out result, out _);

    /// <summary>Parses the binary form. Returns false when a part is malformed or has an unknown code.</summary>
    /// <param name="bytes">The bytes.</param>
    /// <param name="result">The address.</param>
    public static bool TryFromBytes(ReadOnlySpan<byte> bytes, [NotNullWhen(true)] out Multiaddr? result)
    {
        result = null;
        if (bytes.Length is 0 or > MaxBytes)
            return false;

        var parts = ImmutableArray.CreateBuilder<MultiaddrPart>();
        for (var rest = bytes; !rest.IsEmpty;)
        {
            if (Varint.TryRead(rest, out var code, out var count) != OperationStatus.Done || MultiaddrProtocol.Find(code) is not { } protocol)
                return false;

            rest = rest[count..];
            var size = protocol.FixedBytes;
            if (size == 0 && protocol.HasValue)
            {
                if (Varint.TryRead(rest, out var length, out count) != OperationStatus.Done || length > MaxBytes)
                    return false;
                size = (int)length;
                rest = rest[count..];
            }

            if (size > rest.Length || !MultiaddrValue.TryToText(protocol.Kind, rest[..size], out var value))
                return false;
            parts.Add(new MultiaddrPart(protocol, value));
            rest = rest[size..];
        }

        result = new Multiaddr(bytes.ToArray(), parts.ToImmutable());
        return true;
    }

    /// <summary>Parses the addresses in a peer's message. Ignores invalid and unknown addresses.</summary>
    internal static List<Multiaddr> ReadKnown(IEnumerable<ByteString> addresses)
    {
        List<Multiaddr> known = [];
        foreach (var bytes in addresses)
        {
            if (TryFromBytes(bytes.Span, out var address))
                known.Add(address);
        }

        return known;
    }

    /// <summary>Appends the parts of <paramref name="inner"/> to this address.</summary>
    /// <param name="inner">The address to append.</param>
    /// <exception cref="FormatException">The result is longer than <see cref="MaxBytes"/>.</exception>
    public Multiaddr Encapsulate(Multiaddr inner)
    {
        ArgumentNullException.ThrowIfNull(inner);
        return _bytes.Length + inner._bytes.Length <= MaxBytes
            ? new Multiaddr([.. _bytes, .. inner._bytes], Parts.AddRange(inner.Parts))
            : throw new FormatException($"A multiaddr has at most {MaxBytes} bytes.");
    }

    /// <summary>Returns this address with a peer id at its end. An existing peer id at its end is replaced.</summary>
    /// <param name="peer">The peer.</param>
    public Multiaddr WithPeerId(PeerId peer)
    {
        var suffix = Parse($"/p2p/{peer}");
        return WithoutPeerId()?.Encapsulate(suffix) ?? suffix;
    }

    /// <summary>Returns this address without the peer id at its end; null when the address has no other part.</summary>
    public Multiaddr? WithoutPeerId()
    {
        if (Parts[^1].Protocol != MultiaddrProtocol.P2p)
            return this;
        return Parts.Length == 1 ? null : Parse(string.Concat(Parts[..^1]));
    }

    /// <summary>
    /// Gets the endpoint of a plain TCP address: an IP address or a name, a port, and optionally a peer id.
    /// </summary>
    /// <param name="endPoint">An <see cref="IPEndPoint"/> or a <see cref="DnsEndPoint"/>.</param>
    public bool TryGetTcpEndPoint([NotNullWhen(true)] out EndPoint? endPoint) => TcpEndPoints.TryGet(Parts.AsSpan(), out endPoint);

    /// <inheritdoc/>
    public bool Equals(Multiaddr? other) => other is not null && _bytes.AsSpan().SequenceEqual(other._bytes);

    /// <inheritdoc/>
    public override bool Equals(object? obj) => Equals(obj as Multiaddr);

    /// <inheritdoc/>
    public override int GetHashCode()
    {
        var hash = new HashCode();
        hash.AddBytes(_bytes);
        return hash.ToHashCode();
    }

    /// <summary>The text form, without a trailing slash.</summary>
    public override string ToString() => string.Concat(Parts);

    /// <inheritdoc/>
    public string ToString(string? format, IFormatProvider? formatProvider) => ToString();

    /// <inheritdoc/>
    public bool TryFormat(Span<char> destination, out int charsWritten, ReadOnlySpan<char> format, IFormatProvider? provider)
    {
        var text = ToString();
        var fits = text.TryCopyTo(destination);
        charsWritten = fits ? text.Length : 0;
        return fits;
    }

    private static bool TryParse(ReadOnlySpan<char> text, [NotNullWhen(true)] out Multiaddr? result, out string problem)
    {
        result = null;
        problem = "it must look like /ip4/127.0.0.1/tcp/4001 and have no more than 1,024 bytes.";
        if (text.Length is < 2 or > MaxTextLength || text[0] != '/')
            return false;

        var parts = ImmutableArray.CreateBuilder<MultiaddrPart>();
        var writer = new ArrayBufferWriter<byte>();
        var rest = text[^1] == '/' ? text[1..^1] : text[1..]; // A trailing slash is allowed.
        while (!rest.IsEmpty || parts.Count == 0)
        {
            var name = Take(ref rest);
            if (MultiaddrProtocol.Find(name) is not { } protocol)
            {
                problem = $"'{name}' is not a known multiaddr protocol.";
                return false;
            }

            var value = protocol.HasValue ? Take(ref rest).ToString() : string.Empty;
            if (!TryAppend(writer, protocol, value, out var canonical))
            {
                problem = $"'{value}' is not a valid value for /{protocol.Name}.";
                return false;
            }

            parts.Add(new MultiaddrPart(protocol, canonical));
        }

        if (writer.WrittenCount <= MaxBytes)
            result = new Multiaddr(writer.WrittenSpan.ToArray(), parts.ToImmutable());
        return result is not null;
    }

    private static ReadOnlySpan<char> Take(ref ReadOnlySpan<char> rest)
    {
        var slash = rest.IndexOf('/');
        var taken = slash < 0 ? rest : rest[..slash];
        rest = slash < 0 ? [] : rest[(slash + 1)..];
        return taken;
    }

    private static bool TryAppend(ArrayBufferWriter<byte> writer, MultiaddrProtocol protocol, string value, out string canonical)
    {
        canonical = string.Empty;
        byte[] bytes = [];
        if (protocol.HasValue && !MultiaddrValue.TryToBytes(protocol.Kind, value, out bytes))
            return false;
        if (protocol.HasValue && !MultiaddrValue.TryToText(protocol.Kind, bytes, out canonical))
            return false;

        writer.Advance(Varint.Write(writer.GetSpan(Varint.MaxBytes), (ulong)protocol.Code));
        if (protocol.HasValue && protocol.FixedBytes == 0)
            writer.Advance(Varint.Write(writer.GetSpan(Varint.MaxBytes), (ulong)bytes.Length));
        writer.Write(bytes);
        return true;
    }
}
