using System.Collections.Concurrent;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Data;

/// <summary>Checks or writes one batch of <c>import</c> or <c>state put</c>. The silo keeps nothing between batches.</summary>
internal sealed class EntryImport(ImportRequest request, EntryReader reader, EntryWriter writer, IServiceProvider services)
{
    /// <summary>The number of entries with parts that are written at the same time.</summary>
    private const int MaxParallel = 16;

    private readonly ConcurrentBag<DecodedEntry> _existing = [];
    private readonly HashSet<DecodedEntry> _same = new(ReferenceEqualityComparer.Instance);
    private readonly PartsComparison _parts = new(reader, request.PartsDigest);
    private readonly ConcurrentBag<DecodedEntry> _withoutHolders = [];
    private readonly Dictionary<(string Provider, Runtime.GrainType Type, string Name), TokenMerge?> _merges = [];

    /// <summary>The staged copy of the entry that continues in the next batch.</summary>
    private long _openCopy;

    /// <summary>The entries that exist, have another etag, or have the value of their line already.</summary>
    public IEnumerable<DecodedEntry> Unwritten => _existing.Concat(_same);

    private bool MayReplace => request.IfUnchanged || request.Overwrites || request.Etag != 0;

    public static RpcException Conflict(EntryId entry, long found, long expected, string advice = "") => new(
        FailureKind.Rejected,
        found == 0
            ? $"{entry} does not exist, but the etag {expected} was given. To create it, use --etag none. {advice}".TrimEnd()
            : $"{entry} has the etag {found}, but {(expected == 0 ? "none" : VersionETag.Format(expected))} was given. "
                + "Look at it with 'state get', and use its current etag.");

    /// <summary>Returns the version that an entry must have; 0 if it must not exist; null for any.</summary>
    /// <remarks>The etag of a large entry arrives with its last batch. No grain sees the earlier ones.</remarks>
    public long? ExpectedOf(DecodedEntry entry) => request.IfUnchanged ? (entry.Head is null ? null : entry.ETag)
        : request.Overwrites ? null
        : request.Etag;

    /// <summary>Follows a check. Returns the changes that the same request would make if it wrote.</summary>
    public IEnumerable<PlannedChange> PlanOf(List<DecodedEntry> entries)
    {
        // The entry of a put exists, and the check has compared its etag.
        var staying = request.HasEtag ? [] : Unwritten;
        return entries.ExceptBy(staying.Select(entry => entry.Line), entry => entry.Line)
            .Where(entry => entry.Head is not null).Select(entry => new PlannedChange(entry.Place, entry.Head));
    }

    /// <exception cref="RpcException">An entry does not have the etag of the request.</exception>
    public async Task<ImportReply> RunAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        var due = request.IfUnchanged ? await SiftAsync(entries, cancellationToken).ConfigureAwait(false) : entries;
        if (request.Writes)
            await WriteAsync(due, cancellationToken).ConfigureAwait(false);
        else if (!request.Overwrites && !request.IfUnchanged)
            await FindExistingAsync(entries, cancellationToken).ConfigureAwait(false);

        var reply = new ImportReply
        {
            Existing = Count(_existing.Where(entry => entry.Head is not null)),
            Untyped = Count(entries.Where(entry => entry.IsUntyped)),
            WithoutHolders = Count(_withoutHolders),
            Groups = { entries.Select(entry => entry.Place.Group).Distinct() },
            Copy = _openCopy,
            Changed = { _existing.Where(_ => request.IfUnchanged).OrderBy(entry => entry.Line).Select(entry => Count([entry])) },
            Same = _same.Count,
            SkipsRest = _existing.Any(entry => entry.Head is null),
        };

        if (request.IfUnchanged && entries is [.., { Head: null } open])
            reply.PartsDigest = Google.Protobuf.ByteString.CopyFrom(_parts.DigestOf(open));

