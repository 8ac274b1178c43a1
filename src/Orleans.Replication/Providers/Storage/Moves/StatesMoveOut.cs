using System.Collections.Concurrent;
using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>Reads the attributes of this silo's grain classes. Another provider needs the type of a state to write it.</summary>
internal interface IStateDeclarations
{
    /// <summary>Returns the type that a grain stores in a provider; null if it is unknown.</summary>
    /// <param name="provider">The provider's name in the catalog.</param>
    Type? TypeOf(string provider, StateId state);

    /// <summary>True if the grain's class declares the state, but only for other providers.</summary>
    bool IsElsewhere(string provider, StateId state);
}

/// <summary>Keeps the states of a storage provider equal in any other <see cref="IGrainStorage"/>.</summary>
internal sealed class StatesMoveOut(IServiceProvider services, string name, string targetName, StateMoveOutOptions options)
    : StoreMoveOut<StatesMoveOut.TypedState>(services, DataNames.Of(DataNames.Storage, name), options)
{
    private const int BatchRows = 500;

    private readonly string _provider = DataNames.Of(DataNames.Storage, name);
    private readonly MovedRows _rows = StateMoves.RowsOf(services, name);
    private readonly ConcurrentDictionary<Type, Copier> _copiers = [];
    private readonly bool _leavesWaitingRows = options.LeaveWaitingRows;
    private readonly Dictionary<string, Type> _named = new(options.StateTypes);

    private readonly IGrainStorageSerializer _serializer =
        services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get(name).GrainStorageSerializer;

    private IGrainStorage Own => field ??= Services.GetRequiredKeyedService<IGrainStorage>(name);

    private IGrainStorage Target => field ??= Services.GetRequiredKeyedService<IGrainStorage>(targetName);

    private IStateDeclarations Declared => field ??= Services.GetRequiredService<IStateDeclarations>();

    /// <summary>Makes the target follow a write or a clear.</summary>
    public Task FollowAsync<T>(StateId state, CancellationToken cancellationToken) =>
        FollowAsync(() => CopyAsync(new(state, typeof(T)), cancellationToken), cancellationToken);

    public override async Task RunAsync(MovePass pass, CancellationToken cancellationToken)
    {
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
                    var states = await SelectAsync(records, pass, cancellationToken).ConfigureAwait(false);
                    await VisitAsync(states, suspects, pass, cancellationToken).ConfigureAwait(false);
                    await pass.AdvanceAsync(states.Count, $"{group.Name} {Convert.ToHexString(records[^1].Key.Span)}", cancellationToken)
                        .ConfigureAwait(false);
                }
            }
        }

        await DecideAsync(suspects, pass, cancellationToken).ConfigureAwait(false);
        if (pass.Waiting > 0 && !_leavesWaitingRows)
        {
            pass.AddProblem(
                string.Create(CultureInfo.InvariantCulture, $"{pass.Waiting} rows of the former store"),
                $"Their grains are unknown. Read these states once, map them with MapState, or set {nameof(StateMoveOutOptions.LeaveWaitingRows)}.");
        }
    }

    protected override Task<string?> CompareAsync(TypedState key, CancellationToken cancellationToken) =>
        CopierOf(key.Type).RunAsync(this, key, mayWrite: false, cancellationToken);

    protected override Task CopyAsync(TypedState key, CancellationToken cancellationToken) =>
        CopierOf(key.Type).RunAsync(this, key, mayWrite: true, cancellationToken);

    private Copier CopierOf(Type type) =>
        _copiers.GetOrAdd(type, static type => (Copier)Activator.CreateInstance(typeof(Copier<>).MakeGenericType(type))!);

    /// <summary>Returns the states among some records, with their types.</summary>
    private async Task<List<TypedState>> SelectAsync(ScannedRecord[] records, MovePass pass, CancellationToken cancellationToken)
    {
        List<TypedState> states = [];
        foreach (var record in records)
        {
            var state = MovedRows.ReadKey(record.Key.Span);
            if (state.Grain.Type == MovedRow.Type)
            {
                if (_rows.Decode(record) is not { } row)
                    continue;
                if (row.Expected is not null)
                {
                    // The scan may not have the record of this row's state.
                    await _rows.HandOverAsync([row], cancellationToken).ConfigureAwait(false);
                    pass.AddChanged(() => OldRow.Describe(row.Key));
                }

                var isForeign = OldKeys.Resolve(state.Name, row.Key, []) is { } owner && Declared.IsElsewhere(_provider, owner);
                pass.Waiting += row.IsWaiting && !isForeign ? 1 : 0;
                continue;
            }

            // Old providers that share a database have the same rows, so a move in may have copied those of the others.
            var declared = Declared.TypeOf(_provider, state);
            var isUnused = declared is null && await _rows.IsUnchangedAsync(state, record, cancellationToken).ConfigureAwait(false);
            if (isUnused && Declared.IsElsewhere(_provider, state))
                continue;
            if ((declared ?? _named.GetValueOrDefault(state.Name) ?? TypeIn(GrainRecord.Decode(record.Value))) is { } type)
                states.Add(new(state, type, isUnused));
            else
                pass.AddProblem(state.ToString(), $"No grain class declares it. Add its type to {nameof(StateMoveOutOptions.StateTypes)}.");
        }

        return states;
    }

    /// <summary>Orleans' JSON names the class of a state. Any type serves to clear a state.</summary>
    private Type? TypeIn(GrainRecord record)
    {
        if (record.Kind != GrainRecordKind.State)
            return typeof(object);
        try
        {
            return _serializer is JsonGrainStorageSerializer && _serializer.Deserialize<object>(new BinaryData(record.State))?.GetType() is { } type
                && Type.GetTypeCode(type) == TypeCode.Object && type.Namespace != "Newtonsoft.Json.Linq"
                    ? type
                    : null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The class does not exist any more. The caller reports the state.
            return null;
        }
    }

    /// <summary>A state and its type.</summary>
    /// <param name="OnlyIfMissing">True if the state may be that of another provider, which may have changed it in the target.</param>
    internal readonly record struct TypedState(StateId State, Type Type, bool OnlyIfMissing = false)
    {
        public override string ToString() => State.ToString();
    }

    private abstract class Copier
    {
        /// <returns>Null if the target is equal now. Otherwise the etag of the state in this cluster.</returns>
        public abstract Task<string?> RunAsync(StatesMoveOut move, TypedState typed, bool mayWrite, CancellationToken cancellationToken);
    }

    private sealed class Copier<T> : Copier
    {
        /// <remarks>The target is read first. So its etag refuses this copy if a copy of a newer value was faster.</remarks>
        public override async Task<string?> RunAsync(StatesMoveOut move, TypedState typed, bool mayWrite, CancellationToken cancellationToken)
        {
            var state = typed.State;
            for (var attempt = 0; attempt < MaxCopies; attempt++)
            {
                var theirs = await ReadAsync(move.Target, state, cancellationToken).ConfigureAwait(false);
                if (typed.OnlyIfMissing && (theirs.RecordExists || theirs.ETag is not null))
                    return null;
                var ours = await ReadAsync(move.Own, state, cancellationToken).ConfigureAwait(false);
                if (ours.RecordExists == theirs.RecordExists && (!ours.RecordExists || Bytes(ours).Span.SequenceEqual(Bytes(theirs).Span)))
                    return null;
                if (!mayWrite)
                    return ours.ETag ?? "";

                // A write meanwhile may have found the target equal to its own value, and has left it alone.
                if (await TryWriteAsync(move.Target, state, ours, theirs, cancellationToken).ConfigureAwait(false)
                    && (await ReadAsync(move.Own, state, cancellationToken).ConfigureAwait(false)).ETag == ours.ETag)
                    return null;
            }

            throw new IOException($"The {state} has changed during each of {MaxCopies} attempts to copy it.");

            ReadOnlyMemory<byte> Bytes(GrainState<T> read) => move._serializer.Serialize(read.State).ToMemory();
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
