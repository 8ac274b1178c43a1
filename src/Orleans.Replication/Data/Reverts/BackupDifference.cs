using System.Runtime.CompilerServices;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>An entry that differs between two backups.</summary>
/// <param name="ETag">Its version in the second one; 0 if that has no record.</param>
/// <param name="Digest">Its hash in the first one; empty if that lacks it, so that a revert deletes it.</param>
internal sealed record ChangedEntry(EntryId Id, long ETag, ByteString Digest)
{
    /// <summary>True if the entry may have existed although the first backup lacks it. Then it must not be deleted.</summary>
    public bool IsInDoubt { get; init; }

    /// <summary>True if the second backup lacks the entry, or has it as cleared or without items.</summary>
    public bool IsDeleted { get; init; }

    public static ChangedEntry Of(RevertedEntry message) =>
        new(new(message.Provider, GrainKeys.Of(message.Grain)!.Value, message.Name), message.Etag, message.Digest);

    public RevertedEntry ToMessage() => new()
    {
        Provider = Id.Provider,
        Grain = new() { Type = ByteString.CopyFrom(Id.Grain.Type.AsSpan()), Key = ByteString.CopyFrom(Id.Grain.Key.AsSpan()) },
        Name = Id.Name,
        Etag = ETag,
        Digest = Digest,
    };
}

/// <summary>
/// Finds the entries that differ between two backups of one cluster, in constant memory. It looks each key up in the other backup,
/// because a move between them changes the order of the entries.
/// </summary>
/// <param name="grain">If set, only the entries of this grain.</param>
internal sealed class BackupDifference(EntryReader good, EntryReader bad, StateFilter filter, GrainId? grain)
{
    private const int PageEntries = 1024;

    /// <summary>True if <see cref="FindAsync"/> has met a selected entry in one of the backups.</summary>
    public bool HasSelected { get; private set; }

    public StateFilter Filter => filter;

    /// <summary>Requires two backups of one history, in their order.</summary>
    /// <exception cref="ArgumentException">They are something else.</exception>
    public static void RequireOrder(ClusterBackupInfo good, ClusterBackupInfo bad)
    {
        if ((good.Cluster, good.Service, good.Groups[0].Incarnation) != (bad.Cluster, bad.Service, bad.Groups[0].Incarnation))
            throw new ArgumentException("The backups are of different clusters, or a restore lies between them.");
        var later = bad.Groups.ToDictionary(group => (group.Name, group.Incarnation), group => group.Index);
        if (good.Groups.Any(group => group.Index > later.GetValueOrDefault((group.Name, group.Incarnation), long.MaxValue)))
        {
            throw new ArgumentException(
                $"The backups are in the wrong order. --to is of {good.Created:u}, and must be the one from before the damage. "
                + $"--bad is of {bad.Created:u}.");
        }
    }

    /// <summary>Requires that a selected entry which a backup lacks was not in a former store at that time.</summary>
    /// <param name="needed">The moves in whose old store one of the backups needs.</param>
    /// <exception cref="ArgumentException">It may have been, or neither backup has the provider.</exception>
    public void RequireComplete(IEnumerable<string> needed)
    {
        foreach (var provider in (HasProvider(good) ? good : bad).Map.Select(filter.Provider).Concat(Select(bad)))
        {
            var move = DataNames.Of(DataNames.MoveIn, provider.Name);
            if (needed.Contains(move)
                || (bad.Map.Catalog.Find(move) is { } mark && mark.Added != good.Map.Catalog.Find(move)?.Added))
            {
                throw new ArgumentException(
                    $"A backup is from before the end of '{move}', so it lacks entries that existed. Use later backups, or "
                    + "name another --provider.");
            }
        }
    }

