using System.IO.Hashing;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// Shows the rows of a move in that no grain has read yet as the states that they will become. For example, the row
/// <c>cart/north/1/items</c> is the state <c>items</c> of <c>cart/north/1</c> if no other class fits that key.
/// </summary>
/// <param name="format">The format of the rows' keys.</param>
/// <param name="services">Those of a silo or a client; null for a backup.</param>
internal sealed class WaitingRows(EntryReader reader, DataProvider provider, string format, IServiceProvider? services)
    : IWaitingEntries
{
    /// <summary>The rows of a page are read at once, and each may be large.</summary>
    private const int PageRows = 64;

    /// <summary>Beyond this, a state may be returned twice if its grain takes the row during the request.</summary>
    private const int MaxRemembered = 1_000_000;

    private readonly KnownStates _known = new(format, reader.Map.Catalog, services);

    /// <summary>The hashes of the keys of the states that were returned.</summary>
    private readonly HashSet<ulong> _returned = [];

    public long Uncertain { get; private set; }

    private string ProviderName => field ??= DataNames.Split(provider.Name).Name;

    private StateMigrations? Moves => services?.GetKeyedService<StateMigrations>(ProviderName);

    public async IAsyncEnumerable<EntryRecord> ReadAsync(
        StateFilter filter, GrainId? grain, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var matches = EntryReader.MatcherOf(filter, grain);
        var keys = FindKeysAsync(filter, grain, cancellationToken).Where(key => grain is not null || MayMatch(key));
        await foreach (var page in keys.Chunk(PageRows).WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            var records = await FindAsync(page.Select(StateOf), withValues: true, cancellationToken).ConfigureAwait(false);
            List<(MigratedRow Row, RowReader Reader)> certain = [];
            foreach (var row in records.Select(pair => Decode(pair.Key.Grain, pair.Value))
                .Where(row => row.Payload is not null))
            {
                // Each grain with the key of a shared row starts with a copy of it.
                var isOpen = row.Owner is null || row.Expected is not null;
                var owner = isOpen ? await FindOwnerAsync(row, cancellationToken).ConfigureAwait(false) : null;
                if (owner is { } only && matches(EntryOf(only.State)))
                    certain.Add((row, only));
                else if (isOpen ? owner is null : grain is not null && row.Owner?.Grain != grain)
                    Uncertain++;
            }

            var states = await FindAsync(
                certain.Select(one => one.Reader.State), withValues: false, cancellationToken).ConfigureAwait(false);
            foreach (var (row, (mapping, state, _)) in certain)
            {
                // A grain looks for its row only while it has no record, or only the fence of a transactional state.
                if (states.TryGetValue(state, out var record)
                    && !(mapping.IsTransactional && provider.Layout.IsCleared(record.Value)))
                    continue;
                var (key, value) = (KeyOf(state), GrainRecord.Encode(row.Payload));
                if (_returned.Count < MaxRemembered)
                    _returned.Add(XxHash3.HashToUInt64(key));
                yield return new(EntryOf(state), provider.Layout, Part: null, new(key, row.Version, value, value.Length));
            }
        }

        // A row that no class fits may be of a state that the grain opens without an attribute.
        bool MayMatch(byte[] key) =>
            _known.ReadersOf(key) is not [_, ..] all || all.Exists(one => _known.IsIn(provider.Name, one)
            && (one.IsExact ? matches(EntryOf(one.State))
                : (filter.Name ?? one.State.Name) == one.State.Name
                    && (filter.GrainType is not { } type || KnownStates.IsOf(one.Mapping, type))));
    }

    public async Task<List<EntryId>> FindFittingAsync(IReadOnlyList<EntryId> entries, CancellationToken cancellationToken)
    {
        var rows = entries.Select(entry => (Entry: entry, Key: OldKeys.Of(format, new(entry.Grain, entry.Name))))
            .Where(one => one.Key.Length <= MigratedRows.MaxKeyBytesOf(ProviderName))
            .ToLookup(one => StateOf(one.Key), one => one.Entry);
        var found = await FindAsync(rows.Select(same => same.Key), withValues: false, cancellationToken)
            .ConfigureAwait(false);
        return
        [
            .. found.Where(row => row.Value.Value.IsEmpty || Decode(row.Key.Grain, row.Value).Payload is not null)
                .SelectMany(row => rows[row.Key]),
        ];
    }

    /// <remarks>
    /// A returned row is shown as its grain would leave it. So an import gives what a read of the grain gives.
    /// </remarks>
    public EntryRecord? Reconcile(EntryRecord stored)
    {
        if (_returned.Count == 0)
            return stored;
        if (stored.Entry.Grain.Type != MigratedRow.Type)
            return _returned.Contains(XxHash3.HashToUInt64(stored.Record.Key.Span)) ? null : stored;
        if (stored.Entry.Name != format || stored.Record.Value.IsEmpty
            || Decode(stored.Entry.Grain, stored.Record) is not { IsWaiting: true } row
            || _known.ReadersOf(row.Key).FindAll(one => _returned.Contains(XxHash3.HashToUInt64(KeyOf(one.State))))
                is not [{ State: var owner }, ..])
            return stored;
        var taken = (row with { Owner = owner, IsShared = true }).Encode();
        return stored with { Record = stored.Record with { Value = taken, Length = taken.Length } };
    }

    public Task PlaceAsync(EntryId entry, CancellationToken cancellationToken) =>
        Moves?.Owners.PlaceAsync(new(entry.Grain, entry.Name), typeOf: null, cancellationToken) ?? Task.CompletedTask;

    private static MigratedRow Decode(GrainId row, ScannedRecord record) =>
        MigratedRow.Decode(row.Key.AsSpan().ToArray(), new StateRecord(record.Value, record.Version))!;

    /// <summary>Without the type of a state, a row is shown by its key alone. It is never placed for that reason.</summary>
    private async ValueTask<RowReader?> FindOwnerAsync(MigratedRow row, CancellationToken cancellationToken) =>
        _known.FindCertain(provider.Name, row.Key) is var only && Moves is { } moves
        && (only is null || moves.Declarations.TypeOf(provider.Name, only.Value.State) is not null)
            ? await moves.Owners.FindAsync(row, typeOf: null, cancellationToken).ConfigureAwait(false)
            : only;

    /// <summary>
    /// Returns the keys of the rows that may match. Reads no values, so the caller may pause for any time.
    /// </summary>
    private IAsyncEnumerable<byte[]> FindKeysAsync(StateFilter filter, GrainId? grain, CancellationToken cancellationToken)
    {
        var type = grain?.Type ?? filter.GrainType;
        List<string> names = type is not { } known ? [] : filter.Name is { } name ? [name] : [.. _known.NamesOf(known)];
        if (type == MigratedRow.Type)
            return AsyncEnumerable.Empty<byte[]>();
        if (grain is { } one)
        {
            // Such a row cannot have been stored (MigratedRows.Refuse), and its key could not be built.
            return names.Select(state => OldKeys.Of(format, new(one, state)))
                .Where(key => key.Length <= MigratedRows.MaxKeyBytesOf(ProviderName))
                .DistinctBy(key => new IdSpan(key)).ToAsyncEnumerable();
        }

        var starts = type is null ? [""] : OldKeys.StartsOf(format, type.Value, filter.KeyPrefix ?? "", names);
        return starts.ToAsyncEnumerable()
            .SelectMany(start => reader.ReadAsync(RowsFrom(start), null, withValues: false, cancellationToken))
            .Where(row => row.Record.Value.IsEmpty || Decode(row.Entry.Grain, row.Record).Payload is not null)
            .Select(row => row.Entry.Grain.Key.AsSpan().ToArray());

        StateFilter RowsFrom(string start) =>
            new() { Provider = provider.Name, GrainType = MigratedRow.Type, KeyPrefix = start, Name = format };
    }

    private async Task<Dictionary<StateId, ScannedRecord>> FindAsync(
        IEnumerable<StateId> states, bool withValues, CancellationToken cancellationToken)
    {
        Dictionary<StateId, ScannedRecord> found = [];
        foreach (var same in states.Distinct().GroupBy(state => provider.GroupOf(state.Grain), KeyOf))
        {
            await foreach (var record in reader.FindAsync(
                same.Key, provider.Layout.Table, same, withValues, cancellationToken).ConfigureAwait(false))
                found[MigratedRows.ReadKey(record.Key.Span)] = record;
        }

        return found;
    }

    private StateId StateOf(byte[] rowKey) => new(new GrainId(MigratedRow.Type, new IdSpan(rowKey)), format);

    private EntryId EntryOf(StateId state) => new(provider.Name, state.Grain, state.Name);

    private byte[] KeyOf(StateId state) => GrainStorageTable.Key(ProviderName, state.Grain, state.Name);
}
