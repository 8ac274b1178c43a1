using System.IO.Hashing;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Copies the states of an old store into a storage provider, and compares them.</summary>
internal sealed class StateMigrationIn : Migration, IMigrationIn
{
    private const int BatchRows = 500;
    private const int BatchBytes = 4 << 20;
    private const int SampledRows = 100;

    /// <summary>How many keys a comparison remembers. It asks the old store again for each other row.</summary>
    private const int MaxSeen = 2_000_000;

    private static readonly RowKind Reminders = new(
        "The old store also has reminders, which no move copies", "Add MoveRemindersFrom. Otherwise they go with the old store.");

    private static readonly RowKind OtherData = new(
        "The old store also has events of streams, or journals of durable grains or jobs, which no move copies",
        "Keep their provider and this store, or first deliver the events and copy the journals through grain calls. "
        + "With the Raft providers, they start empty.");

    private static readonly RowKind Refused = new("Rows that cannot be copied", "Each example has its remedy. These rows go with the old store.");

    private readonly StateMigrations _moves;
    private readonly IOldStates _old;
    private readonly StateMoveInOptions _options;
    private readonly MigratedRows _rows;
    private readonly Lock _lock = new();
    private Task? _checking;
    private bool _hasMapped;
    private volatile bool _mayHold = true;

    private StateMigrationIn(IServiceProvider services, string name, StateMigrations moves, IOldStates old, StateMoveInOptions options)
        : base(services, moves.InMark, options)
    {
        (_moves, _old, _options, _rows) = (moves, old, options, moves.Rows);
        Store = MigrationMark.StoreOf(old.ServiceId, options.StoreName ?? old.Address);
        var types = services.GetRequiredService<GrainTypeResolver>();
        Mappings = [.. options.Mappings.Select(mapping => StateMapping.Of(types.GetGrainType(mapping.Class), mapping.Class, mapping.StateName))];
        var own = moves.Values.SerializerType;
        if (own != old.Serializer.GetType())
        {
            throw new OrleansConfigurationException(
                $"The old store of '{name}' was written with {old.Serializer.GetType()}, but the provider would read it with {own}. "
                + $"States are copied as bytes: set {nameof(RaftGrainStorageOptions)}.{nameof(RaftGrainStorageOptions.GrainStorageSerializer)} "
                + "to the old serializer.");
        }

        // A second store could not be told from the first one, and its states would read as empty.
        if (options.StoreName is null && old.Address.Length == 0)
        {
            throw new OrleansConfigurationException(
                $"The move into '{name}' cannot see the address of the old store. Set {nameof(MoveInOptions.StoreName)} to any text that "
                + "stands for this store.");
        }
    }

    public override string Store { get; }

    public override string KeyFormat => _old.KeyFormat;

    public ForgottenClears Clears => _moves.Clears;

    public IReadOnlyList<StateMapping> Mappings { get; }

    /// <summary>The moves of other providers from the same store. They find the same rows.</summary>
    private IReadOnlyList<StateMigrationIn> Neighbors => field ??=
        [.. Services.GetServices<Migration>().OfType<StateMigrationIn>().Where(other => other != this && other.Store == Store)];

    /// <summary>Adds the setting to a silo.</summary>
    /// <param name="name">The name of the storage provider.</param>
    /// <param name="create">Creates the reader of the old store. It must not connect yet.</param>
    public static void Add(
        IServiceCollection services, string name, Action<StateMoveInOptions>? configure,
        Func<IServiceProvider, StateMoveInOptions, IOldStates> create)
    {
        var options = StoreMoveOptions.Create(configure);
        StoreMigrations.Add(services, StateMigrations.NameOf(DataNames.MoveIn, name), provider =>
            new StateMigrationIn(provider, name, StateMigrations.Of(provider, name), provider.GetRequiredKeyedService<IOldStates>(name), options));
        services.AddKeyedSingleton(name, (provider, _) => create(provider, options));
        StartCheck.AddTo(services, parts => SystemStates.Require(parts, $"The move of states into '{name}'"));
    }

