using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Placement;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Providers.States.Leased;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.States;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States;

/// <inheritdoc cref="IReplicationGroup"/>
/// <remarks>
/// Created with the services of the process. Finds its group at the first use, because replication starts later. The name may be that of a shard set: then the grain decides the group.
/// </remarks>
internal sealed class ReplicationGroup(string name, IServiceProvider services) : IReplicationGroup, IDeclaringGroup
{
    private readonly IGrainContextAccessor? _caller = services.GetService<IGrainContextAccessor>();

    /// <inheritdoc/>
    public string Name => name;

    private KnownSets Sets => field ??= services.GetRequiredService<KnownSets>();

    private DataRoute Route => field ??= services.GetRoute(DataNames.States, name, name);

    /// <summary>The calling grain; null for a client. A call from a client also has a grain context, but no grain.</summary>
    private GrainId? Caller => _caller?.GrainContext?.GrainId is { } grain && !grain.IsClient() ? grain : null;

    private CollectionSource Collections => new(name, grain => FindRoute().For(grain), Caller, services) { Guard = Guard };

    private ClusterDeclarations? Declarations => field ??= services.GetService<ClusterDeclarations>();

    private LeasedStates? Leases => field ??= services.GetService<LeasedStates>();

    private Strictness? Strictness => field ??= services.GetService<Strictness>();

    /// <summary>Checks the writes of the current caller.</summary>
    private WriteGuard? Guard => Strictness is { } strictness
        ? new(strictness, _caller?.GrainContext?.GetComponent<PlacementStrategy>() is ReplicatedPlacement, Declarations)
        : null;

    /// <inheritdoc/>
    public StateReference<TState> ReferenceOf<TState>(GrainId grain) =>
        services.GetRequiredService<ClusterDeclarations>().ReferenceOf<TState>(grain);

    /// <inheritdoc/>
    public async ValueTask<TransactionResult> TransactAsync(GroupTransaction transaction, CancellationToken cancellationToken)
    {
        var encoder = TransactionEncoder.Of(transaction, name, Guard, services);
        var group = FindRoute().For(encoder.Grains);
        return await encoder.ProposeAsync(group, OriginFormat.Encode(new(group.PeerId, Caller)), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public IReplicatedState<TState> GetState<TState>(StateReference<TState> state)
    {
        Check(state, name);
        return new ReplicatedState<TState>(FindRoute().For(state.Grain), state, Caller, services)
        {
            Guard = Guard,
            Leases = Leases,
        };
    }

    /// <inheritdoc/>
    public IReplicatedDictionary<TKey, TValue> GetDictionary<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) =>
        Collections.Open(dictionary);

    /// <inheritdoc/>
    public IReplicatedQueue<T> GetQueue<T>(LogReference<T> queue) => Collections.Open(queue);

    /// <inheritdoc/>
    public IReplicatedLog<T> GetLog<T>(LogReference<T> log) => Collections.Open(log);

    /// <inheritdoc/>
    public IAsyncEnumerable<GroupChange> WatchAsync(long? fromVersion, CancellationToken cancellationToken)
    {
        if (fromVersion < 0)
            throw new ArgumentOutOfRangeException(nameof(fromVersion), fromVersion, "A version cannot be negative.");
        var groups = Route.All();
        if (groups.Count > 1 || Sets.SetOf(groups[0].Name) == name)
        {
            throw new NotSupportedException(
                $"'{name}' is a shard set, or has moved to one, and each of its shards has its own versions. "
                + $"Watch each shard: get an IReplicationGroup with the key '{groups[0].Name}', "
                + $"and so on to '{groups[^1].Name}'.");
        }

        // The references to the states of a shard have the name of the set, or of the group from which they have moved.
        var set = Sets.SetOf(name);
        var moved = Route.Routes.View.Catalog.Entries.FirstOrDefault(
            entry => DataNames.KindOf(entry.Name) == DataNames.States && entry.Places[0] == set);
        var changes = groups[0].WatchStates(state: null, GroupVersion.Of(fromVersion));
        return ChangeReader.ToGroupChangesAsync(changes, moved is null ? set ?? name : DataNames.Split(moved.Name).Name, cancellationToken);
    }

    /// <inheritdoc/>
    public StateChange<TState> Read<TState>(GroupChange change) => ChangeReader.Read<TState>(change, services);

    /// <summary>Returns the route to the states of grains.</summary>
    /// <exception cref="ArgumentException">This is one shard of a set.</exception>
    private DataRoute FindRoute() => Sets.SetOf(name) is { } set
        ? throw new ArgumentException($"'{name}' is a shard of '{set}', and can only be watched. Use the IReplicationGroup with the key '{set}'. It finds the shard of each grain. Nothing was proposed.")
        : Route;

    /// <summary>Checks that a reference is complete, and refers to a state of a group.</summary>
    /// <exception cref="ArgumentException">The reference has no grain or no state name, or refers to another group.</exception>
    public static void Check<TState>(in StateReference<TState> state, string group)
    {
        if (state.Grain.IsDefault || string.IsNullOrEmpty(state.StateName))
            throw new ArgumentException("A state reference has no grain or no state name. Use IReplicatedState.Reference, or set both.", nameof(state));
        if (state.Group != group)
        {
            throw new ArgumentException(
                $"State {state} is in group '{state.Group}', but this is group '{group}'. A transaction is atomic within one group only. Store the states in the same group, "
                + "or use a separate transaction for each group. Nothing was proposed.",
                nameof(state));
        }
    }
}

/// <summary>Encodes a transaction as a <see cref="TransactionBody"/>, and decodes its answer.</summary>
internal sealed class TransactionEncoder(string group, IServiceProvider services) : ITransactionVisitor
{
    /// <summary>How the author of a transaction declares that the last write is meant to win.</summary>
    public const string Intended = "add AllowOverwrite() to the transaction";

