using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Keeps the states of a storage provider equal in any other <see cref="IGrainStorage"/>.</summary>
internal sealed class StateMigrationOut(IServiceProvider services, StateMigrations moves, string targetName, StateMoveOutOptions options)
    : MigrationOut<StateMigrationOut.TypedState>(services, moves.Provider, options), IMigrationOut
{
    private const int BatchRows = 500;
    private const string NoType = $"No grain class declares it. Add its type to {nameof(StateMoveOutOptions.StateTypes)}.";

    private readonly string _provider = moves.Provider;
    private readonly MigratedRows _rows = moves.Rows;
    private readonly ConcurrentDictionary<Type, Copier> _copiers = [];
    private readonly bool _leavesWaitingRows = options.LeaveWaitingRows;
    private readonly Dictionary<string, Type> _named = new(options.StateTypes);
    private readonly ProviderValues _values = moves.Values;

    private StateRecords Own => field ??= StateRecords.Create(Services, DataNames.Split(_provider).Name);

    private IGrainStorage Target => field ??= Services.GetRequiredKeyedService<IGrainStorage>(targetName);

    private IStateDeclarations Declared => moves.Declarations;

    /// <summary>Runs before a change of a state that has no value here. A row for it in the target may be another state's.</summary>
    /// <exception cref="ReplicationConfigurationException">The move is complete, and a database has such a row.</exception>
    public async Task RequireFreeRowAsync<T>(StateId state, CancellationToken cancellationToken)
    {
        var theirs = new GrainState<T>();
        try
        {
            await Target.ReadStateAsync(state.Name, state.Grain, theirs, cancellationToken).ConfigureAwait(false);
            if (!theirs.RecordExists
                || MigratedRow.HashOf(await Own.FindAsync(state.Grain, state.Name, cancellationToken).ConfigureAwait(false)) != 0)
                return;
        }
        catch (Exception error) when (error is not OutOfMemoryException && !cancellationToken.IsCancellationRequested)
        {
            // Only a comparison can tell.
            theirs.RecordExists = false;
        }

        if (theirs.RecordExists && SharedRows.AreCommonIn(Target)
            && (await MigrationTable.ReadAsync(Routes, Mark.Name, cancellationToken).ConfigureAwait(false)).IsEqual)
        {
            throw new ReplicationConfigurationException(
                $"The target of '{Mark.Name}' has the {SharedRows.Describe(Target, state)} already. If another state "
                + "has that row, use another key or state name. If it is a leftover, delete it there. Nothing was written.");
        }

        await TryReportMissAsync(isStored: false, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Runs when a state may have arrived without that check. The move then needs another comparison.</summary>
    public Task DoubtKeysAsync(CancellationToken cancellationToken) =>
        SharedRows.AreCommonIn(Target) ? TryReportMissAsync(isStored: false, cancellationToken) : Task.CompletedTask;

    /// <summary>Makes the target follow a write or a clear.</summary>
    public Task FollowAsync<T>(StateId state, bool isNew, CancellationToken cancellationToken) =>
        FollowAsync(() => CopyAsync(new(state, typeof(T), IsNew: isNew), cancellationToken), cancellationToken);

    public Task FollowAsync(GrainId grain, string name, CancellationToken cancellationToken)
    {
        return grain.Type == MigratedRow.Type ? Task.CompletedTask : FollowAsync(() => CopyStoredAsync(new(grain, name)), cancellationToken);

        async Task CopyStoredAsync(StateId state)
        {
            if (await Own.FindAsync(grain, name, cancellationToken).ConfigureAwait(false) is not { } record)
                return;
            var type = await TypeOfAsync(state, record.Value, cancellationToken).ConfigureAwait(false)
                ?? throw new NotSupportedException(NoType);
            await DoubtKeysAsync(cancellationToken).ConfigureAwait(false);
            await CopyAsync(new(state, type), cancellationToken).ConfigureAwait(false);
        }
    }

    public override async Task RunAsync(MigrationPass pass, CancellationToken cancellationToken)
    {
        await PlaceWaitingRowsAsync(pass, cancellationToken).ConfigureAwait(false);
        var shared = await SharedRows.FindAsync(_rows, Target, cancellationToken).ConfigureAwait(false);
        List<(TypedState, string)> suspects = [];

        // The cursor is "group key". After a move to other groups, the pass starts again.
        var groups = _rows.Records.Route.All();
        var resumed = pass.Cursor.Split(' ') is [var last, var key] && groups.Any(group => group.Name == last) ? (last, key) : default;
        foreach (var group in groups.SkipWhile(group => resumed.last is not null && group.Name != resumed.last))
        {
            var scan = new RecordScan(GrainStorageTable.TableName, [_rows.AllRecords]);
            scan = group.Name == resumed.last ? scan.After(Convert.FromHexString(resumed.key)) : scan;
            await foreach (var page in group.ScanAsync(scan, cancellationToken).ConfigureAwait(false))
            {
                foreach (var records in page.Records.Chunk(Options.MaxRowsPerSecond is > 0 and < BatchRows and var rate ? rate : BatchRows))
                {
                    var states = await SelectAsync(records, shared, pass, cancellationToken).ConfigureAwait(false);
                    await VisitAsync(states, suspects, pass, cancellationToken).ConfigureAwait(false);
                    await pass.AdvanceAsync(states.Count, $"{group.Name} {Convert.ToHexString(records[^1].Key.Span)}", cancellationToken)
                        .ConfigureAwait(false);
                }
            }
        }

        await FinishAsync(suspects, pass, cancellationToken).ConfigureAwait(false);
    }

    protected override Task<string?> CompareAsync(TypedState key, CancellationToken cancellationToken) =>
        CopierOf(key.Type).RunAsync(this, key, mayWrite: false, cancellationToken);

    protected override Task CopyAsync(TypedState key, CancellationToken cancellationToken) =>
        CopierOf(key.Type).RunAsync(this, key, mayWrite: true, cancellationToken);

    private Copier CopierOf(Type type) =>
        _copiers.GetOrAdd(type, static type => (Copier)Activator.CreateInstance(typeof(Copier<>).MakeGenericType(type))!);

    /// <summary>A target needs grain ids. So each waiting row of a move in goes to its grain first, if that is certain.</summary>
    private async Task PlaceWaitingRowsAsync(MigrationPass pass, CancellationToken cancellationToken)
    {
        await Services.GetRequiredService<BackgroundReviews>().RequireRecoveredAsync(moves, cancellationToken).ConfigureAwait(false);
        await foreach (var page in _rows.ScanAsync(cancellationToken).ConfigureAwait(false))
        {
            var waiting = page.FindAll(row => row.IsWaiting);
            List<MigratedRow> taken = [];
            foreach (var (row, verdict) in waiting.Zip(await moves.Review.JudgeAsync(waiting, cancellationToken).ConfigureAwait(false)))
            {
                if (verdict.Owner is { } owner)
                    taken.Add(row with { Owner = owner, IsShared = true, Expected = 0 });
                else if (verdict is not ({ Readers: [], Fault: null or { IsConflict: true } } or { IsStranded: true }))
                    Leave(row);
            }

            await _rows.PutAsync(taken, cancellationToken).ConfigureAwait(false);
            await _rows.HandOverAsync([.. taken, .. page.Where(row => row.Expected is not null)], cancellationToken).ConfigureAwait(false);
            await pass.Checkpoint(pass, cancellationToken).ConfigureAwait(false);
        }

        void Leave(MigratedRow row)
        {
            pass.Waiting++;
            if (!_leavesWaitingRows)
            {
                pass.AddProblem(
                    $"{OldRow.Describe(row.Key)} of the former store",
                    $"Its grain is not certain. Call that grain once, or set {nameof(StateMoveOutOptions.LeaveWaitingRows)}.");
            }
        }
    }

    /// <summary>Returns the states among some records, with their types.</summary>
    private async Task<List<TypedState>> SelectAsync(
        ScannedRecord[] records, SharedRows shared, MigrationPass pass, CancellationToken cancellationToken)
    {
        List<TypedState> states = [];
        foreach (var record in records)
        {
            var state = MigratedRows.ReadKey(record.Key.Span);
            if (state.Grain.Type == MigratedRow.Type || (GrainRecord.Decode(record.Value).Kind != GrainRecordKind.State && shared.IsUsed(state)))
                continue;
            if (shared.IsContested(state))
            {
                pass.AddProblem(state.ToString(), $"The database has one {SharedRows.Describe(Target, state)} for it and "
                    + "another state. Store one of them under another key or state name, and remove it here with 'state delete'.");
                continue;
            }

            // Old providers that share a database have the same rows, so a move in may have copied those of the others.
            var declared = Declared.TypeOf(_provider, state);
            var isUnused = declared is null && await _rows.IsUnchangedAsync(state, record, cancellationToken).ConfigureAwait(false);
            if (isUnused && Declared.IsElsewhere(_provider, state))
                continue;
            if (await TypeOfAsync(state, record.Value, cancellationToken).ConfigureAwait(false) is { } type)
                states.Add(new(state, type, isUnused));
            else
                pass.AddProblem(state.ToString(), NoType);
        }

        return states;
    }

    private async ValueTask<Type?> TypeOfAsync(StateId state, ReadOnlyMemory<byte> record, CancellationToken cancellationToken) =>
        Declared.TypeOf(_provider, state) ?? _named.GetValueOrDefault(state.Name)
        ?? await TypeInAsync(GrainRecord.Decode(record), cancellationToken).ConfigureAwait(false);

    /// <summary>Orleans' JSON names the class of a state. Any type serves to clear a state.</summary>
    private async ValueTask<Type?> TypeInAsync(GrainRecord record, CancellationToken cancellationToken)
    {
        if (record.Kind != GrainRecordKind.State)
            return typeof(object);
        if (!_values.IsOrleansJson)
            return null;
        try
        {
            var value = await _values.ReadAsync<object>(record.State, state: default, cancellationToken).ConfigureAwait(false);
            var type = value?.GetType();
            return Type.GetTypeCode(type) == TypeCode.Object && type?.Namespace != "Newtonsoft.Json.Linq" ? type : null;
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException or ReplicationUnavailableException))
        {
            // The class does not exist any more. The caller reports the state.
            return null;
        }
    }

    /// <summary>A state and its type.</summary>
    /// <param name="OnlyIfMissing">True if the state may be that of another provider, which may have changed it in the target.</param>
    /// <param name="IsNew">True if the state had no value. A row for it may then be that of another state that is new too.</param>
    internal readonly record struct TypedState(StateId State, Type Type, bool OnlyIfMissing = false, bool IsNew = false)
    {
        public override string ToString() => State.ToString();
    }

    private abstract class Copier
    {
        /// <returns>Null if the target is equal now. Otherwise the etag of the state in this cluster.</returns>
        /// <exception cref="MisreadException">The target has the state, but the application would read another value there.</exception>
        public abstract Task<string?> RunAsync(StateMigrationOut move, TypedState typed, bool mayWrite, CancellationToken cancellationToken);
    }

    private sealed class Copier<T> : Copier
    {
        /// <remarks>The target is read first. So its etag refuses this copy if a copy of a newer value was faster.</remarks>
        public override async Task<string?> RunAsync(StateMigrationOut move, TypedState typed, bool mayWrite, CancellationToken cancellationToken)
        {
            var state = typed.State;
            for (var attempt = 0; attempt < MaxCopies; attempt++)
            {
                var theirs = await ReadAsync(move.Target, state, cancellationToken).ConfigureAwait(false);
                if (typed.OnlyIfMissing && (theirs.RecordExists || theirs.ETag is not null))
                    return null;
                if (typed.IsNew && theirs.RecordExists)
                    await move.DoubtKeysAsync(cancellationToken).ConfigureAwait(false);
                var ours = await ReadAsync(move.Own, state, cancellationToken).ConfigureAwait(false);
                var (original, copy) = (Bytes(ours), Bytes(theirs));
                var isEqual = ours.RecordExists == theirs.RecordExists && original.Span.SequenceEqual(copy.Span);
                if (!isEqual && !mayWrite)
                {
                    var again = await ReadAsync(move.Own, state, cancellationToken).ConfigureAwait(false);
                    if (again.ETag != ours.ETag || !StateEquality.IsSame(original, copy, Bytes(again)))
                        return ours.ETag ?? "";
                }

                // A write meanwhile may have found the target equal to its own value, and has left it alone.
                if (!isEqual && mayWrite && (!await TryWriteAsync(move.Target, state, ours, theirs, cancellationToken).ConfigureAwait(false)
                    || (await ReadAsync(move.Own, state, cancellationToken).ConfigureAwait(false)).ETag != ours.ETag))
                    continue;
                if (ours.RecordExists && move.Target is not RaftGrainStorage)
                    await RequireSameReadingAsync(move, state, ours, theirs, mayWrite, cancellationToken).ConfigureAwait(false);
                return null;
            }

            throw new IOException($"The {state} has changed during each of {MaxCopies} attempts to copy it.");

            ReadOnlyMemory<byte> Bytes(GrainState<T> read) => read.RecordExists ? move._values.BytesOf(read.State) : default;
        }

        /// <summary>Reads the target as the application will after the switch.</summary>
        /// <param name="theirs">What the target was given, or what it has returned with the contracts of this provider.</param>
        private static async Task RequireSameReadingAsync(
            StateMigrationOut move, StateId state, GrainState<T> ours, GrainState<T> theirs, bool mayWrite, CancellationToken cancellationToken)
        {
            var later = new GrainState<T>();
            var (isStock, fault) = await StockContracts.TryAsync(() => move.Target.ReadStateAsync(state.Name, state.Grain, later, cancellationToken))
                .ConfigureAwait(false);

            // A row that has changed meanwhile is checked by its writer, or by the next comparison.
            if (fault is null && (!later.RecordExists || (!mayWrite && later.ETag != theirs.ETag) || Compare(theirs, later, isStrict: true) is null))
                return;
            var again = await ReadAsync(move.Own, state, cancellationToken).ConfigureAwait(false);

            // If two readings here differ too, a callback or an initializer uses the clock.
            if (again.ETag == ours.ETag && (fault ?? Compare(theirs, later, isStrict: Compare(ours, again, isStrict: true) is null)) is { } found)
                throw new MisreadException($"The target would misread it after the switch. {found}");

            ValueDifference? Compare(GrainState<T> value, GrainState<T> copy, bool isStrict) =>
                move._values.Compare(value.State, copy.State, own => new TargetRules(own, isStock, isStrict));
        }

        /// <remarks>A copy can run in a call of the grain. A fence would then invalidate the grain's etag.</remarks>
        private static async Task<GrainState<T>> ReadAsync(StateRecords own, StateId state, CancellationToken cancellationToken)
        {
            var read = new GrainState<T>();
            var record = await own.FindAsync(state.Grain, state.Name, cancellationToken).ConfigureAwait(false);
            await own.LoadAsync(state, record, read, cancellationToken).ConfigureAwait(false);
            return read;
        }

        private static async Task<GrainState<T>> ReadAsync(IGrainStorage storage, StateId state, CancellationToken cancellationToken)
        {
            var read = new GrainState<T>();
            await storage.ReadStateAsync(state.Name, state.Grain, read, cancellationToken).ConfigureAwait(false);
            return read;
        }

        private static async Task<bool> TryWriteAsync(
            IGrainStorage target, StateId state, GrainState<T> ours, GrainState<T> theirs, CancellationToken cancellationToken)
        {
            try
            {
                theirs.State = ours.State;
                await (ours.RecordExists
                    ? target.WriteStateAsync(state.Name, state.Grain, theirs, cancellationToken)
                    : target.ClearStateAsync(state.Name, state.Grain, theirs, cancellationToken)).ConfigureAwait(false);
                return true;
            }
            catch (InconsistentStateException)
            {
                return false;
            }
        }
    }
}
