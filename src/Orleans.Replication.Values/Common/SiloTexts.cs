using System.IO.Hashing;
using System.Text;

namespace Orleans.Replication.Groups.Tables;

/// <summary>
/// Converts the addresses of silos to UTF-8 and back, and remembers the recent ones. Each activation needs about ten such
/// conversions. Thread-safe: a place holds an immutable pair, which another address may replace.
/// </summary>
internal static class SiloTexts
{
    private const uint Places = 256;

    private static readonly Pair?[] Formatted = new Pair?[Places];

    /// <summary>Kept apart, because several texts can name one silo.</summary>
    private static readonly Pair?[] Parsed = new Pair?[Places];

    public static ReadOnlySpan<byte> Format(SiloAddress silo)
    {
        ref var place = ref Formatted[(uint)silo.GetHashCode() % Places];
        if (place is not { } known || !ReferenceEquals(known.Silo, silo))
            place = known = new(silo, Encoding.UTF8.GetBytes(silo.ToParsableString()));
        return known.Text;
    }

    public static SiloAddress Parse(ReadOnlySpan<byte> text)
    {
        ref var place = ref Parsed[XxHash3.HashToUInt64(text) % Places];
        if (place is not { } known || !text.SequenceEqual(known.Text))
            place = known = new(SiloAddress.FromParsableString(Encoding.UTF8.GetString(text)), text.ToArray());
        return known.Silo;
    }

    private sealed record Pair(SiloAddress Silo, byte[] Text);
}
