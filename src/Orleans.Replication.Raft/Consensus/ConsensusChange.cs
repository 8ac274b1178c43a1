using System.ComponentModel;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Raft;

/// <summary>One of the four changes that an <see cref="IActor{TState}"/> submits, as an object.</summary>
/// <typeparam name="TState">The state.</typeparam>
[EditorBrowsable(EditorBrowsableState.Never)]
public abstract record ConsensusChange<TState>
{
    private ConsensusChange()
    {
    }

    /// <summary>The actor whose default method created this change; otherwise null. Not part of the value.</summary>
    internal IActor<TState>? CreatedBy { get; init; }

    /// <inheritdoc/>
    public virtual bool Equals(ConsensusChange<TState>? other) => EqualityContract == other?.EqualityContract;

    /// <inheritdoc/>
    public override int GetHashCode() => EqualityContract.GetHashCode();

    /// <summary>Replaces the state.</summary>
    public sealed record NewState(TState State) : ConsensusChange<TState>;

    /// <summary>Applies an operation to the state.</summary>
    public sealed record Operation(IConsensusOperation<TState> Value) : ConsensusChange<TState>;

    /// <summary>Makes the state of an earlier revision the newest state.</summary>
    public sealed record Rollback(long Revision) : ConsensusChange<TState>;

    /// <summary>Makes the given state the newest state, even if the current state is inconsistent.</summary>
    public sealed record RollbackTo(TState State) : ConsensusChange<TState>;
}

/// <content>An actor implements either the method in this file or the four others. Each side calls the other by default.</content>
public partial interface IActor<TState>
{
    /// <summary>Submits a change. By default, calls the method for this kind of change.</summary>
    /// <exception cref="NotSupportedException">The actor implements neither this method nor the other one.</exception>
    /// <inheritdoc cref="SetStateAsync(TState, CancellationToken)"/>
    [EditorBrowsable(EditorBrowsableState.Never)]
    [OverloadResolutionPriority(-1)] // "new(...)" and "default" fit both overloads, and mean a state.
    ValueTask<AgreedState<TState>> SetStateAsync(ConsensusChange<TState> change, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(change);
        if (ReferenceEquals(change.CreatedBy, this))
            throw new NotSupportedException($"{GetType()} does not implement the method of IActor for {change.GetType().Name}.");
        return change switch
        {
            ConsensusChange<TState>.NewState(var state) => SetStateAsync(state, cancellationToken),
            ConsensusChange<TState>.Operation(var operation) => CommitOpAsync(operation, cancellationToken),
            ConsensusChange<TState>.Rollback(var revision) => RollbackAsync(revision, cancellationToken),
            ConsensusChange<TState>.RollbackTo(var state) => RollbackToAsync(state, cancellationToken),
            _ => throw new ArgumentException($"{change.GetType()} is not a known change.", nameof(change)),
        };
    }

    private ValueTask<AgreedState<TState>> SubmitAsync(ConsensusChange<TState> change, CancellationToken cancellationToken) =>
        SetStateAsync(change with { CreatedBy = this }, cancellationToken);
}
