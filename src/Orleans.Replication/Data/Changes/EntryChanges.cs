using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>An entry to delete, if it still has the version with which it was found.</summary>
/// <param name="IsCleared">True if the head is a tombstone already.</param>
internal sealed record Deletion(EntryId Entry, EntryPlace Place, long Version, bool IsCleared)
{
    public bool LeavesTombstone { get; init; }

    /// <inheritdoc cref="NoticedEntry.Hash"/>
    public ulong Hash { get; init; }

    public static Deletion Of(EntryId entry, RecordLayout layout, string group, in ScannedRecord head) =>
        new(entry, new(layout, group, head.Key.ToArray()), head.Version, layout.IsCleared(head.Value));

    /// <summary>Returns this deletion with the tombstone that the grain's own deletion would leave.</summary>
    public Deletion AsByGrain(IServiceProvider services) => this with
    {
        LeavesTombstone = !IsCleared && Place.Layout.KeepsTombstone(services, DataNames.Split(Entry.Provider).Name),
    };

    /// <summary>Deletes entries without parts in one group, many in a command.</summary>
    /// <param name="createLoad">Creates a load that skips conflicts, and reports them.</param>
    public static async Task LoadAsync(
        List<Deletion> deletions, Func<Action<LoadedRecord>, BulkLoad> createLoad, Action<EntryId> stays,
        CancellationToken cancellationToken)
    {
        // Memory is equal only to itself, and the load reports the memory that it was given.
        var byKey = deletions.ToDictionary(one => (ReadOnlyMemory<byte>)one.Place.Head, one => one.Entry);
        var load = createLoad(skipped => stays(byKey[skipped.Key]));
        foreach (var one in deletions)
        {
            var (layout, _, head) = one.Place;
            var record = one.LeavesTombstone
                ? new(head, layout.Tombstone, 0, one.Version)
                : LoadedRecord.Delete(head, one.Version);
            await load.AddAsync(layout.Table, record, cancellationToken).ConfigureAwait(false);
        }

        await load.FlushAsync(cancellationToken).ConfigureAwait(false);
    }
}

/// <summary>Writes a batch of changes. It reports each entry that it leaves as it is, from any thread.</summary>
internal delegate Task BatchWriter(Action<EntryId> stays);

/// <summary>
/// The one path on which entries are deleted or replaced from outside their grains: by <c>state put</c>, <c>state
/// delete</c>, <c>import</c>, <c>delete-all</c>, <c>state revert</c> and expiry. Lives for one request, or one sweep.
/// For each batch, it
/// <list type="number">
/// <item>prepares the migrations,</item>
/// <item>tells the silos which entries will change,</item>
/// <item>lets the caller write, each entry by its version,</item>
/// <item>says "done", drops the copies of a former store, and follows migrations out, even if the tool is gone.</item>
/// </list>
/// </summary>
internal sealed class EntryChanges(RunningMigrations moves, DataRoutes routes, IServiceProvider services)
{
    private const int MaxParallel = 128;

    /// <summary>True if a grain may still serve a former value, because it or its silo has not answered in time.</summary>
    public bool MayBeActive { get; private set; }

    private CopyNotices Notices => field ??= services.GetRequiredService<CopyNotices>();