    private readonly List<TransactionBody.Condition> _conditions = [];
    private readonly List<TransactionBody.Step> _steps = [];
    private readonly List<(GrainId Grain, string StateName, long? Version)> _required = [];
    private readonly List<(GrainId Grain, string StateName)> _changed = [];
    private readonly List<(int Step, Func<ReadOnlyMemory<byte>, object?> Read)> _results = [];

    /// <summary>The steps whose result of false nobody takes. The leader cancels as for any other step.</summary>
    private readonly List<int> _rejecting = [];

    /// <summary>The layout of each operation, and the first step that has it.</summary>
    private readonly Dictionary<byte[], int> _layouts = [];

    /// <summary>The conditions that follow from the caller's reads. They come after those of the application.</summary>
    private readonly List<(ReadVersions Reads, byte[] Item, object? Value)> _implied = [];

    /// <summary>What the steps may change; without an item, all items.</summary>
    private readonly List<(ReadVersions Reads, byte[]? Item)> _touched = [];

    /// <summary>The states and items that have a condition with a version.</summary>
    private readonly HashSet<byte[]> _versioned = new(ByteKeyComparer.Instance);
    private CollectionSteps? _collections;
    private List<(int Step, StepKeeper Keep)>? _keepers;

    /// <summary>Returns the body of a step, with the members of the stored record that this build lacks.</summary>
    public delegate ValueTask<ReadOnlyMemory<byte>> StepKeeper(IGroupClient client, CancellationToken cancellationToken);

    /// <inheritdoc/>
    public ICollectionVisitor Collections => _collections ??= new(this, group, services);

    /// <summary>Null if no write of this caller needs a check.</summary>
    public WriteGuard? Guard { get; init; }

    /// <summary>The advice in the error for a write that would undo another one.</summary>
    public string HowToOverwrite { get; init; } = Intended;

    /// <summary>Null also if the transaction may replace data. Its conditions are added before its steps.</summary>
    public WriteGuard? OverwriteGuard =>
        MayOverwrite || _required.Exists(condition => condition.Version is not null) ? null : Guard;

    private bool MayOverwrite { get; init; }

    private OperationSender Operations => field ??= services.GetRequiredService<OperationRunner>().Sender;

    /// <summary>The grains whose states the transaction uses.</summary>
    public IReadOnlyList<GrainId> Grains => [.. _required.Select(state => state.Grain), .. _changed.Select(state => state.Grain)];

    /// <summary>Encodes the parts of a transaction.</summary>
    /// <exception cref="ArgumentException">The transaction is invalid.</exception>
    public static TransactionEncoder Of(
        GroupTransaction transaction, string group, WriteGuard? guard, IServiceProvider services)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        if (transaction.Parts is 0 or > GroupTransaction.MaxParts)
        {
            throw new ArgumentException(
                $"A transaction must have 1 to {GroupTransaction.MaxParts} conditions and steps, but this one has "
                + $"{transaction.Parts}. Nothing was proposed.", nameof(transaction));
        }

        var encoder = new TransactionEncoder(group, services) { Guard = guard, MayOverwrite = transaction.MayOverwrite };
        transaction.Accept(encoder);
        return encoder;
    }

    /// <inheritdoc/>
    public void Require<TState>(in StateReference<TState> state, long? version) => AddCondition(state.Grain, state.StateName, KeyOf(state), version);

    public void AddCondition(GrainId grain, string name, byte[] key, long? version)
    {
        _conditions.Add(new(key, version));
        _required.Add((grain, name, version));
        if (version is not null)
            _versioned.Add(key);
    }

