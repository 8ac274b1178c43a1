namespace Orleans.Replication.Raft;

/// <summary>
/// A state on which a group of peers agrees. Each change replaces the whole state. <see cref="StateConsensus{TState}"/>
/// implements it with Raft. Code that uses only this interface also works with another implementation.
/// </summary>
/// <remarks>Implementations must be thread-safe, and must give every caller its own copy of a mutable state.</remarks>
/// <typeparam name="TState">The state.</typeparam>
public interface IConsensus<TState>
{
    /// <summary>Returns the newest state. It includes every change that was acknowledged before the call, on any peer.</summary>
    /// <exception cref="NoStateException">There is no state yet.</exception>
    /// <exception cref="InconsistentConsensusException">An operation failed, and there was no rollback since then.</exception>
    /// <exception cref="GroupUnavailableException">The peers could not confirm the newest state in time.</exception>
    ValueTask<AgreedState<TState>> GetCurrentStateAsync(CancellationToken cancellationToken = default);

    /// <summary>Replaces the state. Waits until the peers have agreed, and this peer has the new state.</summary>
    /// <returns>The new state and its revision.</returns>
    /// <exception cref="InvalidOperationException">There is no actor.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    ValueTask<AgreedState<TState>> CommitStateAsync(TState state, CancellationToken cancellationToken = default);

    /// <summary>Sets the actor that submits all changes of this peer. With null, the state can only be read.</summary>
    void SetActor(IActor<TState>? actor);
}

/// <summary>
/// A state on which a group of peers agrees. It is changed by a sequence of operations.
/// <see cref="OpLogConsensus{TState, TOperation}"/> implements it with Raft.
/// </summary>
/// <inheritdoc cref="IConsensus{TState}" path="/remarks"/>
/// <typeparam name="TState">The state.</typeparam>
public interface IOpLogConsensus<TState>
{
    /// <summary>Applies an operation to the state. Waits until the peers have agreed, and this peer has the new state.</summary>
    /// <returns>The state directly after this operation.</returns>
    /// <exception cref="InvalidOperationException">There is no actor.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    ValueTask<AgreedState<TState>> CommitOpAsync(IConsensusOperation<TState> operation, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="IConsensus{TState}.GetCurrentStateAsync"/>
    ValueTask<AgreedState<TState>> GetLogHeadAsync(CancellationToken cancellationToken = default);

    /// <summary>Creates a new revision with the state of an earlier one. An inconsistent state becomes consistent.</summary>
    /// <param name="revision">A revision that is still kept.</param>
    /// <param name="cancellationToken">Stops waiting. The rollback may still happen.</param>
    /// <exception cref="InvalidOperationException">There is no actor.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    ValueTask<AgreedState<TState>> RollbackAsync(long revision, CancellationToken cancellationToken = default);

    /// <summary>Creates a new revision with any state. An inconsistent state becomes consistent.</summary>
    /// <exception cref="InvalidOperationException">There is no actor.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    ValueTask<AgreedState<TState>> RollbackToAsync(TState state, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="IConsensus{TState}.SetActor"/>
    void SetActor(IActor<TState>? actor);
}
