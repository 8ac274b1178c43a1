using System.IO.Hashing;
using System.Text;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Data;

/// <summary>
/// Hashes what a grain can read of one entry. Unlike <see cref="EntryDigests"/>, it leaves out expired items, so a sweep
/// does not change it. The tool and the silo must compute the same hash: do not change it.
/// </summary>
internal sealed class ContentDigest
{
    private XxHash128? _hash;
    private ReadOnlyMemory<byte> _head;

    /// <summary>Empty if the entry has no content.</summary>
    public ByteString Value => _hash is null ? ByteString.Empty : ByteString.CopyFrom(_hash.GetCurrentHash());

    /// <summary>Reads the etag and the content of an entry from one state of its group.</summary>
    /// <param name="now">The time in ticks by which items expire; null for the time of that state.</param>
    public static async Task<EntryContent> ReadAsync(
        EntryReader source, EntryId entry, long? now, CancellationToken cancellationToken)
    {
        // The time of another group may be ahead, and would hide items that have not expired.
        var reader = source.Fork();
        var digest = new ContentDigest();
        var etag = 0L;
        await foreach (var found in reader.ReadAsync(entry, cancellationToken).ConfigureAwait(false))
        {
            if (found.Part is null)
                etag = found.Record.Version;
            digest.Add(found, now ?? reader.Time.UtcTicks);
        }

        return new() { Etag = etag, Digest = digest.Value, TimeTicks = now ?? reader.Time.UtcTicks };
    }

    /// <summary>Adds the head, and then each part.</summary>
    public void Add(in EntryRecord found, long now)
    {
        if (found.Part is null)
        {
            _head = found.Record.Value;
            if (found.Layout.IsCleared(_head))
                return;
        }

        if (found.Layout.ContentOf(_head, found, now) is not { } content)
            return;
        _hash ??= new();
        _hash.Append(Encoding.UTF8.GetBytes(FormattableString.Invariant($"{content.Key}:{content.Value.Length}:")));
        _hash.Append(content.Value.Span);
    }
}
