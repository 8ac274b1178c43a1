using System.Buffers;

namespace Orleans.Replication.Raft.Tests.Consensus;

/// <summary>A second implementation of the consensus interfaces, without Raft. It uses only the public API.</summary>
internal sealed class InMemoryConsensus<TState>(InMemoryLog<TState> log) : IConsensus<TState>, IOpLogConsensus<TState>
{
    private volatile IActor<TState>? _actor = log;

    private IActor<TState> Actor => _actor ?? throw new InvalidOperationException("There is no actor.");

    public void SetActor(IActor<TState>? actor) => _actor = actor;

    public ValueTask<AgreedState<TState>> GetCurrentStateAsync(CancellationToken cancellationToken) => new(log.ReadHead());

    public ValueTask<AgreedState<TState>> GetLogHeadAsync(CancellationToken cancellationToken) => new(log.ReadHead());

    public ValueTask<AgreedState<TState>> CommitStateAsync(TState state, CancellationToken cancellationToken) =>
        Actor.SetStateAsync(state, cancellationToken);

    public ValueTask<AgreedState<TState>> CommitOpAsync(IConsensusOperation<TState> operation, CancellationToken cancellationToken) =>
        Actor.CommitOpAsync(operation, cancellationToken);

    public ValueTask<AgreedState<TState>> RollbackAsync(long revision, CancellationToken cancellationToken) =>
        Actor.RollbackAsync(revision, cancellationToken);

    public ValueTask<AgreedState<TState>> RollbackToAsync(TState state, CancellationToken cancellationToken) =>
        Actor.RollbackToAsync(state, cancellationToken);
}

/// <summary>The revisions that the peers of an <see cref="InMemoryConsensus{TState}"/> share. A lock orders the changes.</summary>
internal sealed class InMemoryLog<TState>(TState initial, int keptRevisions) : IActor<TState>
{
    private readonly Lock _gate = new();
    private readonly JsonConsensusCodec<TState> _codec = new();
    private readonly List<AgreedState<ReadOnlyMemory<byte>>> _kept = [];
    private string? _failure;

    public bool IsLeader => true;

    public string? Leader => "memory";

    private long Newest => _kept.LastOrDefault().Revision;

    public AgreedState<TState> ReadHead()
    {
        lock (_gate)
        {
            ThrowIfInconsistent();
            return Newest == 0 ? throw new NoStateException("There is no state yet.") : Decode(_kept[^1]);
        }
    }

    public ValueTask<AgreedState<TState>> SetStateAsync(TState state, CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            ThrowIfInconsistent();
            return Append(state, RevisionKind.State, DateTimeOffset.UtcNow);
        }
    }

    public ValueTask<AgreedState<TState>> CommitOpAsync(IConsensusOperation<TState> operation, CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            ThrowIfInconsistent();
            var state = _codec.Decode(Newest == 0 ? Encode(initial) : _kept[^1].State);
            var context = new ApplyContext(Newest + 1, DateTimeOffset.UtcNow, (ulong)Random.Shared.NextInt64());
            try
            {
                state = operation.ApplyTo(state, context);
            }
            catch (Exception error)
            {
                _failure = $"{error.GetType()}: {error.Message}";
            }

            ThrowIfInconsistent();
            return Append(state, RevisionKind.Operation, context.Timestamp);
        }
    }

    public ValueTask<AgreedState<TState>> RollbackAsync(long revision, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(revision);
        lock (_gate)
        {
            var index = _kept.FindIndex(kept => kept.Revision == revision);
            return index >= 0
                ? Append(_codec.Decode(_kept[index].State), RevisionKind.Rollback, DateTimeOffset.UtcNow)
                : throw new RevisionNotKeptException($"Revision {revision} is not kept.")
                {
                    Revision = revision,
                    OldestRevision = _kept.FirstOrDefault().Revision,
                };
        }
    }

    public ValueTask<AgreedState<TState>> RollbackToAsync(TState state, CancellationToken cancellationToken)
    {
        lock (_gate)
            return Append(state, RevisionKind.Rollback, DateTimeOffset.UtcNow);
    }

    private ValueTask<AgreedState<TState>> Append(TState state, RevisionKind kind, DateTimeOffset time)
    {
        _kept.Add(new(Newest + 1, Encode(state), time, kind));
        if (_kept.Count > keptRevisions)
            _kept.RemoveAt(0);
        _failure = null;
        return new(Decode(_kept[^1]));
    }

    private void ThrowIfInconsistent()
    {
        if (_failure is not null)
            throw new InconsistentConsensusException("An operation failed.") { Revision = Newest, Failure = _failure };
    }

    private ReadOnlyMemory<byte> Encode(TState state)
    {
        var bytes = new ArrayBufferWriter<byte>();
        _codec.Encode(state, bytes);
        return bytes.WrittenMemory;
    }

    private AgreedState<TState> Decode(AgreedState<ReadOnlyMemory<byte>> kept) =>
        new(kept.Revision, _codec.Decode(kept.State), kept.Timestamp, kept.Kind);
}
