namespace Orleans.Replication.Raft;

/// <summary>
/// Submits changes of an agreed state to the group. <see cref="StateConsensus{TState}.Attach"/> creates an actor that proposes changes from any member. To allow, count or refuse
/// changes, write a wrapper for this actor and set it with <see cref="StateConsensus{TState}.SetActor"/>.
/// </summary>
/// <typeparam name="TState">The state.</typeparam>
public interface IActor<TState>
{
    /// <summary>True while this member is the leader of the group. Every member can submit changes.</summary>
    bool IsLeader { get; }

    /// <summary>The peer id of the leader; null if this member knows none.</summary>
    string? Leader { get; }

    /// <summary>Replaces the state. Waits until the change is committed, and applied on this member.</summary>
    /// <returns>The state that this change created.</returns>
    /// <exception cref="InconsistentConsensusException">The change failed, or an earlier change failed and there was no rollback since then.</exception>
    /// <exception cref="RevisionNotKeptException">
    /// The revision for the rollback is not kept any more. Or this member was far behind, and the revision of the change itself is not kept any more.
    /// </exception>
    /// <exception cref="GroupUnavailableException">Nothing was written, so it is safe to retry.</exception>
    /// <exception cref="OutcomeUnknownException">The time limit passed, and the change may have been written.</exception>
    /// <exception cref="UnreadableRevisionException">The change was made, but this member cannot read the new state.</exception>
    /// <exception cref="ArgumentException">The change cannot be encoded and decoded again, or it is too large. Nothing was proposed.</exception>
    ValueTask<AgreedState<TState>> SetStateAsync(TState state, CancellationToken cancellationToken = default);

    /// <summary>Applies an operation to the state. Waits until the change is committed, and applied on this member.</summary>
    /// <inheritdoc cref="SetStateAsync(TState, CancellationToken)"/>
    ValueTask<AgreedState<TState>> CommitOpAsync(IConsensusOperation<TState> operation, CancellationToken cancellationToken = default);

    /// <summary>Makes the state of an earlier revision the newest state. An inconsistent state becomes consistent.</summary>
    /// <inheritdoc cref="SetStateAsync(TState, CancellationToken)"/>
    ValueTask<AgreedState<TState>> RollbackAsync(long revision, CancellationToken cancellationToken = default);

    /// <summary>Makes the given state the newest state, even if the current state is inconsistent. The state becomes consistent.</summary>
    /// <inheritdoc cref="SetStateAsync(TState, CancellationToken)"/>
    ValueTask<AgreedState<TState>> RollbackToAsync(TState state, CancellationToken cancellationToken = default);
}
