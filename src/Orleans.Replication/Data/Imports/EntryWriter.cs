using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Data;

/// <summary>Where an entry is stored.</summary>
internal sealed record EntryPlace(RecordLayout Layout, string Group, byte[] Head);

/// <summary>
/// Replaces and deletes entries, whole or not at all. An entry that fits one command changes in that command. A larger one is
/// replaced through a <see cref="StagedCopy"/>. A large entry that is new needs no copy: its parts are written first, each on the
/// condition that there is no head, and the head last.
/// </summary>
internal sealed class EntryWriter(EntryReader reader, DataRoutes routes, int maxCommandBytes, TimeProvider time)
{
    /// <summary>The bytes of a load command without its records.</summary>
    private const int CommandOverheadBytes = 128;

    /// <summary>A command deletes at most this many parts, so that it does not delay the group.</summary>
    private const int MaxDeleted = 4096;

    /// <summary>A merge outlasts this many changes of the head.</summary>
    private const int MaxAttempts = 16;

    private const int MaxTombstonesAtOnce = 128;
    private const int MaxWithPartsAtOnce = 16;

    /// <summary>The maximum size of the records of one command.</summary>
    public int MaxBytes => maxCommandBytes - CommandOverheadBytes;

    public BulkLoad CreateLoad(string group, Action<LoadedRecord>? skipped = null) =>
        new(routes.ClientOf(group), maxCommandBytes, time)
        {
            Flags = skipped is null ? LoadFlags.None : LoadFlags.SkipConflicts,
            Skipped = skipped,
        };

    /// <summary>Returns the head without a large value; null if there is none.</summary>
    public Task<ScannedRecord?> FindAsync(EntryPlace place, CancellationToken cancellationToken) =>
        reader.SeekAsync(place.Group, place.Layout.Table, RecordRange.Key(place.Head), cancellationToken);

    /// <summary>Deletes entries, each only if it has its version. This is the <see cref="BatchWriter"/> of operators.</summary>
    public async Task DeleteAsync(List<Deletion> deletions, Action<EntryId> stays, CancellationToken cancellationToken)
    {
        foreach (var same in deletions.GroupBy(one => (one.Place.Group, one.Place.Layout, one.LeavesTombstone)))
        {
            var (group, layout, leavesTombstone) = same.Key;
            if (leavesTombstone || layout.HasParts)
            {
                var limits = new ParallelOptions
                {
                    MaxDegreeOfParallelism = leavesTombstone ? MaxTombstonesAtOnce : MaxWithPartsAtOnce,
                    CancellationToken = cancellationToken,
                };
                await Parallel.ForEachAsync(same, limits, (one, _) => DeleteAloneAsync(one)).ConfigureAwait(false);
                continue;
            }

            await Deletion.LoadAsync([.. same], skipped => CreateLoad(group, skipped), stays, cancellationToken)
                .ConfigureAwait(false);
        }

        async ValueTask DeleteAloneAsync(Deletion one)
        {
            var deleting = one.LeavesTombstone
                ? ClearAsync(one.Place, one.Version, cancellationToken)
                : ReplaceAsync(one.Place, [], head: null, one.Version, cancellationToken);
            if (!await deleting.ConfigureAwait(false))
                stays(one.Entry);
        }
    }