    private LoadNotice Calls => field ??= new(
        services, SiloTime.Of(services), services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.Data));

    /// <summary>
    /// Decides which deletions leave a tombstone, because another store may still have the state. A cleared state that needs
    /// its tombstone is left out.
    /// </summary>
    public async Task<List<Deletion>> PlanAsync(IEnumerable<Deletion> found, CancellationToken cancellationToken)
    {
        List<Deletion> planned = [];
        foreach (var some in found.Chunk(MaxParallel))
        {
            var needs = await Task.WhenAll(some.Select(one => NeedsTombstoneAsync(one, cancellationToken))).ConfigureAwait(false);
            planned.AddRange(some.Zip(needs).Where(one => !(one.Second && one.First.IsCleared))
                .Select(one => one.Second ? one.First with { LeavesTombstone = true } : one.First));
        }

        return planned;
    }

    /// <param name="planned">From <see cref="PlanAsync"/>.</param>
    /// <returns>The entries that were deleted.</returns>
    /// <exception cref="ReplicationUnavailableException">For an expiry: a silo has not answered. Nothing was deleted.</exception>
    public async Task<List<Deletion>> DeleteAsync(
        ChangeCause cause, List<Deletion> planned, BatchWriter write, CancellationToken cancellationToken)
    {
        await moves.PrepareChangeAsync(planned.Where(one => !one.IsCleared).Select(one => one.Entry), cancellationToken)
            .ConfigureAwait(false);
        await ForEachAsync(
            planned.Where(one => !one.LeavesTombstone).Select(one => one.Entry),
            (notes, entry) => notes.NoteRemovalAsync(entry.Grain, entry.Name, cancellationToken)).ConfigureAwait(false);

        // Only a state with a tombstone can have a row of a former store.
        var entries = planned.ConvertAll(one => NoticedEntry.Of(one.Entry, one.Version, one.Hash));
        var withRows = planned.Where(one => one.LeavesTombstone).Select(one => one.Entry);
        var kept = await ChangeAsync(cause, entries, write, withRows).ConfigureAwait(false);
        return planned.FindAll(one => !kept.Contains(one.Entry));
    }

    /// <summary>The caller has prepared the migrations, since it needs that to check the entries too.</summary>
    /// <param name="entries">Each with the version that it must have; 0 if it must not exist; null for any.</param>
    public Task ReplaceAsync(IEnumerable<(EntryId Entry, long? Expected)> entries, BatchWriter write) => ChangeAsync(
        ChangeCause.Replacement, [.. entries.Select(one => NoticedEntry.Of(one.Entry, one.Expected))], write, withRows: []);

    /// <returns>The entries that stay as they were.</returns>
    private async Task<HashSet<EntryId>> ChangeAsync(
        ChangeCause cause, List<NoticedEntry> entries, BatchWriter write, IEnumerable<EntryId> withRows)
    {
        NoticedEntry[] held = [.. entries.Where(entry => RecordLayout.Of(entry.Provider)!.IsKeptByGrain(entry.Id))];
        var notice = held.Length == 0 ? null : Notices.Create(cause, held);
        var answers = notice is null ? [] : await Notices.ExpectAsync(notice).ConfigureAwait(false);
        var (kept, isCertain) = (new HashSet<EntryId>(), false);
        try
        {
            // Without the notice, the saves of that silo's grains would fail. An operator cannot wait for that.
            if (cause == ChangeCause.Expiry && answers.FirstOrDefault(one => one.Value == NoticeAnswer.Silent).Key is { } silent)
            {
                kept.UnionWith(entries.Select(entry => entry.Id));
                throw new ReplicationUnavailableException($"Silo {silent} does not answer, and may have active grains.");
            }

            await write(Keep).ConfigureAwait(false);
            isCertain = true;
        }
        finally
        {
            // A batch that has failed may have changed some entries too.
            List<EntryId> changed = [.. entries.Select(entry => entry.Id).Where(entry => !kept.Contains(entry))];
            var dropping = ForEachAsync(
                withRows.Where(entry => !kept.Contains(entry)),
                (notes, entry) => notes.DropCopiesAsync(entry.Grain, entry.Name, CancellationToken.None));
            await Task.WhenAll(dropping, notice is null ? Task.CompletedTask : NotifyAsync(notice, answers, kept, isCertain))
                .ConfigureAwait(false);
            await moves.FollowAsync(changed).ConfigureAwait(false);
        }

        return kept;

        void Keep(EntryId entry)
        {
            lock (kept)
                kept.Add(entry);
        }
    }

    /// <param name="isCertain">False after a failure. A command may then still take effect, so the silos go on watching.</param>
    private async Task NotifyAsync(
        ChangeNotice notice, Dictionary<SiloAddress, NoticeAnswer> answers, HashSet<EntryId> kept, bool isCertain)
    {
        HashSet<GrainId> grains = [.. notice.Entries.Where(entry => !kept.Contains(entry.Id)).Select(entry => entry.Grain)];
        if (isCertain || grains.Count == 0)
        {
            var patience = notice.Cause == ChangeCause.Expiry ? TimeSpan.Zero : CopyNotices.Patience;
            answers = await Notices.DoneAsync(notice, answers, [.. grains], patience).ConfigureAwait(false);
        }

        if (grains.Count == 0)
            return;
        if (answers.ContainsValue(NoticeAnswer.Unable))
            await Calls.DeactivateAsync(grains).ConfigureAwait(false);
        if (notice.Cause != ChangeCause.Expiry && notice.Entries.Any(entry => entry.Version != 0))
            await Calls.NotifyKindsAsync(grains).ConfigureAwait(false);
        MayBeActive |= answers.ContainsValue(NoticeAnswer.Silent) || Calls.HasFailed;
    }

    private Task<bool> NeedsTombstoneAsync(Deletion deletion, CancellationToken cancellationToken)
    {
        var entry = deletion.Entry;
        return deletion.Place.Layout.Tombstone.IsEmpty
            ? Task.FromResult(false)
            : services.GetKeyedService<IRemovalNotes>(entry.Provider)
                ?.NeedsTombstoneAsync(entry.Grain, entry.Name, cancellationToken)
                ?? Task.FromResult(MigrationMark.In(routes, entry.Provider).Exists || MigrationMark.Out(routes, entry.Provider).Exists);
    }

    private async Task ForEachAsync(IEnumerable<EntryId> entries, Func<IRemovalNotes, EntryId, Task> use)
    {
        foreach (var same in entries.GroupBy(entry => entry.Provider))
        {
            if (services.GetKeyedService<IRemovalNotes>(same.Key) is not { } notes)
                continue;
            foreach (var some in same.Chunk(MaxParallel))
                await Task.WhenAll(some.Select(entry => use(notes, entry))).ConfigureAwait(false);
        }
    }
}
