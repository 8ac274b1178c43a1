using Google.Protobuf;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Data;

/// <summary><c>import</c>: checks or writes one batch. An entry that exists stays, unless the request overwrites.</summary>
internal static class EntryImport
{
    public static async Task<ImportResult> RunAsync(ImportContext context, List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        var request = context.Request;
        var batch = new ImportBatch(context, _ => request.Overwrites ? null : 0);
        if (request.Writes)
            await batch.WriteAsync(entries, cancellationToken).ConfigureAwait(false);
        else if (!request.Overwrites)
            await batch.FindExistingAsync(entries, cancellationToken).ConfigureAwait(false);
        return new(batch.CreateReply(entries), batch.WithoutExisting(entries));
    }
}

/// <summary><c>state put</c>: checks or writes one entry, which must have the etag of the request. A large one takes several batches.</summary>
internal static class EntryPut
{
    public static RpcException Conflict(EntryId entry, long found, long expected, string advice = "") => new(
        FailureKind.Rejected,
        found == 0
            ? $"{entry} does not exist, but the etag {expected} was given. To create it, use --etag none. {advice}".TrimEnd()
            : $"{entry} has the etag {found}, but {(expected == 0 ? "none" : VersionETag.Format(expected))} was given. "
                + "Look at it with 'state get', and use its current etag.");

    /// <exception cref="RpcException">The entry has another etag.</exception>
    public static async Task<ImportResult> RunAsync(ImportContext context, List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        var request = context.Request;
        var batch = new ImportBatch(context, _ => request.Etag);
        long? found = null;
        if (request.Writes)
        {
            await batch.WriteAsync(entries, cancellationToken, ReadBackAsync).ConfigureAwait(false);
        }
        else
        {
            await batch.FindExistingAsync(entries, cancellationToken).ConfigureAwait(false);
            if (entries is [{ PartsBefore: 0 }])
                found = await ReadETagAsync().ConfigureAwait(false);
        }

        if (found is { } etag && (request.Writes ? !batch.Existing.IsEmpty : etag != request.Etag))
            throw Conflict(entries[0].Id, etag, request.Etag, NameAdvice.For(context.Reader.Map, entries[0].Id));
        var reply = batch.CreateReply(entries);
        reply.Etag = found ?? 0;
        return new(reply, entries);

        async Task<long> ReadETagAsync() =>
            (await context.Writer.FindAsync(entries[0].Place, cancellationToken).ConfigureAwait(false))?.Version ?? 0;

        async Task ReadBackAsync()
        {
            try
            {
                if (entries is [var only] && (only.Head is not null || !batch.Existing.IsEmpty))
                    found = await ReadETagAsync().ConfigureAwait(false);
            }
            catch (ReplicationException) when (batch.Existing.IsEmpty)
            {
                // The error of the read says that nothing was written.
                throw new RpcException(FailureKind.Rejected, $"{entries[0].Id} was stored, but its new etag could not be read.");
            }
        }
    }
}

/// <summary>
/// <c>state revert</c> and <c>import --if-unchanged</c>: checks or writes the entries that still have the etag of their line, and that
/// the line would change.
/// </summary>
internal static class ConditionalImport
{
    /// <remarks>The etag of a large entry arrives with its last batch. No grain sees the earlier ones.</remarks>
    public static long? ExpectedOf(DecodedEntry entry) => entry.Head is null ? null : entry.ETag;

    public static async Task<ImportResult> RunAsync(ImportContext context, List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        var request = context.Request;
        var batch = new ImportBatch(context, ExpectedOf);
        var parts = new PartsComparison(context.Reader, request.PartsDigest);
        HashSet<DecodedEntry> same = new(ReferenceEqualityComparer.Instance);

        // The last batch of a large entry must go on to its write, which drops the staged copy after a conflict.
        var judged = entries.Where(entry => entry.Head is not null && !(request.Writes && entry.PartsBefore > 0)).ToLookup(entry => entry.Id);
        Dictionary<EntryId, long> versions = [];
        var heads = context.Reader.FindHeadsAsync(judged.Select(lines => lines.Key), withValues: true, cancellationToken);
        await foreach (var (id, layout, _, head) in heads.ConfigureAwait(false))
        {
            versions[id] = head.Version;
            same.UnionWith(judged[id].Where(entry => !layout.HasParts && head.Value.Span.SequenceEqual(entry.Head!.Value.Span)));
        }

        // A revert has compared its entries already.
        if (!request.FromBackup)
            await FindUneditedAsync(context, parts, entries, same, cancellationToken).ConfigureAwait(false);
        foreach (var entry in judged.SelectMany(lines => lines))
        {
            if (!same.Contains(entry) && versions.GetValueOrDefault(entry.Id) != entry.ETag)
                batch.Existing.Add(entry);
        }

        var due = batch.WithoutExisting(entries.Where(entry => !same.Contains(entry)));
        if (request.Writes)
            await batch.WriteAsync(due, cancellationToken).ConfigureAwait(false);
        var reply = batch.CreateReply(entries);
        reply.Same = same.Count;
        reply.Changed.AddRange(batch.Existing.OrderBy(entry => entry.Line).Select(entry => ImportBatch.Count([entry])));
        if (entries is [.., { Head: null } open])
            reply.PartsDigest = ByteString.CopyFrom(parts.DigestOf(open));
        return new(reply, batch.WithoutExisting(due));
    }

    /// <summary>Finds the entries with parts that are stored as their lines have them.</summary>
    private static Task FindUneditedAsync(
        ImportContext context, PartsComparison parts, List<DecodedEntry> entries, HashSet<DecodedEntry> same, CancellationToken cancellationToken)
    {
        var limits = new ParallelOptions { MaxDegreeOfParallelism = ImportBatch.MaxParallel, CancellationToken = cancellationToken };
        var ended = entries.Where(entry => entry is { Head: not null, Place.Layout.HasParts: true });
        return Parallel.ForEachAsync(ended, limits, async (entry, stop) =>
        {
            if (!await parts.IsStoredAsync(entry, stop).ConfigureAwait(false))
                return;
            lock (same)
                same.Add(entry);
            if (entry.PartsBefore > 0 && context.Request is { Writes: true, Copy: not 0 })
                await context.Writer.AbandonAsync(entry.Place, context.Request.Copy).ConfigureAwait(false);
        });
    }
}