    /// <summary>Notes that a step may change a state, an item, or without an item, a whole dictionary.</summary>
    public void NoteChange(byte[] key, byte[]? item)
    {
        if (Guard?.VersionsOf(group, key) is { } reads)
            _touched.Add((reads, item));
    }

    /// <summary>Notes that a step replaces a state or an item. If the caller has read it, it must still have that version.</summary>
    public void NoteReplacement(byte[] key, byte[] item, object? value)
    {
        NoteChange(key, item);
        byte[] whole = [.. key, .. item];
        if (MayOverwrite || Guard?.VersionsOf(group, key) is not { } reads || reads.Find(item, value) is not { } seen || !_versioned.Add(whole))
            return;
        _conditions.Add(new(whole, seen.Expected));
        _implied.Add((reads, item, value));
    }

    public void AddStep(GrainId grain, string name, TransactionBody.Step step)
    {
        _steps.Add(step);
        _changed.Add((grain, name));
    }

    /// <summary>Serializes the operation of the next step.</summary>
    public FieldWriter WriteOperation<TState, TResult>(object operation, FieldWriter body, ReadOnlySpan<byte> key)
    {
        _layouts.TryAdd(Operations.Write<TState, TResult>(operation, body, key), _steps.Count);
        _results.Add((_steps.Count, result => Operations.Read<TResult>(operation, result)));
        return body;
    }

    /// <inheritdoc/>
    public void Write<TState>(in StateReference<TState> state, TState value)
    {
        var record = new FieldWriter();
        var key = KeyOf(state);
        var states = services.GetRequiredService<StateSerializer<TState>>();
        states.Serialize(value, record, key);
        CheckReference(state);
        OverwriteGuard?.CheckReplacement(state.Grain, state.StateName, Intended);
        NoteReplacement(key, ReadVersions.Whole, value);
        AddStep(StateCommandKind.Write, state, record.WrittenMemory);
        if (!states.Keeper.MustLook(key, DataNames.States)
            || _steps.Exists(step => step.Kind == StateCommandKind.Clear && step.Key.Span.SequenceEqual(key)))
            return;
        KeepInLastStep(async (client, stop) =>
        {
            var stored = await client.ReadStateAsync(key, ReadConsistency.Linearizable, null, stop).ConfigureAwait(false);
            return await states.Keeper.AddToAsync(record.WrittenMemory, stored.Value, OriginOf(key), key, DataNames.States, stop)
                .ConfigureAwait(false);
        });
    }

    /// <summary>A write is an edit if the application itself has named the version of its state or item.</summary>
    public StateOrigin OriginOf(byte[] key) =>
        _conditions.Take(_required.Count).Any(condition => condition.Version > 0 && condition.Key.Span.SequenceEqual(key))
            ? StateOrigin.Edit
            : StateOrigin.Unknown;

    /// <summary>Lets the last step get its final body just before the commit.</summary>
    public void KeepInLastStep(StepKeeper keep) => (_keepers ??= []).Add((_steps.Count - 1, keep));

    /// <inheritdoc/>
    public void Clear<TState>(in StateReference<TState> state) => AddStep(StateCommandKind.Clear, state, default);

    /// <inheritdoc/>
    public void Apply<TState, TResult>(in StateReference<TState> state, IReplicatedOperation<TState, TResult> operation)
    {
        var body = WriteOperation<TState, TResult>(operation, new(), KeyOf(state));
        CheckReference(state);
        AddStep(StateCommandKind.Apply, state, body.WrittenMemory);
    }

    /// <inheritdoc/>
    public void CancelIfFalse(bool throws)
    {
        _steps[^1] = _steps[^1] with { Cancels = true };
        if (throws)
            _rejecting.Add(_steps.Count - 1);
    }

    /// <summary>Encodes the whole command.</summary>
    public Command Encode(ReadOnlySpan<byte> origin)
    {
        var hasCollections = _collections is not null || _steps.Exists(step => step.Kind == StateCommandKind.Collection);
        var payload = StateCommand.Begin(hasCollections ? StateCommandKind.TransactWithCollections : StateCommandKind.Transact, origin);
        new TransactionBody(_conditions, _steps).Write(payload);
        return new Command(StatesTable.TableName, default, payload.WrittenMemory);
    }

