using System.Runtime.CompilerServices;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// Stores the rows of the old store, and hands them to their states. Needs no old store. A row and its state can be in different
/// shards, so a hand-over has three conditional writes: the row with its owner, the state, and the row again. Each can be repeated
/// by any silo at any time. None replaces a newer write, because the state's record is never deleted while the row exists.
/// </summary>
/// <param name="provider">The name of the storage provider.</param>
/// <param name="mark">The mark of its move in. It has the format of the keys, which is the state name of each row.</param>
internal sealed class MigratedRows(string provider, GrainRecords records, MigrationMark mark, Func<StateId, bool> isTransactional)
{
    /// <summary>An upper limit for what a command needs beside a row's payload and three copies of its key.</summary>
    private const int OverheadBytes = 1024;

    /// <summary>A review reads the states of a page at once, and each may be large.</summary>
    private const int PageRows = 64;

    public GrainRecords Records => records;

    /// <summary>The keys of all records of the provider.</summary>
    public RecordRange AllRecords => RecordRange.Prefix(FieldWriter.Key().Text(provider).ToKey());

    /// <summary>The keys of all rows.</summary>
    public RecordRange AllRows => RecordRange.Prefix(FieldWriter.Key().Text(provider).Bytes(MigratedRow.Type.AsSpan()).ToKey());

    /// <summary>The size of the longest old key that a storage provider can store.</summary>
    public static int MaxKeyBytesOf(string provider) => FieldWriter.MaxKeyBytes - (4 * provider.Length) - OverheadBytes;

    /// <summary>Returns the state in the key of a record.</summary>
    public static StateId ReadKey(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        reader.Skip();
        return new(reader.Grain(), reader.Text());
    }

    /// <returns>Null for a row of an earlier move from another kind of store, which an operator has given up.</returns>
    public MigratedRow? Decode(ScannedRecord record) => ReadKey(record.Key.Span) is var id && id.Name == mark.KeyFormat
        ? MigratedRow.Decode(id.Grain.Key.AsSpan().ToArray(), new StateRecord(record.Value, record.Version))
        : null;

