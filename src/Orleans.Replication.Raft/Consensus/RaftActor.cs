namespace Orleans.Replication.Raft.Consensus;

/// <summary>Proposes changes to the group. Works on every member.</summary>
internal sealed class RaftActor<TState>(
    ConsensusLog log, CheckedCodec<TState> states, Func<IConsensusOperation<TState>, ReadOnlyMemory<byte>> encodeOperation, int keptRevisions)
    : IActor<TState>
{
    public bool IsLeader => log.Group.GetStatus().Role == RaftRole.Leader;

    public string? Leader => log.Group.GetStatus().Leader;

    public ValueTask<AgreedState<TState>> SetStateAsync(TState state, CancellationToken cancellationToken) =>
        ProposeAsync(ConsensusCommandKind.SetState, states.Encode(state), revision: 0, cancellationToken);

    public ValueTask<AgreedState<TState>> CommitOpAsync(IConsensusOperation<TState> operation, CancellationToken cancellationToken) =>
        ProposeAsync(ConsensusCommandKind.Operation, encodeOperation(operation), revision: 0, cancellationToken);

    public ValueTask<AgreedState<TState>> RollbackAsync(long revision, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(revision);
        return ProposeAsync(ConsensusCommandKind.Rollback, default, revision, cancellationToken);
    }

    public ValueTask<AgreedState<TState>> RollbackToAsync(TState state, CancellationToken cancellationToken) =>
        ProposeAsync(ConsensusCommandKind.RollbackTo, states.Encode(state), revision: 0, cancellationToken);

    private async ValueTask<AgreedState<TState>> ProposeAsync(ConsensusCommandKind kind, ReadOnlyMemory<byte> body, long revision, CancellationToken cancellationToken)
    {
        var (made, record) = await log.ProposeAsync(new(kind, default, keptRevisions, revision, body), cancellationToken).ConfigureAwait(false);
        return states.Decode(made, record);
    }
}
