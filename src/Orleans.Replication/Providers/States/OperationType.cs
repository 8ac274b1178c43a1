using System.Buffers;
using System.Reflection;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Internals;
using Orleans.Replication.Methods;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Builds;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;
using Orleans.Serialization;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Providers.States;

/// <summary>A state on the leader, between its record before and after one operation or a batch.</summary>
/// <param name="Value">The object.</param>
/// <param name="Unchanged">The record that it would have without any change.</param>
/// <param name="MayBeSame">False if an operation's class has returned a new object. That counts as a write.</param>
/// <param name="Unknown">The members of the record that this build lacks; null for none.</param>
internal record struct OpenState(object? Value, ReadOnlySequence<byte> Unchanged, bool MayBeSame, KeptMembers? Unknown);

/// <summary>Runs the operations of one type.</summary>
internal abstract class OperationType
{
    public abstract OperationTypes Types { get; }

    public abstract bool IsBatched { get; }

    /// <summary>Returns the state for the first operation.</summary>
    /// <param name="key">The key of the state (<see cref="StateKey"/>).</param>
    /// <param name="before">The record of the state (<see cref="StateFormat"/>); empty when the state does not exist.</param>
    /// <param name="kept">The state, if it is in the cache.</param>
    /// <param name="losses">Null if the caller's build has nothing that this one lacks.</param>
    public abstract OpenState Open(ReadOnlySpan<byte> key, in ReadOnlySequence<byte> before, object? kept, LossCheck? losses);

    /// <summary>
    /// Runs an operation. Its result is serialized at once, because it may be a part of the state. An exception rejects
    /// the operation, and spoils the state.
    /// </summary>
    public abstract void Apply(
        object operation, ref OpenState state, in OperationContext context, ReadOnlySpan<byte> key, FieldWriter answer);

    /// <summary>Rejects the first operation on a state if its result lacks an <see cref="SkippedValues{TState}">initial value</see>.</summary>
    /// <param name="state">The state to store. If it is null, only the answer of the operation counts.</param>
    /// <param name="copy">Returns a new copy of the operation.</param>
    public abstract void CheckCreated(object? state, Func<object> copy, in OperationContext context);

    /// <summary>Encodes the state, and checks that it can be read again.</summary>
    /// <returns>Empty if the state has not changed. Valid until the next operation on this thread.</returns>
    public abstract ReadOnlyMemory<byte> Encode(
        in OpenState state, ReadOnlySpan<byte> key, in ReadOnlySequence<byte> before, LossCheck? losses);
}

