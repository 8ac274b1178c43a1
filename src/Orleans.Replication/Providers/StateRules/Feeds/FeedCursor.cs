using System.Buffers.Text;
using System.IO.Hashing;
using System.Text;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <summary>How far a reader has read the feed of one group.</summary>
/// <param name="After">The reader has all entries up to this index.</param>
/// <param name="Began">The group's index when the reader began. It never had a state that was deleted by then.</param>
internal readonly record struct FeedPosition(long After, long Began)
{
    /// <summary>The reader needs no deletion up to this index.</summary>
    public long DeletedAfter => Math.Max(After, Began);
}

/// <summary>The place of a reader in a feed. It has only numbers, and no key of a grain.</summary>
/// <remarks>Its text is <c>format | hash of the service | hash of the feed | history | positions | checksum</c>, in base64url.</remarks>
/// <param name="History">A hash of the groups, and of each group's <see cref="FeedPart.History"/>.</param>
/// <param name="Positions">One for each group, in the order of the shards.</param>
internal sealed record FeedCursor(long History, IReadOnlyList<FeedPosition> Positions)
{
    /// <returns>Null for a text that is null or empty.</returns>
    /// <exception cref="ArgumentException">The text is damaged, or belongs to another service or feed.</exception>
    public static FeedCursor? Parse(string? text, string service, string feed)
    {
        if (string.IsNullOrWhiteSpace(text))
            return null;
        var bytes = Base64Url.IsValid(text) ? Base64Url.DecodeFromChars(text) : [];
        if (bytes is not [FieldWriter.Format, _, _, _, _, ..] || !bytes.EndsWith(XxHash32.Hash(bytes.AsSpan(..^sizeof(uint)))))
            throw Wrong("is damaged or incomplete. Keep the text of a cursor unchanged");
        var reader = FieldReader.Record(bytes.AsMemory(..^sizeof(uint)));
        if (reader.UInt32() != HashOf(service))
            throw Wrong($"belongs to another ServiceId than '{service}'. Use the cluster that has made it");
        if (reader.UInt32() != HashOf(feed))
            throw Wrong($"belongs to another feed than '{feed}'. Keep one cursor for each feed");
        var history = reader.Int64();
        List<FeedPosition> positions = [];
        while (!reader.IsEnd)
            positions.Add(new(reader.Int64(), reader.Int64()));
        return new(history, positions);

        static ArgumentException Wrong(string reason) => new($"The cursor {reason}, or begin without a cursor.");
    }

    public string ToText(string service, string feed)
    {
        var writer = FieldWriter.Record().UInt32(HashOf(service)).UInt32(HashOf(feed)).Int64(History);
        foreach (var (after, began) in Positions)
            writer.Int64(after).Int64(began);
        var bytes = writer.ToArray();
        return Base64Url.EncodeToString([.. bytes, .. XxHash32.Hash(bytes)]);
    }

    private static uint HashOf(string name) => XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(name));
}
