using System.IO.Hashing;
using Google.Protobuf;

namespace Orleans.Replication.Data;

/// <summary>
/// Finds out whether an imported entry with parts is stored already. A large entry arrives in several batches, so the
/// tool passes the hash of the earlier parts on.
/// </summary>
/// <param name="earlier">The hash of the parts that earlier batches had of this batch's first entry.</param>
internal sealed class PartsComparison(EntryReader reader, ByteString earlier)
{
    /// <summary>Returns the hash of all parts of an entry up to the end of this batch.</summary>
    public byte[] DigestOf(DecodedEntry entry) => entry.Parts.Aggregate(
        entry.PartsBefore > 0 ? earlier.ToByteArray() : [],
        (digest, part) => Extend(digest, part.Key, part.Value.GetValueOrDefault()));

    /// <param name="entry">An entry that ends in this batch.</param>
    public async Task<bool> IsStoredAsync(DecodedEntry entry, CancellationToken cancellationToken)
    {
        var exists = false;
        byte[] digest = [];
        await foreach (var found in reader.ReadAsync(entry.Id, cancellationToken).ConfigureAwait(false))
        {
            exists = true;
            if (found.Part is not null)
                digest = Extend(digest, found.Record.Key, found.Record.Value);
            else if (!IsSameHead(found.Layout, found.Record.Value, entry.Head!.Value))
                return false;
        }

        return exists && digest.AsSpan().SequenceEqual(DigestOf(entry));
    }

    /// <summary>A head that each import creates anew follows from the parts.</summary>
    private static bool IsSameHead(RecordLayout layout, ReadOnlyMemory<byte> stored, ReadOnlyMemory<byte> imported) =>
        layout.CreateHead(0) is not null || layout.AsExported(stored).Span.SequenceEqual(layout.AsExported(imported).Span);

    private static byte[] Extend(byte[] digest, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) =>
        XxHash128.Hash([.. digest, .. XxHash128.Hash(key.Span), .. XxHash128.Hash(value.Span)]);
}