    /// <summary>Begins the move. After a correction of the key format, waits until it has begun again.</summary>
    /// <exception cref="ReplicationException">Nothing may be read through.</exception>
    public async Task PrepareReadAsync(CancellationToken cancellationToken)
    {
        await BeginAsync(cancellationToken).ConfigureAwait(false);
        for (var began = Time.GetTimestamp(); Mark.KeyFormat != KeyFormat;)
        {
            if (Time.GetElapsedTime(began) >= SiloWait)
                throw new ReplicationUnavailableException($"'{Mark.Name}' uses this silo's key format only when all silos have it.");
            await Task.Delay(RetryDelay, Time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <exception cref="ReplicationUnavailableException">The old store has not answered.</exception>
    public async Task<byte[]?> ReadOldAsync(byte[] key, CancellationToken cancellationToken)
    {
        try
        {
            return await _old.FindAsync(key, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            throw Unanswered(error);
        }
    }

    public async Task FetchAsync(GrainId grain, string? name, CancellationToken cancellationToken)
    {
        var names = name is null ? _moves.Declarations.Of(grain.Type).Select(state => state.StateName) : [name];
        foreach (var state in names.Select(one => new StateId(grain, one)).Where(state => grain.Type != MigratedRow.Type && !IsElsewhere(state)))
            await _moves.FetchAsync(state, cancellationToken).ConfigureAwait(false);
    }

    public async Task<RowCensus> RehearseAsync(CancellationToken cancellationToken)
    {
        var payloads = new PayloadCheck(_moves.Values.With(new RenamedTypes(Services) { IsOffline = true }));
        var (placement, census) = (_moves.CreatePlacement(KeyFormat, _moves.Declarations.Own, payloads), new RowCensus());
        var (began, rows) = (Time.GetTimestamp(), 0L);
        await foreach (var row in _old.ScanAsync("", cancellationToken).ConfigureAwait(false))
        {
            var twin = row.HasTwin ? OldKeys.TwinOf(row.Key) : null;
            var verdict = (row.Problem ?? _rows.Refuse(row)) is { } problem ? new([], Refused, problem)
                : row.Payload is null ? RowVerdict.Spare
                : await placement.JudgeAsync(row.Key, row.Payload, twin, cancellationToken).ConfigureAwait(false);
            verdict.AddTo(census, row.Key);
            if (Options.MaxRowsPerSecond is > 0 and var rate
                && TimeSpan.FromSeconds(++rows / (double)rate) - Time.GetElapsedTime(began) is { Ticks: > 0 } ahead)
                await Task.Delay(ahead, Time, cancellationToken).ConfigureAwait(false);
        }

        await JudgeStoreAsync(census, cancellationToken).ConfigureAwait(false);
        census.Notes.AddRange(
            await _old.FindNotesAsync(cancellationToken).ToListAsync(cancellationToken).ConfigureAwait(false));
        return census;
    }

    /// <summary>Copies one row now.</summary>
    /// <returns>False if the old store has no state there.</returns>
    /// <exception cref="ReplicationException">The old store has not answered, or the row cannot be stored.</exception>
    public async Task<bool> ReadThroughAsync(byte[] key, CancellationToken cancellationToken)
    {
        var row = new OldRow(key, await ReadOldAsync(key, cancellationToken).ConfigureAwait(false));
        if (row.Payload is null)
        {
            await CheckOnceAsync(cancellationToken).ConfigureAwait(false);
            return false;
        }

        if (_rows.Refuse(row) is { } reason)
            throw new ReplicationConfigurationException($"The state cannot be copied from the old store. {reason}");
        if (_mayHold && (_mayHold = await Clears.HoldsAsync(Store, cancellationToken).ConfigureAwait(false)))
        {
            throw new ReplicationConfigurationException(
                $"'{Mark.Name}' holds the {OldRow.Describe(key)} back, and will list it. {RowKind.Held.Text}. {RowKind.Held.Remedy}");
        }

        await _rows.AddAsync([row], Resolve, new MigrationPass(), cancellationToken).ConfigureAwait(false);
        return true;
    }

    public override async Task RunAsync(MigrationPass pass, CancellationToken cancellationToken)
    {
        await Services.GetRequiredService<BackgroundReviews>().RequireRecoveredAsync(_moves, cancellationToken).ConfigureAwait(false);

        // New mappings also apply after the old store is gone.
        if (Mark.IsCopied && (!_hasMapped || _moves.OutMark.Exists))
            await ReviewAsync(new(), seen: null, pass, cancellationToken).ConfigureAwait(false);
        _hasMapped = true;

        // The old store may be the target now. Its changes must not come back.
        if (Mark.IsCopied && _moves.OutMark.Exists)
            return;
        var census = new RowCensus();
        var held = await Clears.HoldsAsync(Store, cancellationToken).ConfigureAwait(false) ? census : null;
        HashSet<ulong> seen = [];
        List<OldRow> batch = [];
        var (bytes, limit) = (0L, Options.MaxRowsPerSecond is > 0 and < BatchRows and var rate ? rate : BatchRows);
        await foreach (var row in _old.ScanAsync(pass.Cursor, cancellationToken).ConfigureAwait(false))
        {
            if (IsOfNeighbor(row.Key))
                continue;
            if (batch.Count >= limit || bytes >= BatchBytes)
            {
                await CopyAsync(batch, row.Cursor, held, pass, cancellationToken).ConfigureAwait(false);
                (batch, bytes) = ([], 0);
            }

            // The old provider could not read the first kind either, so an operator may accept it.
            if (row.Problem is not null)
                new RowVerdict([], Refused, row.Problem).AddTo(census, row.Key);
            else if (_rows.Refuse(row) is { } problem)
                pass.AddProblem(OldRow.Describe(row.Key), problem);
            else
                batch.Add(row);
            bytes += row.Payload?.Length ?? 0;
            if (!pass.IsFirst && seen.Count < MaxSeen)
                seen.Add(XxHash3.HashToUInt64(row.Key));
        }

        await CopyAsync(batch, pass.Cursor, held, pass, cancellationToken).ConfigureAwait(false);
        if (pass.IsFirst)
            return;
        await ReviewAsync(census, seen, pass, cancellationToken).ConfigureAwait(false);
        await JudgeStoreAsync(census, cancellationToken).ConfigureAwait(false);
        if (await census.SaveAsync(Routes, Mark.Name, Store, cancellationToken).ConfigureAwait(false) && pass.IsClean && !census.HasHeldRows)
            await Mark.SetCopiedAsync(Store, KeyFormat, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>With a wrong database, service id or hasher, every grain would start empty.</summary>
    protected override async Task CheckStoreAsync()
    {
        // Grains find only rows of the current format, so those of another store would be lost.
        if (Mark.Exists && Mark.KeyFormat != KeyFormat && (Mark.Store != Store || Mark.KeyFormat == OldKeys.AdoNet || KeyFormat == OldKeys.AdoNet))
        {
            throw new ReplicationConfigurationException(
                $"'{Mark.Name}' has begun with another store, and keys of the format '{Mark.KeyFormat}', but the setting of this silo has "
                + $"'{KeyFormat}'. Use the former setting, or correct the address first and the format afterwards.");
        }

        var (rows, problem) = (0, (string?)null);
        await foreach (var row in _old.ScanAsync("", CancellationToken.None).ConfigureAwait(false))
        {
            if ((problem = row.Problem) is null)
                return;
            if (++rows == SampledRows)
                break;
        }

        if (problem is not null)
            throw new ReplicationConfigurationException($"'{Mark.Name}' has not begun on this silo: none of the first {rows} rows can be used. {problem}");
        if (!_options.AllowEmptyStore
            && !await new RowCensus().ListIfEmpty().SaveAsync(Routes, Mark.Name, Store, CancellationToken.None).ConfigureAwait(false))
        {
            throw new ReplicationConfigurationException(
                $"'{Mark.Name}' has not begun on this silo: the old store has no state of the service '{_old.ServiceId}'. Check its address, and "
                + $"the option {nameof(MoveInOptions.ServiceId)}. If it is empty indeed, set {nameof(StateMoveInOptions.AllowEmptyStore)}, "
                + $"or run: orleans-replication stores accept {DataNames.ForShell(Mark.Name)} --at ADDRESS");
        }
    }

    /// <summary>A silo that starts during the move may have a wrong hasher, or find the store emptied. Then every row is missing.</summary>
    private async Task CheckOnceAsync(CancellationToken cancellationToken)
    {
        Task checking;
        lock (_lock)
        {
            if (_checking is not { IsFaulted: false, IsCanceled: false })
                _checking = Task.Run(CheckStoreAsync, CancellationToken.None);
            checking = _checking;
        }

        try
        {
            await checking.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not ReplicationConfigurationException && !cancellationToken.IsCancellationRequested)
        {
            throw Unanswered(error);
        }
    }

    private static ReplicationUnavailableException Unanswered(Exception error) =>
        new($"The state may still be in the old store, which has not answered: {error.Message}", error);

    /// <summary>Adds the findings that concern the whole store.</summary>
    private async Task JudgeStoreAsync(RowCensus census, CancellationToken cancellationToken)
    {
        if (!_options.AllowEmptyStore)
            census.ListIfEmpty();
        var mark = MigrationMark.In(Routes, DataNames.Reminders);
        if (!mark.Exists && !Services.GetServices<Migration>().Any(move => move.Mark.Name == mark.Name)
            && await _old.CountRemindersAsync(cancellationToken).ConfigureAwait(false) is > 0 and var count)
            census.List(Reminders, example: null, count);

        // Their number is left out, because an acceptance must last while their provider goes on writing.
        if (await _old.HasOtherDataAsync(cancellationToken).ConfigureAwait(false))
            census.List(OtherData, example: null, rows: 0);
    }

    /// <summary>A row waits if its grain keeps the state in another provider, or if a class without a mapping fits it too.</summary>
    private StateId? Resolve(byte[] key) =>
        OldKeys.Resolve(KeyFormat, key, Mappings) is { } state && !IsElsewhere(state) && !_moves.Placement.HasRival(key, state) ? state : null;

    private bool IsElsewhere(StateId state) => _moves.Declarations.IsElsewhere(_moves.Provider, state);

    /// <summary>True if the grain of a row keeps it in another provider, whose move copies it.</summary>
    private bool IsOfNeighbor(byte[] key) => Neighbors.Any(other =>
        other.KeyFormat == KeyFormat && other.Resolve(key) is { } state && IsElsewhere(state) && !_moves.Placement.HasRival(key, state));

    /// <param name="held">Lists the rows that may bring a cleared state back; null to copy them.</param>
    private async Task CopyAsync(List<OldRow> batch, string next, RowCensus? held, MigrationPass pass, CancellationToken cancellationToken)
    {
        List<OldRow> rows = [.. batch.DistinctBy(row => new IdSpan(row.Key))];
        foreach (var row in held is null ? [] : await _rows.FindNewAsync(rows, Resolve, cancellationToken).ConfigureAwait(false))
        {
            held!.List(RowKind.Held, OldRow.Describe(row.Key));
            rows.Remove(row);
        }

        await RepeatAsync(() => _rows.AddAsync(rows, Resolve, pass, cancellationToken), Time, cancellationToken).ConfigureAwait(false);
        var count = rows.Count(row => !row.HasTwin || !_moves.Placement.IsMistaken(row.Key));
        await pass.AdvanceAsync(count, next, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Goes through the rows in the cluster: hands over those with a known state, and finds those that have vanished.</summary>
    /// <param name="seen">The hashes of keys that the old store has; null to not ask that store.</param>
    private async Task ReviewAsync(RowCensus census, HashSet<ulong>? seen, MigrationPass pass, CancellationToken cancellationToken)
    {
        var (rows, waiting) = (0L, 0L);
        await _moves.ReviewAsync(census, VisitAsync, cancellationToken).ConfigureAwait(false);
        (pass.Waiting, pass.Rows) = (waiting, _moves.OutMark.Exists && seen is null ? rows : pass.Rows);

        async Task VisitAsync(List<MigratedRow> stored, RowVerdict[] verdicts)
        {
            var next = stored.Zip(verdicts, Assign).ToList();
            var changed = next.Where((row, i) => !ReferenceEquals(row, stored[i])).ToList();
            await RepeatAsync(HandOverAsync, Time, cancellationToken).ConfigureAwait(false);
            (rows, waiting) = (rows + stored.Count, waiting + next.Where((row, i) => row.IsWaiting && verdicts[i] != RowVerdict.Spare).Count());

            // The old store has a recovered row under its other key.
            var unseen = next.Where(row => !IsSeen(row.Key) && !_moves.Unchecked.FormerKeysOf(row.Key).Any(IsSeen));
            await FindVanishedAsync(unseen, pass, cancellationToken).ConfigureAwait(false);
            await pass.Checkpoint(pass, cancellationToken).ConfigureAwait(false);

            async Task HandOverAsync()
            {
                await _rows.PutAsync(changed, cancellationToken).ConfigureAwait(false);
                await _rows.HandOverAsync(next.FindAll(row => row.Expected is not null), cancellationToken).ConfigureAwait(false);
            }
        }

        bool IsSeen(byte[] key) => seen?.Contains(XxHash3.HashToUInt64(key)) != false;
    }

    /// <summary>Applies the mappings to a row that has waited, or that its grain has taken by reading it.</summary>
    private MigratedRow Assign(MigratedRow row, RowVerdict verdict) =>
        row is not { Payload: not null, Expected: null } || verdict.Fault is not null || Resolve(row.Key) is not { } owner ? row
        : row.Owner is null ? row with { Owner = owner, Expected = 0 }
        : row.Owner == owner ? row with { IsShared = false, Payload = null }
        : row;

    /// <summary>A deletion is never copied: the old store may have lost its data, or may have been emptied on purpose.</summary>
    private Task FindVanishedAsync(IEnumerable<MigratedRow> unseen, MigrationPass pass, CancellationToken cancellationToken) => Parallel.ForEachAsync(
        unseen.Where(row => row.Hash != 0),
        new ParallelOptions { MaxDegreeOfParallelism = 16, CancellationToken = cancellationToken },
        async (row, stop) =>
        {
            if (await _old.FindAsync(row.Key, stop).ConfigureAwait(false) is not null)
                return;
            if (!pass.Accepts)
                pass.AddConflict(OldRow.Describe(row.Key), "was deleted in the old store after it was copied");
            else if (await _rows.FindAsync(row.Key, stop).ConfigureAwait(false) is { } current)
                await _rows.PutAsync([current with { Hash = 0 }], stop).ConfigureAwait(false);
        });
}