/// <inheritdoc/>
/// <param name="parts">Null outside a silo. Only the speed depends on it.</param>
internal sealed class OperationType<TState, TResult>(
    StateSerializer<TState> states, Serializer<TResult> results, SerializerSessionPool sessions, InternalParts? parts = null,
    SkippedValues<TState>? skipped = null) : OperationType
{
    /// <summary>A smaller record has too few objects to gain from <see cref="_tables"/>.</summary>
    private const int LargeBytes = 4 << 10;

    [ThreadStatic]
    private static FieldWriter? _scratch;

    private readonly AddedMembers _added = new(sessions);
    private readonly ReferenceTables? _tables = parts is null ? null : new(sessions, parts);
    private bool? _allowsNull;

    public override OperationTypes Types { get; } = new(typeof(TState), typeof(TResult));

    public override bool IsBatched { get; } = typeof(TState).IsDefined(typeof(BatchedOperationsAttribute), inherit: false);

    /// <inheritdoc/>
    public override OpenState Open(ReadOnlySpan<byte> key, in ReadOnlySequence<byte> before, object? kept, LossCheck? losses)
    {
        var state = kept is TState known ? known : Read(key, before);
        if (!before.IsEmpty)
            losses?.Read(before);
        var unchanged = before.IsEmpty ? new(Write(state, key).ToArray()) : before;
        return new(state, unchanged, MayBeSame: true, states.Keeper.Find(before, state, key, DataNames.States));
    }

    /// <inheritdoc/>
    public override void Apply(
        object operation, ref OpenState state, in OperationContext context, ReadOnlySpan<byte> key, FieldWriter answer)
    {
        var before = (TState)state.Value!;
        var returned = ((IReplicatedOperation<TState, TResult>)operation).Apply(before, context);
        var (after, result) = returned;

        // In 'refuses ? default : (state, true)', the default is a tuple, and so its result is constructed.
        var isDefault = returned.IsDefault || (after is null && before is not null
            && EqualityComparer<TResult>.Default.Equals(result, default) && !AllowsNull(operation.GetType()));
        if (isDefault && context.Scope is not { DeletesState: true })
            throw new DefaultResultException(operation.GetType());

        Nesting.Serialize(results, result, answer, "The result of an operation on", key);
        state.MayBeSame &= ReferenceEquals(before, after) || operation is IMethodCall;
        state.Value = after;
    }

    /// <inheritdoc/>
    public override void CheckCreated(object? state, Func<object> copy, in OperationContext context)
    {
        if (skipped?.Exist != true)
            return;
        var apart = context with { Scope = new() };
        if (state is null)
            skipped.CheckAnswer(other => Repeat(other).Result);
        else
            skipped.CheckOperation((TState)state, other => Repeat(other).State);

        OperationResult<TState, TResult> Repeat(TState other) => ((IReplicatedOperation<TState, TResult>)copy()).Apply(other, apart);
    }

    /// <inheritdoc/>
    public override ReadOnlyMemory<byte> Encode(
        in OpenState state, ReadOnlySpan<byte> key, in ReadOnlySequence<byte> before, LossCheck? losses)
    {
        // The tables use private fields of Orleans, so only states that have opted in depend on them.
        var tables = IsBatched && before.Length >= LargeBytes ? _tables : null;
        var record = Write((TState)state.Value!, key, tables);

        // The state may have changed even if the object is the same: an operation may change the object that it receives, and return it.
        // A record of an earlier release lacks the types of the members at its end.
        var isSame = state.MayBeSame && CommonBytes.AtStart(state.Unchanged, new(record)) == state.Unchanged.Length;

        // Another build has written the record. An operation that only looks must not drop the members that this build lacks.
        if (!isSame && (state.MayBeSame || typeof(TState).IsValueType) && !before.IsEmpty
            && !RecordedTypes.AreSame(before, record.Span))
        {
            record = record.ToArray();
            isSame = record.Span.SequenceEqual(Write(Read(key, before), key).Span)
                && (losses?.WouldDrop == true || !_added.Exist(typeof(TState), before.Whole()[1..], record[1..]));
        }

        if (!isSame)
            states.RequireRoundTrip((TState)state.Value!, record, key, tables);
        return isSame ? default : states.Keeper.AddTo(record, (TState)state.Value!, state.Unknown);
    }

    /// <summary>
    /// False if the operation's <c>Apply</c> declares the state that it returns as a reference that is not nullable.
    /// </summary>
    private bool AllowsNull(Type operation) => _allowsNull ??=
        new NullabilityInfoContext().Create(
            operation.GetInterfaceMap(typeof(IReplicatedOperation<TState, TResult>)).TargetMethods[0].ReturnParameter)
            .GenericTypeArguments[0].ReadState != NullabilityState.NotNull;

    private TState Read(ReadOnlySpan<byte> key, in ReadOnlySequence<byte> before)
    {
        try
        {
            return before.IsEmpty ? states.CreateInitial() : states.Deserialize(before, key);
        }
        catch (UnreadableStateException error)
        {
            throw new UnreadableStateException(
                $"The leader's silo cannot read {StateKey.Describe(key)} for the operation. {error.Message} "
                + "Nothing was written. If an upgrade is in progress, complete it. "
                + "To change the type of the state, clear the state first.",
                error);
        }
    }

    private ReadOnlyMemory<byte> Write(TState state, ReadOnlySpan<byte> key, ReferenceTables? tables = null)
    {
        var scratch = _scratch ??= new();
        scratch.Clear();
        states.SerializeUnchecked(state, scratch, key, tables);
        return scratch.WrittenMemory;
    }
}