    /// <summary>Commits the transaction, and creates the result for the caller.</summary>
    /// <exception cref="TransactionRejectedException">An operation was rejected.</exception>
    public async ValueTask<TransactionResult> ProposeAsync(
        IGroupClient client, byte[] origin, CancellationToken cancellationToken)
    {
        if (_conditions.Count + _steps.Count > GroupTransaction.MaxParts)
        {
            throw new ArgumentException(
                $"This write replaces {_implied.Count} states or items that the caller has read. Each needs a condition, and that makes more "
                + $"than {GroupTransaction.MaxParts} conditions and steps. Nothing was proposed. Write fewer at once. If the last write is "
                + $"meant to win, {HowToOverwrite}.");
        }

        foreach (var (step, keep) in _keepers ?? Enumerable.Empty<(int, StepKeeper)>())
            _steps[step] = _steps[step] with { Body = await keep(client, cancellationToken).ConfigureAwait(false) };
        var time = SiloTime.Of(services);
        var order = services.GetService<LeasedStates>()?.Order;
        TransactionAnswer answer;
        do
        {
            var result = await client.ProposeChangeAsync(Encode(origin), time, cancellationToken, order).ConfigureAwait(false);
            answer = TransactionAnswer.Parse(result.Payload);
        }
        while (TryAddLayouts(answer) || TryFollowOwnChanges(answer));

        if (answer.Version != 0)
            _touched.ForEach(changed => changed.Reads.NoteCommand(changed.Item, answer.Version));
        return Decode(answer);
    }

    private bool TryAddLayouts(TransactionAnswer answer)
    {
        if (_layouts.Count == 0 || answer.Rejected is not { } rejected || !Rejection.AsksForLayout(rejected.Rejection))
            return false;
        foreach (var (layout, step) in _layouts)
            _steps[step] = _steps[step] with { Body = (byte[])[.. _steps[step].Body.Span, .. layout] };
        _layouts.Clear();
        return true;
    }

    /// <summary>Corrects the implied conditions, if only these have failed.</summary>
    /// <exception cref="VersionMismatchException">Somebody else has written. The caller does not expect a conflict as a result.</exception>
    private bool TryFollowOwnChanges(TransactionAnswer answer)
    {
        if (answer.Conflicts.Count == 0 || answer.Conflicts.Any(conflict => conflict.Condition < _required.Count))
            return false;
        foreach (var (condition, found) in answer.Conflicts)
        {
            var (reads, item, value) = _implied[condition - _required.Count];
            if (reads.Find(item, value)?.Explains(found) != true)
                throw ReadVersions.Mismatch(_conditions[condition].Version ?? 0, found, HowToOverwrite);
            _conditions[condition] = _conditions[condition] with { Version = found };
        }

        return true;
    }

    private TransactionResult Decode(TransactionAnswer answer)
    {
        if (answer.Rejected is { } rejected)
        {
            var (grain, name) = _changed[rejected.Step];
            var reason = Rejection.Decode(rejected.Rejection);
            throw reason is OperationRejectedException operation
                ? new TransactionRejectedException(grain, name, operation.Message, operation.ErrorType) { ErrorTypes = operation.ErrorTypes }
                : reason;
        }

        if (answer.CancelledBy is { } ignored && _rejecting.Contains(ignored))
        {
            throw new TransactionRejectedException(_changed[ignored].Grain, _changed[ignored].StateName,
                $"Step {ignored} has returned false, and nobody takes that result. Nothing was written. If the step may refuse, add it "
                + "with ApplyOrCancel, and check Committed. If the other steps must be committed anyway, pass 'out _' to Apply.");
        }

        if (answer.CancelledBy is { } step)
            return TransactionResult.Cancelled(new(_changed[step].Grain, _changed[step].StateName, step));
        return answer.Conflicts.Count > 0
            ? TransactionResult.Refused([.. answer.Conflicts.Where(conflict => conflict.Condition < _required.Count)
                .Select(conflict => ToConflict(_required[conflict.Condition], conflict.Version))])
            : TransactionResult.Of(answer.Version, [.. _results.Select(result => result.Read(answer.Results[result.Step]))]);
    }

    private static TransactionConflict ToConflict((GrainId Grain, string StateName, long? Version) required, long found) =>
        new(required.Grain, required.StateName, required.Version, found);

    private void AddStep<TState>(StateCommandKind kind, in StateReference<TState> state, ReadOnlyMemory<byte> body)
    {
        var key = KeyOf(state);
        NoteChange(key, ReadVersions.Whole);
        AddStep(state.Grain, state.StateName, new TransactionBody.Step(kind, key, body));
    }

    private void CheckReference<TState>(in StateReference<TState> state) =>
        Guard?.CheckReference(state.Grain, state.StateName, group, typeof(IReplicatedState<TState>));

    private byte[] KeyOf<TState>(in StateReference<TState> state)
    {
        ReplicationGroup.Check(state, group);
        return StateKey.Encode(state.Grain, state.StateName);
    }
}