    /// <summary>Returns the entries to put back, and then those to delete, some at a time.</summary>
    public async IAsyncEnumerable<List<ChangedEntry>> FindAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var page in PagesOf(good, cancellationToken).ConfigureAwait(false))
        {
            HasSelected = true;
            yield return await FindReplacedAsync(page, cancellationToken).ConfigureAwait(false);
        }

        await foreach (var page in PagesOf(bad, cancellationToken).ConfigureAwait(false))
        {
            HasSelected = true;
            foreach (var same in page.GroupBy(head => head.Entry.Provider))
                yield return await FindCreatedAsync(bad.Map.Find(same.Key)!, [.. same], cancellationToken)
                    .ConfigureAwait(false);
        }
    }

    private static bool Exists(EntryRecord head) => !head.Layout.IsCleared(head.Record.Value);

    private static bool IsEmpty(EntryRecord head) => !head.Record.Value.IsEmpty && head.Layout.CountItems(head.Record.Value) == 0;

    private bool HasProvider(EntryReader reader) =>
        filter.Provider is not { } name || reader.Map.Providers.Any(provider => provider.Has(name));

    private IReadOnlyList<DataProvider> Select(EntryReader reader) =>
        HasProvider(reader) ? reader.Map.Select(filter.Provider) : [];

    /// <remarks>
    /// Streams and migrations keep records under the types that start with <c>sys.</c>, and these must not go back.
    /// </remarks>
    private IAsyncEnumerable<EntryRecord[]> PagesOf(EntryReader reader, CancellationToken cancellationToken) =>
        !HasProvider(reader)
            ? AsyncEnumerable.Empty<EntryRecord[]>()
            : reader.ReadAsync(filter, grain, withValues: false, cancellationToken)
                .Where(found => found.Part is null && !found.Entry.Grain.Type.AsSpan().StartsWith("sys."u8)
                    && DataKinds.FindReservation(found.Entry.Grain) is null)
                .Chunk(PageEntries);

    private async Task<List<ChangedEntry>> FindReplacedAsync(EntryRecord[] page, CancellationToken cancellationToken)
    {
        var heads = await bad.FindHeadsAsync(page.Select(head => head.Entry), withValues: false, cancellationToken)
            .ToDictionaryAsync(head => head.Entry, cancellationToken: cancellationToken).ConfigureAwait(false);
        var written = page.Where(head => Exists(head) && heads.GetValueOrDefault(head.Entry).Record.Version != head.Record.Version)
            .Select(head => head.Entry).ToList();
        var before = await EntryDigests.ReadAsync(good, written, cancellationToken).ConfigureAwait(false);
        var after = await EntryDigests.ReadAsync(bad, written, cancellationToken).ConfigureAwait(false);
        return
        [
            .. from entry in written
               where before[entry] != after.GetValueOrDefault(entry)
               let head = heads.GetValueOrDefault(entry)
               select new ChangedEntry(entry, head.Record.Version, before[entry]) { IsDeleted = !after.ContainsKey(entry) || IsEmpty(head) },
        ];
    }

    private async Task<List<ChangedEntry>> FindCreatedAsync(
        DataProvider provider, List<EntryRecord> page, CancellationToken cancellationToken)
    {
        // Replicated states that have moved between the backups have the name of their former place too.
        var former = bad.Map.Providers.Where(provider.SharesRecordsWith).Select(alias => good.Map.Find(alias.Name))
            .OfType<DataProvider>().ToList();
        var asked = former.SelectMany(alias => page.Select(head => head.Entry with { Provider = alias.Name }));
        var known = await good.FindHeadsAsync(asked, withValues: false, cancellationToken)
            .ToLookupAsync(head => head.Entry with { Provider = provider.Name }, Exists, cancellationToken: cancellationToken)
            .ConfigureAwait(false);

        // Without a record, a grain reads the row of a former store that has its key.
        List<EntryId> unknown = [.. page.Select(head => head.Entry).Where(entry => !known.Contains(entry))];
        HashSet<EntryId> doubtful = former is not [var first, ..] ? [.. page.Where(Exists).Select(head => head.Entry)]
            : first.Layout.OpenWaiting(good, first, services: null) is { } rows
                ? [.. await rows.FindFittingAsync(unknown, cancellationToken).ConfigureAwait(false)]
                : [];
        return
        [
            .. from head in page
               where doubtful.Contains(head.Entry) || (Exists(head) && !known[head.Entry].Contains(true))
               let isInDoubt = doubtful.Contains(head.Entry)
               select new ChangedEntry(head.Entry, head.Record.Version, ByteString.Empty) { IsInDoubt = isInDoubt },
        ];
    }
}