    /// <summary>Returns all rows, in pages.</summary>
    public async IAsyncEnumerable<List<MigratedRow>> ScanAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var group in records.Route.All())
        {
            await foreach (var page in group.ScanAsync(new(GrainStorageTable.TableName, [AllRows]), cancellationToken).ConfigureAwait(false))
            {
                foreach (var some in page.Records.Chunk(PageRows))
                    yield return [.. some.Select(Decode).OfType<MigratedRow>()];
            }
        }
    }

    public async Task<Dictionary<StateId, StateRecord?>> FindStatesAsync(IEnumerable<StateId> states, CancellationToken cancellationToken)
    {
        var all = states.Distinct().ToList();
        return all.Zip(await records.FindAsync(all.ConvertAll(KeyOf), cancellationToken).ConfigureAwait(false)).ToDictionary();
    }

    /// <summary>True if no grain has written or cleared a state. Orleans never clears a transactional one: its tombstone is a fence.</summary>
    public bool IsBlank(StateId state, StateRecord? record) => record is null || (MigratedRow.HashOf(record) == 0 && isTransactional(state));

    /// <summary>Returns the row that the old provider would have read for a state; null without a move in.</summary>
    public async Task<MigratedRow?> FindAsync(StateId state, CancellationToken cancellationToken) =>
        mark.KeyFormat is { } format ? await FindAsync(OldKeys.Of(format, state), cancellationToken).ConfigureAwait(false) : null;

    /// <summary>True if the record of a state still has what was copied from the old store.</summary>
    public async Task<bool> IsUnchangedAsync(StateId state, ScannedRecord record, CancellationToken cancellationToken) =>
        await FindAsync(state, cancellationToken).ConfigureAwait(false) is { Hash: not 0 } row
        && row.Hash == MigratedRow.HashOf(new StateRecord(record.Value, record.Version));

    public GrainKey KeyOf(StateId state) => new(state.Grain, GrainStorageTable.Key(provider, state.Grain, state.Name));

    /// <summary>Says why a row is too large; null if it is not.</summary>
    public string? Refuse(OldRow row) => row.Key.Length > MaxKeyBytesOf(provider)
        ? "Its key is too long. Delete it in the old store."
        : (row.Payload?.Length ?? 0L) + (3 * row.Key.Length) + OverheadBytes > records.MaxCommandBytes
            ? $"It has {row.Payload?.Length} bytes, and MaxCommandBytes is {records.MaxCommandBytes}. Raise that limit."
            : null;

    public async Task<MigratedRow?> FindAsync(byte[] key, CancellationToken cancellationToken) =>
        MigratedRow.Decode(key, await records.FindAsync(KeyOf(key), cancellationToken).ConfigureAwait(false));

    /// <summary>Returns the rows that are not stored, except those whose state is known to have been written or cleared here.</summary>
    public async Task<List<OldRow>> FindNewAsync(IReadOnlyList<OldRow> rows, Func<byte[], StateId?> resolve, CancellationToken cancellationToken)
    {
        var known = await FindAsync([.. rows.Select(row => row.Key)], cancellationToken).ConfigureAwait(false);
        var added = rows.Where((row, i) => known[i] is null && row.Payload is not null).ToList();
        var owners = added.ConvertAll(row => resolve(row.Key));
        var states = await FindStatesAsync(owners.OfType<StateId>(), cancellationToken).ConfigureAwait(false);
        return [.. added.Where((_, i) => owners[i] is not { } owner || IsBlank(owner, states[owner]))];
    }

    /// <summary>Stores new and changed rows. A changed row replaces its state only if that was not written here since.</summary>
    /// <param name="resolve">Returns the state of a key if only one is possible.</param>
    public async Task AddAsync(IReadOnlyList<OldRow> rows, Func<byte[], StateId?> resolve, MigrationPass pass, CancellationToken cancellationToken)
    {
        var known = await FindAsync([.. rows.Select(row => row.Key)], cancellationToken).ConfigureAwait(false);
        List<(MigratedRow? Before, MigratedRow After)> changed = [];
        foreach (var (row, before) in rows.Zip(known))
        {
            var hash = MigratedRow.HashOf(row.Payload);
            if (hash == (before?.Hash ?? 0) && !IsLate(before))
                continue;

            // An unfinished hand-over comes first. The next pass sees this row again.
            if (before?.Expected is not null)
                pass.AddChanged(() => OldRow.Describe(row.Key));
            else
                changed.Add((
                    before,
                    (before ?? new(row.Key, 0)) with { Hash = hash, Payload = row.Payload, Owner = before?.Owner ?? resolve(row.Key) }));
        }

        var owned = changed.FindAll(row => row.After.Owner is not null);
        var states = await records.FindAsync([.. owned.Select(row => KeyOf(row.After.Owner!.Value))], cancellationToken).ConfigureAwait(false);
        List<MigratedRow> overruled = [];
        var next = changed.Select(row => row.After).Where(row => row.Owner is null)
            .Concat(owned.Zip(states, (row, state) => Plan(row.Before, row.After, state, pass, overruled)).OfType<MigratedRow>()).ToList();
        foreach (var row in next.Where(row => row.Owner is null || row.Expected is not null))
            pass.AddChanged(() => OldRow.Describe(row.Key));
        await KeepAsync(overruled, cancellationToken).ConfigureAwait(false);
        await PutAsync(next, cancellationToken).ConfigureAwait(false);
        await HandOverAsync([.. next.Concat(known.OfType<MigratedRow>()).Where(row => row.Expected is not null)], cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Writes each row that is unchanged since it was read.</summary>
    public Task PutAsync(IReadOnlyList<MigratedRow> rows, CancellationToken cancellationToken) =>
        records.PutAsync([.. rows.Select(row => (KeyOf(row.Key), (ReadOnlyMemory<byte>)row.Encode(), row.Version))], cancellationToken);

    /// <summary>Finishes the hand-over of rows, as they are stored now.</summary>
    public async Task HandOverAsync(IReadOnlyList<MigratedRow> rows, CancellationToken cancellationToken)
    {
        var stored = await FindAsync([.. rows.Select(row => row.Key)], cancellationToken).ConfigureAwait(false);
        var pending = stored.OfType<MigratedRow>().Where(row => row.Expected is not null).ToList();
        await records.PutAsync([.. pending.Select(row => (KeyOf(row.Owner!.Value), RecordOf(row), row.Expected!.Value))], cancellationToken)
            .ConfigureAwait(false);

        // A write or a fence may have come first. After a write, the payload may be the only copy of the row.
        var states = await FindStatesAsync(pending.Select(row => row.Owner!.Value), cancellationToken).ConfigureAwait(false);
        var missed = pending.Where(row => MigratedRow.HashOf(StateOf(row)) != MigratedRow.HashOf(row.Payload))
            .ToLookup(row => IsBlank(row.Owner!.Value, StateOf(row)));
        var again = missed[true].Select(row => row with { Expected = StateOf(row)?.Version ?? 0 }).ToList();
        var now = await FindAsync([.. missed[false].Select(row => row.Key)], cancellationToken).ConfigureAwait(false);
        await KeepAsync(missed[false].Where((row, i) => now[i]?.Version == row.Version), cancellationToken).ConfigureAwait(false);
        var overtaken = missed[false].Where(IsLate).ToHashSet();
        var done = pending.Except(missed[true]).Select(row => Done(overtaken.Contains(row) ? row with { Hash = MigratedRow.Overtaken } : row));
        await PutAsync([.. done, .. again], cancellationToken).ConfigureAwait(false);
        if (again.Count > 0)
            await HandOverAsync(again, cancellationToken).ConfigureAwait(false);

        StateRecord? StateOf(MigratedRow row) => states[row.Owner!.Value];
    }

    /// <summary>Gives a state without a record the row that the old provider would have read for it.</summary>
    /// <param name="canRead">Returns true if a payload can be deserialized as the state's type.</param>
    public async Task AdoptAsync(
        StateId state, MigratedRow found, Func<byte[], ValueTask<bool>> canRead, CancellationToken cancellationToken)
    {
        for (var row = found; row is not null; row = await FindAsync(found.Key, cancellationToken).ConfigureAwait(false))
        {
            if (row.Expected is not null)
            {
                await HandOverAsync([row], cancellationToken).ConfigureAwait(false);
                continue;
            }

            if (row.Owner == state || row.Payload is null)
                return;
            var isReadable = await canRead(row.Payload).ConfigureAwait(false);
            if (isReadable && row.Owner is null)
            {
                await PutAsync([row with { Owner = state, IsShared = true, Expected = 0 }], cancellationToken).ConfigureAwait(false);
                continue;
            }

            // Both grains had this row. Or the grain cannot read it, and must fail: the row stays for a grain that can.
            if ((isReadable || row.Owner is null)
                && await records.FindAsync(KeyOf(state), cancellationToken).ConfigureAwait(false) is var record && IsBlank(state, record))
                await records.PutAsync([(KeyOf(state), RecordOf(row), record?.Version ?? 0)], cancellationToken).ConfigureAwait(false);
            return;
        }
    }

    /// <summary>Decides what a new or changed row does to the record of its state.</summary>
    /// <returns>Null for a conflict.</returns>
    private MigratedRow? Plan(MigratedRow? before, MigratedRow after, StateRecord? state, MigrationPass pass, List<MigratedRow> overruled)
    {
        var stored = MigratedRow.HashOf(state);
        if (state is not null && stored == after.Hash)
            return Done(after);
        if (before?.Owner is null ? IsBlank(after.Owner!.Value, state) : state is not null && stored == before.Hash)
            return after with { Expected = state?.Version ?? 0 };
        if (pass.Accepts)
        {
            overruled.Add(after);
            return Done(after);
        }

        pass.AddConflict(after.Owner.ToString()!, "was written in both stores");
        return null;
    }

    /// <summary>Stores the payloads of rows beside them, for an operator. No grain reads these records.</summary>
    private Task KeepAsync(IEnumerable<MigratedRow> rows, CancellationToken cancellationToken)
    {
        var kept =
            from row in rows
            where row.Payload is not null
            let state = new StateId(new GrainId(MigratedRow.Type, new IdSpan(row.Key)), $"{MigratedRow.Conflict}{row.Hash:x16}")
            select (KeyOf(state), RecordOf(row), 0L);
        return records.PutAsync([.. kept], cancellationToken);
    }

    /// <summary>True during a hand-over to a state that its grain may have read without this row.</summary>
    private bool IsLate(MigratedRow? row) => row?.Expected is { } expected && (expected != 0 || (mark.IsCopied && !row.IsShared));

    private static MigratedRow Done(MigratedRow row) => row with { Expected = null, Payload = row.IsShared ? row.Payload : null };

    private static ReadOnlyMemory<byte> RecordOf(MigratedRow row) => row.Payload is null ? GrainRecord.Tombstone : GrainRecord.Encode(row.Payload);

    private GrainKey KeyOf(byte[] oldKey) => KeyOf(new StateId(new GrainId(MigratedRow.Type, new IdSpan(oldKey)), mark.KeyFormat ?? ""));

    public async Task<MigratedRow?[]> FindAsync(IReadOnlyList<byte[]> keys, CancellationToken cancellationToken) =>
        [.. keys.Zip(await records.FindAsync([.. keys.Select(KeyOf)], cancellationToken).ConfigureAwait(false), MigratedRow.Decode)];
}
