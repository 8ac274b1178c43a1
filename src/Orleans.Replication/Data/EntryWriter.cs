using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Data;

/// <summary>Where an entry is stored.</summary>
internal sealed record EntryPlace(RecordLayout Layout, string Group, byte[] Head);

/// <summary>
/// Replaces and deletes whole entries. An entry that fits one command changes atomically. Of a larger one, the head is deleted
/// first and written last, and each command between requires that there is no head. So a grain sees all of an entry, or nothing.
/// </summary>
internal sealed class EntryWriter(EntryReader reader, DataRoutes routes, int maxCommandBytes, TimeProvider time)
{
    /// <summary>The bytes of a load command without its records.</summary>
    private const int CommandOverheadBytes = 128;

    /// <summary>A command deletes at most this many parts, so that it does not delay the group.</summary>
    private const int MaxDeleted = 4096;

    /// <summary>Each command that frees space in a collection changes its head. A replacement outlasts this many.</summary>
    private const int MaxAttempts = 16;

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

    /// <summary>Leaves a tombstone. Unlike a load, the provider's own command also runs on a full disk.</summary>
    /// <returns>False if the head has another version.</returns>
    public async Task<bool> ClearAsync(EntryPlace place, long expected, CancellationToken cancellationToken)
    {
        var command = new Command(place.Layout.Table, place.Head, place.Layout.Tombstone, expected);
        var result = await routes.ClientOf(place.Group).ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        return result.Status == CommandStatus.Ok;
    }

    /// <summary>Replaces an entry.</summary>
    /// <param name="place">The entry.</param>
    /// <param name="parts">The new parts.</param>
    /// <param name="head">The new head; null to leave the entry without one.</param>
    /// <param name="expected">The version of the head; 0 if there must be none; null for any.</param>
    /// <param name="cancellationToken">Stops waiting. The change may still happen.</param>
    /// <returns>False if the head has another version, or if the grain writes it meanwhile.</returns>
    public async Task<bool> ReplaceAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> parts, ReadOnlyMemory<byte>? head, long? expected,
        CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            // The parts change only together with their head, so the condition also covers these keys.
            var version = expected ?? (await FindAsync(place, cancellationToken).ConfigureAwait(false))?.Version ?? 0;
            var former = await PartsOf(place, cancellationToken).Take(MaxDeleted + 1).ToListAsync(cancellationToken)
                .ConfigureAwait(false);
            List<LoadedRecord> all =
                [.. former.Select(part => LoadedRecord.Delete(part.Key)), .. parts, new(place.Head, head, 0, version)];
            if (place.Layout.IgnoresLooseParts && (former.Count > MaxDeleted || all.Sum(record => (long)record.Bytes) > MaxBytes))
                break;
            if (await TryWriteAsync(place, all, cancellationToken).ConfigureAwait(false))
                return true;
            if (expected is not null || attempt == MaxAttempts)
                return false;
        }

        if (!await TryWriteAsync(place, [LoadedRecord.Delete(place.Head, expected)], cancellationToken).ConfigureAwait(false))
            return false;
        var deletions = PartsOf(place, cancellationToken).Select(part => LoadedRecord.Delete(part.Key));
        return await WriteLooseAsync(place, deletions, cancellationToken).ConfigureAwait(false)
            && await ContinueAsync(place, parts, head, parts.Count, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Adds parts to an entry that has no head. With a head, completes the entry.</summary>
    /// <param name="place">The entry.</param>
    /// <param name="parts">The next parts.</param>
    /// <param name="head">The head; null if more parts follow.</param>
    /// <param name="count">The number of all parts.</param>
    /// <param name="cancellationToken">Stops waiting. The change may still happen.</param>
    /// <returns>False if the grain has written the entry meanwhile.</returns>
    public async Task<bool> ContinueAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> parts, ReadOnlyMemory<byte>? head, long count,
        CancellationToken cancellationToken)
    {
        if (!await WriteLooseAsync(place, parts.ToAsyncEnumerable(), cancellationToken).ConfigureAwait(false))
            return false;

        // A grain that has written and cleared its journal meanwhile has taken some parts with it.
        return head is null
            || (await PartsOf(place, cancellationToken).LongCountAsync(cancellationToken).ConfigureAwait(false) == count
                && await TryWriteAsync(place, [new(place.Head, head, 0, 0)], cancellationToken).ConfigureAwait(false));
    }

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
                    await load.AddAsync(place.Layout.Table, part, 0, cancellationToken).ConfigureAwait(false);
            },
            cancellationToken);

    private Task<bool> TryWriteAsync(
        EntryPlace place, IReadOnlyList<LoadedRecord> records, CancellationToken cancellationToken) =>
        TryAsync(CreateLoad(place.Group), load => load.AddAsync(place.Layout.Table, records, 0, cancellationToken), cancellationToken);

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