        // A large entry is counted with its last batch, but only this one has its name.
        if (reply is { SkipsRest: true, Existing: null or { Count: 0 } })
            reply.Existing = new() { First = _existing.First().Id.ToString() };
        if (entries.FindAll(entry => entry.Doubt is not null) is [var first, ..] doubtful)
            reply.Doubtful = new() { Count = doubtful.Count, FirstLine = first.Line, First = first.Doubt };
        if (request.HasEtag && entries is [var only]
            && (request.Writes ? only.Head is not null || reply.SkipsRest : only.PartsBefore == 0))
        {
            reply.Etag = await ReadETagAsync(only, cancellationToken).ConfigureAwait(false);
            if (request.Writes ? !_existing.IsEmpty : reply.Etag != request.Etag)
                throw Conflict(only.Id, reply.Etag, request.Etag, NameAdvice.For(reader.Map, only.Id));
        }

        return reply;
    }

    private static CountedEntries Count(IEnumerable<DecodedEntry> entries) => entries.MinBy(entry => entry.Line) is { } first
        ? new() { Count = entries.Count(), FirstLine = first.Line, First = first.Id.ToString() }
        : new();

    private async Task<long> ReadETagAsync(DecodedEntry entry, CancellationToken cancellationToken)
    {
        try
        {
            return (await writer.FindAsync(entry.Place, cancellationToken).ConfigureAwait(false))?.Version ?? 0;
        }
        catch (ReplicationException) when (request.Writes && _existing.IsEmpty)
        {
            // The error of the read says that nothing was written.
            throw new RpcException(FailureKind.Rejected, $"{entry.Id} was stored, but its new etag could not be read.");
        }
    }

    /// <summary>Returns the entries that still have their etag, and whose line would change them.</summary>
    private async Task<List<DecodedEntry>> SiftAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        // The last batch of a large entry must go on to its write, which drops the staged copy after a conflict.
        var judged = entries.Where(entry => entry.Head is not null && !(request.Writes && entry.PartsBefore > 0))
            .ToLookup(entry => entry.Id);
        Dictionary<EntryId, long> versions = [];
        var heads = reader.FindHeadsAsync(judged.Select(same => same.Key), withValues: true, cancellationToken);
        await foreach (var (id, layout, _, head) in heads.ConfigureAwait(false))
        {
            versions[id] = head.Version;
            _same.UnionWith(
                judged[id].Where(entry => !layout.HasParts && head.Value.Span.SequenceEqual(entry.Head!.Value.Span)));
        }

        // A revert has compared its entries already.
        if (!request.FromBackup)
            await FindUneditedAsync(entries, cancellationToken).ConfigureAwait(false);
        foreach (var entry in judged.SelectMany(same => same))
        {
            if (!_same.Contains(entry) && versions.GetValueOrDefault(entry.Id) != entry.ETag)
                _existing.Add(entry);
        }

        return [.. entries.ExceptBy(Unwritten.Select(entry => entry.Line), entry => entry.Line)];
    }

    /// <summary>Finds the entries with parts that are stored as their lines have them.</summary>
    private Task FindUneditedAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        var limits = new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken };
        var ended = entries.Where(entry => entry is { Head: not null, Place.Layout.HasParts: true });
        return Parallel.ForEachAsync(ended, limits, async (entry, stop) =>
        {
            if (!await _parts.IsStoredAsync(entry, stop).ConfigureAwait(false))
                return;
            lock (_same)
                _same.Add(entry);
            if (entry.PartsBefore > 0 && request is { Writes: true, Copy: not 0 })
                await writer.AbandonAsync(entry.Place, request.Copy).ConfigureAwait(false);
        });
    }

    private async Task FindExistingAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        foreach (var same in entries.GroupBy(entry => (entry.Place.Group, entry.Place.Layout.Table)))
        {
            var (group, table) = same.Key;
            var heads = same.OrderBy(entry => (ReadOnlyMemory<byte>)entry.Place.Head, EntryReader.ByBytes).ToList();

            // In an empty cluster, one seek answers for all.
            var all = new RecordRange(heads[0].Place.Head, RecordRange.Key(heads[^1].Place.Head).End);
            if (await reader.SeekAsync(group, table, all, cancellationToken).ConfigureAwait(false) is null)
                continue;
            var found = await reader.FindAsync(
                group, table, heads.Select(entry => entry.Place.Head), withValues: false, cancellationToken)
                .Select(record => record.Key).ToListAsync(cancellationToken).ConfigureAwait(false);
            foreach (var entry in heads.Where(entry => found.BinarySearch(entry.Place.Head, EntryReader.ByBytes) >= 0))
                _existing.Add(entry);
        }
    }

    private async Task WriteAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        var limits = new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken };
        var byNeed = entries.ToLookup(entry => entry.Place.Layout.HasParts || TokensOf(entry) is not null);
        var alone = byNeed[true].Select(entry => (Entry: entry, Merge: TokensOf(entry))).ToList();
        await Parallel.ForEachAsync(byNeed[false].GroupBy(entry => entry.Place.Group), limits, LoadAsync).ConfigureAwait(false);
        await Parallel.ForEachAsync(alone, limits, (one, stop) => WriteAloneAsync(one.Entry, one.Merge, stop)).ConfigureAwait(false);
    }

    /// <summary>Writes entries of one record each, many in a command.</summary>
    private async ValueTask LoadAsync(IGrouping<string, DecodedEntry> entries, CancellationToken cancellationToken)
    {
        // Memory is equal only to itself, so an entry that the file has twice has two keys here.
        var byKey = entries.ToDictionary(entry => (ReadOnlyMemory<byte>)entry.Place.Head);
        var load = writer.CreateLoad(entries.Key, skipped => _existing.Add(byKey[skipped.Key]));
        foreach (var entry in entries.OrderBy(entry => entry.Place.Layout.Table, StringComparer.Ordinal))
        {
            var record = new LoadedRecord(entry.Place.Head, entry.Head, 0, ExpectedOf(entry));
            await load.AddAsync(entry.Place.Layout.Table, record, cancellationToken).ConfigureAwait(false);
        }

        await load.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    private async ValueTask WriteAloneAsync(DecodedEntry entry, TokenMerge? merge, CancellationToken cancellationToken)
    {
        var expected = ExpectedOf(entry);
        var writing = merge is not null ? writer.MergeAsync(entry, merge, expected, _withoutHolders.Add, cancellationToken)
            : entry is { PartsBefore: 0, Head: not null }
                ? writer.ReplaceAsync(entry.Place, entry.Parts, entry.Head, expected, cancellationToken)
            : WriteShareAsync(entry, cancellationToken);
        if (!await writing.ConfigureAwait(false))
            _existing.Add(entry);
    }

    /// <summary>Writes this batch's share of a large entry.</summary>
    private async Task<bool> WriteShareAsync(DecodedEntry entry, CancellationToken cancellationToken)
    {
        var expected = ExpectedOf(entry);
        var writing = entry.PartsBefore == 0
            ? writer.BeginAsync(entry.Place, entry.Parts, expected, cancellationToken)
            : writer.ContinueAsync(entry.Place, request.Copy, entry.Parts, cancellationToken);
        if (await writing.ConfigureAwait(false) is not { } copy)
            return false;
        if (entry.Head is null)
            _openCopy = copy;
        return entry.Head is null || await writer
            .EndAsync(entry.Place, copy, entry.Head, entry.PartsBefore + entry.Parts.Count, expected, cancellationToken)
            .ConfigureAwait(false);
    }

    private TokenMerge? TokensOf(DecodedEntry entry)
    {
        var key = (entry.Id.Provider, entry.Id.Grain.Type, entry.Id.Name);
        var merge = _merges.TryGetValue(key, out var known) ? known
            : _merges[key] = entry.Place.Layout.FindTokens(entry.Id, services);
        return merge is not null && (ExpectedOf(entry) != 0 || EntryWriter.HasHolders(entry.Head!.Value, merge))
            ? merge
            : null;
    }
}
