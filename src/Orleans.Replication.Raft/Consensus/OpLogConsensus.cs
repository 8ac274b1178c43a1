using Orleans.Replication.Raft.Consensus;

namespace Orleans.Replication.Raft;

/// <summary>
/// A state on which the members of a group agree. It is changed by operations. The leader applies each operation once, one after the other. Add <see
/// cref="StateConsensus{TState}.Table"/> to <see cref="RaftGroupOptions.Tables"/> on every member, and call <see cref="StateConsensus{TState}.Attach"/> with the group.
/// </summary>
/// <remarks>Use the same name, initial state and codecs on every member. All methods are thread-safe.</remarks>
/// <typeparam name="TState">The type of the state. It may be mutable, because every caller gets its own copy.</typeparam>
/// <typeparam name="TOperation">The type of the operations, or the common base type of several operations.</typeparam>
public sealed class OpLogConsensus<TState, TOperation> : StateConsensus<TState>, IOpLogConsensus<TState>
    where TOperation : class, IConsensusOperation<TState>
{
    private readonly TState _initial;
    private readonly Lazy<ReadOnlyMemory<byte>> _encodedInitial;
    private readonly Lazy<CheckedCodec<TOperation>> _operations;

    /// <summary>Creates the consensus. Call <see cref="StateConsensus{TState}.Attach"/> before using it.</summary>
    /// <param name="name">The name of its table: 1 to 64 bytes, unique in its group. It is stored in the log and in the state.</param>
    /// <param name="initial">The state before the first operation. It cannot be read: before the first operation, a read throws <see cref="NoStateException"/>.</param>
    public OpLogConsensus(string name, TState initial)
        : base(name)
    {
        ArgumentNullException.ThrowIfNull(initial);
        _initial = initial;
        _encodedInitial = new(() => States.Encode(_initial));
        _operations = new(() => Check(OperationCodec));
    }

    /// <summary>Encodes operations. Must be the same on every member. Default: JSON.</summary>
    public IConsensusCodec<TOperation> OperationCodec
    {
        get => field ??= new JsonConsensusCodec<TOperation>();
        init;
    }

    /// <summary>Applies an operation to the state. Waits until the operation is committed, and applied on this member.</summary>
    /// <returns>The state directly after this operation.</returns>
    /// <exception cref="InvalidOperationException">There is no actor to submit the operation.</exception>
    /// <exception cref="ArgumentException">The operation is not a <typeparamref name="TOperation"/>.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    public ValueTask<AgreedState<TState>> CommitOpAsync(IConsensusOperation<TState> operation, CancellationToken cancellationToken = default) =>
        Actor.CommitOpAsync(operation, cancellationToken);

    /// <inheritdoc cref="StateConsensus{TState}.GetCurrentStateAsync"/>
    public ValueTask<AgreedState<TState>> GetLogHeadAsync(CancellationToken cancellationToken = default) => GetCurrentStateAsync(cancellationToken);

    private protected override ReadOnlyMemory<byte> EncodeOperation(IConsensusOperation<TState> operation) => operation is TOperation typed
        ? _operations.Value.Encode(typed)
        : throw new ArgumentException($"{operation?.GetType().ToString() ?? "null"} is not a {typeof(TOperation)}. This consensus supports only operations of that type.", nameof(operation));

    /// <summary>Runs an operation. If the operation cannot be decoded, the exception rejects the command, and the state stays consistent.</summary>
    private protected override OperationOutcome RunOperation(ReadOnlyMemory<byte>? state, ReadOnlyMemory<byte> operation, in ApplyContext context)
    {
        var before = StateCodec.Decode(state ?? _encodedInitial.Value);
        var decoded = OperationCodec.Decode(operation);
        TState after;
        try
        {
            after = decoded.ApplyTo(before, context) ?? throw new InvalidOperationException($"{decoded.GetType()} returned no state.");
        }
        catch (Exception error) when (!LocalFailure.Is(error))
        {
            return new(default, error);
        }

        // A result that cannot be stored rejects the command too, so this is outside the try.
        return new(States.Encode(after), null);
    }
}

/// <summary>A change of an agreed state. It is sent to the leader and runs there.</summary>
/// <typeparam name="TState">The type of the state.</typeparam>
public interface IConsensusOperation<TState>
{
    /// <summary>
    /// Returns the new state. Called on the leader, for one operation at a time. If the leader fails before the new state is agreed on, the next leader calls the method again. It
    /// must not block, because other changes wait for it, and it must have no other effects.
    /// </summary>
    /// <param name="state">The current state. This is a copy, which may be changed and returned.</param>
    /// <param name="context">The revision, the time and the random seed for this operation.</param>
    /// <exception cref="Exception">
    /// An exception makes the state inconsistent until a rollback. So throw only for errors that must never happen. If an operation can be refused in normal use, store the refusal
    /// in the state.
    /// </exception>
    TState ApplyTo(TState state, in ApplyContext context);
}

/// <summary>Information about an operation.</summary>
/// <param name="Revision">The revision number of the new state.</param>
/// <param name="Timestamp">The group's time when the leader runs the operation. It never goes back, even if the leader changes, unless an operator corrects it.</param>
/// <param name="Seed">A seed for a random number generator, different for each operation.</param>
public readonly record struct ApplyContext(long Revision, DateTimeOffset Timestamp, ulong Seed);