    /// <summary>Replaces an entry whose parts are all here.</summary>
    /// <param name="head">The new head; null to delete the entry.</param>
    /// <param name="expected">The version of the head; 0 if there must be none; null for any.</param>
    /// <param name="cancellationToken">Stops waiting. The change may still happen.</param>
    /// <returns>False if the head has another version, or if the grain writes it meanwhile. Then the entry is unchanged.</returns>
    public async Task<bool> ReplaceAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> parts, ReadOnlyMemory<byte>? head, long? expected,
        CancellationToken cancellationToken)
    {
        var version = expected ?? (await FindAsync(place, cancellationToken).ConfigureAwait(false))?.Version ?? 0;
        if (await PlanAsync(place, parts, head, version, cancellationToken).ConfigureAwait(false) is { } all)
        {
            if (await TryWriteAsync(place, all, cancellationToken).ConfigureAwait(false))
                return true;
            if (expected is not null)
                return false;
        }

        return await BeginAsync(place, parts, expected, cancellationToken).ConfigureAwait(false) is { } copy
            && await EndAsync(place, copy, head, parts.Count, expected, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Like <see cref="ReplaceAsync"/>, for an entry of one record with tokens in its value.</summary>
    /// <param name="leftOut">Receives a new entry that was written without some of its holders.</param>
    public async Task<bool> MergeAsync(
        DecodedEntry entry, TokenMerge merge, long? expected, Action<DecodedEntry> leftOut, CancellationToken cancellationToken)
    {
        var (place, head) = (entry.Place, entry.Head!.Value);
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            var former = await reader.ScanAsync(place.Group, new(place.Layout.Table, [RecordRange.Key(place.Head)]), cancellationToken)
                .SingleOrDefaultAsync(cancellationToken).ConfigureAwait(false);
            if (former.Version != (expected ?? former.Version))
                return false;
            var (merged, guard) = former.Version != 0 ? (merge(head, former), null)
                : HasHolders(head, merge)
                    ? await MergeDeletedAsync(entry, merge, cancellationToken).ConfigureAwait(false)
                : (head, null);
            var record = new LoadedRecord(place.Head, merged, 0, former.Version);
            var load = new BulkLoad(routes.ClientOf(place.Group), maxCommandBytes, time) { Guard = guard };
            if (!await TryAsync(load, one => one.AddAsync(place.Layout.Table, record, cancellationToken), cancellationToken)
                .ConfigureAwait(false))
                continue;
            if (former.Version == 0 && !merged.Equals(head))
                leftOut(entry);
            return true;
        }

        return false;
    }

    /// <summary>True if a record has tokens that must not come back after a deletion.</summary>
    public static bool HasHolders(ReadOnlyMemory<byte> head, TokenMerge merge) =>
        !merge(head, default(ScannedRecord) with { Version = long.MaxValue }).Equals(head);

    /// <summary>Writes the first parts of a large entry. No grain sees them before <see cref="EndAsync"/>.</summary>
    /// <returns>The id of the staged copy; 0 if the entry needs none; null if the head has another version.</returns>
    public async Task<long?> BeginAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> parts, long? expected, CancellationToken cancellationToken)
    {
        var version = (await FindAsync(place, cancellationToken).ConfigureAwait(false))?.Version ?? 0;
        if (version != (expected ?? version))
            return null;

        // Parts without a head may be those of another import that still runs.
        if (expected != 0 || !place.Layout.IgnoresLooseParts
            || await PartsOf(place, cancellationToken).AnyAsync(cancellationToken).ConfigureAwait(false))
        {
            return await StageAsync(CopyOf(place, 0), parts, cancellationToken).ConfigureAwait(false);
        }

        return await DeleteLooseAsync(place, cancellationToken).ConfigureAwait(false)
            ? await ContinueAsync(place, 0, parts, cancellationToken).ConfigureAwait(false)
            : null;
    }

    /// <summary>Writes the next parts.</summary>
    /// <returns><paramref name="copy"/>; null if the grain has created the entry meanwhile.</returns>
    public async Task<long?> ContinueAsync(EntryPlace place, long copy, IReadOnlyList<LoadedRecord> parts, CancellationToken cancellationToken)
    {
        if (copy != 0)
            return await StageAsync(CopyOf(place, copy), parts, cancellationToken).ConfigureAwait(false);
        return await WriteLooseAsync(place, parts.ToAsyncEnumerable(), cancellationToken).ConfigureAwait(false) ? 0 : null;
    }

    /// <summary>Writes the head of a large entry. Returns like <see cref="ReplaceAsync"/>.</summary>
    /// <param name="count">The number of all parts.</param>
    public async Task<bool> EndAsync(
        EntryPlace place, long copy, ReadOnlyMemory<byte>? head, long count, long? expected, CancellationToken cancellationToken)
    {
        if (copy == 0)
        {
            // A grain that has written and cleared its journal meanwhile has taken some parts with it.
            return await PartsOf(place, cancellationToken).LongCountAsync(cancellationToken).ConfigureAwait(false) == count
                && await TryWriteAsync(place, [new(place.Head, head, 0, 0)], cancellationToken).ConfigureAwait(false);
        }

        var (staged, hasSwitched) = (CopyOf(place, copy), false);
        try
        {
            // A group that was restored meanwhile has the copy with fewer parts.
            var scan = EntryReader.WithoutValues(ReplacementTable.TableName, [RecordRange.Prefix(ReplacementTable.PartsOf(copy))]);
            if (await reader.ScanAsync(place.Group, scan, cancellationToken).LongCountAsync(cancellationToken).ConfigureAwait(false) != count)
                throw StagedCopy.Lost();
            hasSwitched = await staged.SwitchAsync(head, expected, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            if (!hasSwitched)
                await staged.AbandonAsync().ConfigureAwait(false);
        }

        // The outcome is decided. A deletion has succeeded, even if its space returns only later.
        if (hasSwitched)
        {
            await staged.SettleAsync(cancellationToken)
                .ConfigureAwait(head is null ? ConfigureAwaitOptions.SuppressThrowing : ConfigureAwaitOptions.None);
        }

        return hasSwitched;
    }

    /// <summary>Drops the staged copy of a large entry, in place of <see cref="EndAsync"/>.</summary>
    public Task AbandonAsync(EntryPlace place, long copy) => CopyOf(place, copy).AbandonAsync();

    private static async Task<long> StageAsync(StagedCopy copy, IReadOnlyList<LoadedRecord> parts, CancellationToken cancellationToken)
    {
        try
        {
            await copy.AddAsync(parts, cancellationToken).ConfigureAwait(false);
            return copy.Id;
        }
        catch when (copy.Id != 0)
        {
            await copy.AbandonAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Merges with a record that may have been deleted: in this group, or in another one before a move.
    /// </summary>
    /// <returns>The record. If it keeps its holders, also the condition that no deletion has followed.</returns>
    private async Task<(ReadOnlyMemory<byte> Merged, LoadGuard? Guard)> MergeDeletedAsync(
        DecodedEntry entry, TokenMerge merge, CancellationToken cancellationToken)
    {
        var floor = await VersionOfAsync(TokenFloorTable.TableName, TokenFloorTable.Key).ConfigureAwait(false);
        var moved = await VersionOfAsync(FenceTable.TableName, MoveGates.KeyOf(entry.Id.Provider)).ConfigureAwait(false);
        var merged = merge(entry.Head!.Value, default(ScannedRecord) with { Version = Math.Max(floor, moved) });
        return (merged, merged.Equals(entry.Head.Value) ? new(TokenFloorTable.TableName, TokenFloorTable.Key, floor) : null);

        async Task<long> VersionOfAsync(string table, byte[] key) =>
            (await reader.SeekAsync(entry.Place.Group, table, RecordRange.Key(key), cancellationToken)
                .ConfigureAwait(false))?.Version ?? 0;
    }

    /// <summary>Leaves a tombstone. Unlike a load, the provider's own command also runs on a full disk.</summary>
    /// <returns>False if the head has another version.</returns>
    private async Task<bool> ClearAsync(EntryPlace place, long expected, CancellationToken cancellationToken)
    {
        var command = new Command(place.Layout.Table, place.Head, place.Layout.Tombstone, expected);
        var result = await CreateLoad(place.Group).ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        return result.Status == CommandStatus.Ok;
    }

    private StagedCopy CopyOf(EntryPlace place, long id) =>
        new(routes.ClientOf(place.Group), StagedCopy.Describe(place, id), maxCommandBytes, time);

    /// <returns>The changes that replace an entry; null if they do not fit one command.</returns>
    private async Task<List<LoadedRecord>?> PlanAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> parts, ReadOnlyMemory<byte>? head, long version, CancellationToken cancellationToken)
    {
        // The parts change only together with their head, so the condition also covers these keys.
        var former = await PartsOf(place, cancellationToken).Take(MaxDeleted + 1).ToListAsync(cancellationToken).ConfigureAwait(false);
        List<LoadedRecord> all = [.. former.Select(part => LoadedRecord.Delete(part.Key)), .. parts, new(place.Head, head, 0, version)];
        return place.Layout.HasParts && (former.Count > MaxDeleted || all.Sum(record => (long)record.Bytes) > MaxBytes) ? null : all;
    }

    private Task<bool> DeleteLooseAsync(EntryPlace place, CancellationToken cancellationToken) =>
        WriteLooseAsync(place, PartsOf(place, cancellationToken).Select(part => LoadedRecord.Delete(part.Key)), cancellationToken);

    private IAsyncEnumerable<ScannedRecord> PartsOf(EntryPlace place, CancellationToken cancellationToken) =>
        place.Layout.HasParts
        ? reader.ScanAsync(
            place.Group, EntryReader.WithoutValues(place.Layout.Table, place.Layout.PartRanges(place.Head)), cancellationToken)
        : AsyncEnumerable.Empty<ScannedRecord>();

    private Task<bool> WriteLooseAsync(
        EntryPlace place, IAsyncEnumerable<LoadedRecord> parts, CancellationToken cancellationToken) =>
        TryAsync(
            new(routes.ClientOf(place.Group), maxCommandBytes, time) { Guard = new(place.Layout.Table, place.Head, Version: 0) },
            async load =>
            {
                await foreach (var part in parts.WithCancellation(cancellationToken).ConfigureAwait(false))
                    await load.AddAsync(place.Layout.Table, part, cancellationToken).ConfigureAwait(false);
            },
            cancellationToken);

    private Task<bool> TryWriteAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> records, CancellationToken cancellationToken) =>
        TryAsync(CreateLoad(place.Group), load => load.AddAsync(place.Layout.Table, records, cancellationToken), cancellationToken);

    private static async Task<bool> TryAsync(BulkLoad load, Func<BulkLoad, ValueTask> add, CancellationToken cancellationToken)
    {
        try
        {
            await add(load).ConfigureAwait(false);
            await load.FlushAsync(cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (LoadRejectedException)
        {
            return false;
        }
    }
}
