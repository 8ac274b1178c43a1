using System.Collections.Concurrent;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Data;

/// <summary>
/// Writes the lines of one request for <see cref="EntryImport"/>, <see cref="EntryPut"/> and <see cref="ConditionalImport"/>. The silo
/// keeps nothing between batches.
/// </summary>
/// <param name="expectedOf">Returns the version that an entry must have; 0 if it must not exist; null for any.</param>
internal sealed class ImportBatch(ImportContext context, Func<DecodedEntry, long?> expectedOf)
{
    /// <summary>The number of entries with parts that are read or written at the same time.</summary>
    public const int MaxParallel = 16;

    private readonly ConcurrentBag<DecodedEntry> _withoutHolders = [];
    private readonly Dictionary<(string Provider, Runtime.GrainType Type, string Name), TokenMerge?> _merges = [];

    /// <summary>The staged copy of the entry that continues in the next batch.</summary>
    private long _openCopy;

    /// <summary>The entries that exist, or have another etag.</summary>
    public ConcurrentBag<DecodedEntry> Existing { get; } = [];

    private EntryWriter Writer => context.Writer;

    public static CountedEntries Count(IEnumerable<DecodedEntry> entries) => entries.MinBy(entry => entry.Line) is { } first
        ? new() { Count = entries.Count(), FirstLine = first.Line, First = first.Id.ToString() }
        : new();

    /// <summary>Returns the entries that are not among the <see cref="Existing"/> ones.</summary>
    public List<DecodedEntry> WithoutExisting(IEnumerable<DecodedEntry> entries) =>
        [.. entries.ExceptBy(Existing.Select(entry => entry.Line), entry => entry.Line)];

    /// <summary>Returns the fields of the reply that all commands have.</summary>
    public ImportReply CreateReply(List<DecodedEntry> entries)
    {
        var reply = new ImportReply
        {
            Existing = Count(Existing.Where(entry => entry.Head is not null)),
            Untyped = Count(entries.Where(entry => entry.IsUntyped)),
            WithoutHolders = Count(_withoutHolders),
            Groups = { entries.Select(entry => entry.Place.Group).Distinct() },
            Copy = _openCopy,
            SkipsRest = Existing.Any(entry => entry.Head is null),
        };

        // A large entry is counted with its last batch, but only this one has its name.
        if (reply is { SkipsRest: true, Existing.Count: 0 })
            reply.Existing = new() { First = Existing.First().Id.ToString() };
        if (entries.FindAll(entry => entry.Doubt is not null) is [var first, ..] doubtful)
            reply.Doubtful = new() { Count = doubtful.Count, FirstLine = first.Line, First = first.Doubt };
        return reply;
    }

    public async Task FindExistingAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
    {
        foreach (var same in entries.GroupBy(entry => (entry.Place.Group, entry.Place.Layout.Table)))
        {
            var (group, table) = same.Key;
            var heads = same.OrderBy(entry => (ReadOnlyMemory<byte>)entry.Place.Head, EntryReader.ByBytes).ToList();

            // In an empty cluster, one seek answers for all.
            var all = new RecordRange(heads[0].Place.Head, RecordRange.Key(heads[^1].Place.Head).End);
            if (await context.Reader.SeekAsync(group, table, all, cancellationToken).ConfigureAwait(false) is null)
                continue;
            var found = await context.Reader.FindAsync(
                group, table, heads.Select(entry => entry.Place.Head), withValues: false, cancellationToken)
                .Select(record => record.Key).ToListAsync(cancellationToken).ConfigureAwait(false);
            foreach (var entry in heads.Where(entry => found.BinarySearch(entry.Place.Head, EntryReader.ByBytes) >= 0))
                Existing.Add(entry);
        }
    }

    /// <summary>Writes entries, and notifies their grains. An entry with another version is added to <see cref="Existing"/>.</summary>
    /// <param name="readBack">Runs after the writes, before the grains are notified and may write again.</param>
    public Task WriteAsync(List<DecodedEntry> entries, CancellationToken cancellationToken, Func<Task>? readBack = null)
    {
        var whole = entries.FindAll(entry => entry.Head is not null);
        return context.Changes.ReplaceAsync(whole.Select(entry => (entry.Id, expectedOf(entry))), async stays =>
        {
            try
            {
                await StoreAsync(entries, cancellationToken).ConfigureAwait(false);
                await (readBack?.Invoke() ?? Task.CompletedTask).ConfigureAwait(false);
            }
            finally
            {
                // A file can have an entry twice.
                foreach (var entry in whole.Select(entry => entry.Id).Except(WithoutExisting(whole).Select(entry => entry.Id)))
                    stays(entry);
            }
        });
    }

    private async Task StoreAsync(List<DecodedEntry> entries, CancellationToken cancellationToken)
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
        var load = Writer.CreateLoad(entries.Key, skipped => Existing.Add(byKey[skipped.Key]));
        foreach (var entry in entries.OrderBy(entry => entry.Place.Layout.Table, StringComparer.Ordinal))
        {
            var record = new LoadedRecord(entry.Place.Head, entry.Head, 0, expectedOf(entry));
            await load.AddAsync(entry.Place.Layout.Table, record, cancellationToken).ConfigureAwait(false);
        }

        await load.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    private async ValueTask WriteAloneAsync(DecodedEntry entry, TokenMerge? merge, CancellationToken cancellationToken)
    {
        var expected = expectedOf(entry);
        var writing = merge is not null ? Writer.MergeAsync(entry, merge, expected, _withoutHolders.Add, cancellationToken)
            : entry is { PartsBefore: 0, Head: not null }
                ? Writer.ReplaceAsync(entry.Place, entry.Parts, entry.Head, expected, cancellationToken)
            : WriteShareAsync(entry, cancellationToken);
        if (!await writing.ConfigureAwait(false))
            Existing.Add(entry);
    }

    /// <summary>Writes this batch's share of a large entry.</summary>
    private async Task<bool> WriteShareAsync(DecodedEntry entry, CancellationToken cancellationToken)
    {
        var expected = expectedOf(entry);
        var writing = entry.PartsBefore == 0
            ? Writer.BeginAsync(entry.Place, entry.Parts, expected, cancellationToken)
            : Writer.ContinueAsync(entry.Place, context.Request.Copy, entry.Parts, cancellationToken);
        if (await writing.ConfigureAwait(false) is not { } copy)
            return false;
        if (entry.Head is null)
            _openCopy = copy;
        return entry.Head is null || await Writer
            .EndAsync(entry.Place, copy, entry.Head, entry.PartsBefore + entry.Parts.Count, expected, cancellationToken)
            .ConfigureAwait(false);
    }

    private TokenMerge? TokensOf(DecodedEntry entry)
    {
        var key = (entry.Id.Provider, entry.Id.Grain.Type, entry.Id.Name);
        var merge = _merges.TryGetValue(key, out var known) ? known
            : _merges[key] = entry.Place.Layout.FindTokens(entry.Id, context.Services);
        return merge is not null && (expectedOf(entry) != 0 || EntryWriter.HasHolders(entry.Head!.Value, merge))
            ? merge
            : null;
    }
}

/// <summary>One request with lines to import, and the means to serve it.</summary>
internal sealed record ImportContext(ImportRequest Request, EntryReader Reader, EntryWriter Writer, EntryChanges Changes, IServiceProvider Services);

/// <param name="Accepted">The entries that were written. After a check, those that the same request would write.</param>
internal sealed record ImportResult(ImportReply Reply, List<DecodedEntry> Accepted);
