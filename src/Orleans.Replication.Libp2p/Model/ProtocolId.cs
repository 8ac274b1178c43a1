using System.Text;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// The id of a protocol on a stream, for example <c>/ipfs/ping/1.0.0</c>. Two ids are equal when their text is equal, byte for byte.
/// </summary>
/// <remarks>
/// A protocol id must be a valid line of multistream-select 1.0: 1 to <see cref="MaxBytes"/> bytes of UTF-8 without a newline, and not one of the
/// lines with a special meaning (<c>na</c>, <c>ls</c>, <c>/multistream/1.0.0</c>).
/// </remarks>
public readonly record struct ProtocolId : ISpanParsable<ProtocolId>, ISpanFormattable
{
    /// <summary>Maximum size of a protocol id, in bytes of UTF-8. go-libp2p and js-libp2p have the same limit.</summary>
    public const int MaxBytes = 1_022;

    private static readonly UTF8Encoding StrictUtf8 = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    private readonly string? _value;

    /// <summary>Creates a protocol id.</summary>
    /// <param name="value">The id, for example <c>/echo/1.0.0</c>.</param>
    /// <exception cref="FormatException">The id is empty, too long, contains a newline, or is reserved by multistream-select.</exception>
    public ProtocolId(string value)
    {
        ArgumentNullException.ThrowIfNull(value);
        if (!IsValid(value))
            throw new FormatException($"'{value}' is not a protocol id: it must be one line of 1 to {MaxBytes} bytes of UTF-8, such as /echo/1.0.0.");
        _value = value;
    }

    private ProtocolId(string value, bool _) => _value = value;

    /// <summary>The text of the id; empty for the default value.</summary>
    public string Value => _value ?? string.Empty;

    /// <inheritdoc/>
    public static ProtocolId Parse(ReadOnlySpan<char> s, IFormatProvider? provider = null) => new(s.ToString());

    /// <inheritdoc/>
    public static ProtocolId Parse(string s, IFormatProvider? provider = null) => new(s);

    /// <inheritdoc/>
    public static bool TryParse(ReadOnlySpan<char> s, IFormatProvider? provider, out ProtocolId result) =>
        TryParse(s.Length > MaxBytes ? null : s.ToString(), provider, out result);

    /// <inheritdoc/>
    public static bool TryParse(string? s, IFormatProvider? provider, out ProtocolId result)
    {
        var valid = s is not null && IsValid(s);
        result = valid ? new ProtocolId(s!, true) : default;
        return valid;
    }

    /// <summary>Parses the bytes of a multistream line, without its newline.</summary>
    internal static bool TryParseUtf8(ReadOnlySpan<byte> line, out ProtocolId result)
    {
        result = default;
        if (line.Length is 0 or > MaxBytes)
            return false;

        try
        {
            return TryParse(StrictUtf8.GetString(line), null, out result);
        }
        catch (DecoderFallbackException)
        {
            return false;
        }
    }

    /// <summary>Parses the protocol ids in a peer's message. Ignores invalid ids.</summary>
    internal static List<ProtocolId> ReadValid(IEnumerable<string> values)
    {
        List<ProtocolId> protocols = [];
        foreach (var value in values)
        {
            if (TryParse(value, null, out var protocol))
                protocols.Add(protocol);
        }

        return protocols;
    }

    /// <inheritdoc/>
    public override string ToString() => Value;

    /// <inheritdoc/>
    public string ToString(string? format, IFormatProvider? formatProvider) => Value;

    /// <inheritdoc/>
    public bool TryFormat(Span<char> destination, out int charsWritten, ReadOnlySpan<char> format, IFormatProvider? provider)
    {
        var fits = Value.TryCopyTo(destination);
        charsWritten = fits ? Value.Length : 0;
        return fits;
    }

    private static bool IsValid(string value)
    {
        if (value.Length is 0 or > MaxBytes || value.Contains('\n', StringComparison.Ordinal) || value is "na" or "ls" or "/multistream/1.0.0")
            return false;

        try
        {
            return StrictUtf8.GetByteCount(value) <= MaxBytes;
        }
        catch (EncoderFallbackException)
        {
            return false; // A lone surrogate has no UTF-8 form.
        }
    }
}
