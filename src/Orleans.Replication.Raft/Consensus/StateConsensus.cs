using System.Runtime.CompilerServices;
using Orleans.Replication.Raft.Consensus;

namespace Orleans.Replication.Raft;

/// <summary>
/// A state on which the members of a group agree. Each change replaces the whole state. Add <see cref="Table"/> to <see cref="RaftGroupOptions.Tables"/> on every member, and call
/// <see cref="Attach"/> with the group. To change the state by operations, use <see cref="OpLogConsensus{TState, TOperation}"/>.
/// </summary>
/// <remarks>Use the same name and codecs on every member. All methods are thread-safe.</remarks>
/// <typeparam name="TState">The type of the state. It may be mutable, because every caller gets its own copy.</typeparam>
public class StateConsensus<TState> : IConsensus<TState>
{
    private readonly ConsensusTable _table;
    private readonly Lazy<CheckedCodec<TState>> _states;
    private volatile ConsensusLog? _log;
    private volatile IActor<TState>? _actor;

    /// <summary>Creates the consensus. Call <see cref="Attach"/> before using it.</summary>
    /// <param name="name">The name of its table: 1 to 64 bytes, unique in its group. It is stored in the log and in the state.</param>
    public StateConsensus(string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        _table = new ConsensusTable(name, RunOperation);
        _states = new(() => Check(StateCodec));
    }

    /// <summary>Encodes states. Must be the same on every member. Default: JSON.</summary>
    public IConsensusCodec<TState> StateCodec
    {
        get => field ??= new JsonConsensusCodec<TState>();
        init;
    }

    /// <summary>
    /// True to refuse a state or an operation of which the default JSON would certainly lose a part, such as a get-only
    /// list. With false, such a loss logs one warning. The leader checks the results of operations, so use the same value on
    /// every member. It has no effect on your own codec, or on one with your own options. Default: true.
    /// </summary>
    public bool StrictValues { get; init; } = true;

    /// <summary>
    /// The number of states that are kept, for rollbacks and subscriptions: 1 to 10,000. Default: 32. Each kept state uses disk space on every member. For each change, the setting
    /// of the member that submits the change applies.
    /// </summary>
    public int KeptRevisions
    {
        get;
        init => field = value is >= 1 and <= ConsensusCommand.MaxKeptRevisions
            ? value
            : throw new ArgumentOutOfRangeException(nameof(KeptRevisions), value, $"{nameof(KeptRevisions)} must be 1 to {ConsensusCommand.MaxKeptRevisions}.");
    } = 32;

    /// <summary>The replicated table. Add it to <see cref="RaftGroupOptions.Tables"/> of one group.</summary>
    public IReplicatedTable Table => _table;

    private ConsensusLog Log => _log ?? throw new InvalidOperationException($"'{_table.Name}' is not attached to a group: call {nameof(Attach)} first.");

    private protected CheckedCodec<TState> States => _states.Value;

    private protected IActor<TState> Actor => _actor
        ?? throw new InvalidOperationException($"'{_table.Name}' has no actor to submit changes: call {nameof(Attach)} or {nameof(SetActor)} first.");

    /// <summary>Connects this object to the group that contains its table, and sets an actor that proposes changes to this group. The group does not have to be started yet.</summary>
    /// <returns>The actor. It can be wrapped in another one (<see cref="SetActor"/>).</returns>
    /// <exception cref="ArgumentException">The group's tables do not include <see cref="Table"/>.</exception>
    public IActor<TState> Attach(RaftGroup group)
    {
        ArgumentNullException.ThrowIfNull(group);
        if (!group.Tables.Contains(_table))
            throw new ArgumentException($"Group '{group.Name}' does not have the table of '{_table.Name}'. Add {nameof(Table)} to its {nameof(RaftGroupOptions)}.{nameof(RaftGroupOptions.Tables)}.", nameof(group));
        var log = new ConsensusLog(group, _table);
        var actor = new RaftActor<TState>(log, States, EncodeOperation, KeptRevisions);
        _log = log;
        _actor = actor;
        return actor;
    }

    /// <summary>Sets the actor that submits changes. With null, the state can only be read.</summary>
    public void SetActor(IActor<TState>? actor) => _actor = actor;

    /// <summary>Returns the newest state. It includes every change that was acknowledged before the call, on any member.</summary>
    /// <exception cref="UnreadableRevisionException">The state does not fit the classes of this member.</exception>
    /// <exception cref="NoStateException">There is no state yet.</exception>
    /// <exception cref="InconsistentConsensusException">An operation failed, and there was no rollback since then.</exception>
    /// <exception cref="GroupUnavailableException">No leader was confirmed by a majority in time.</exception>
    /// <exception cref="InvalidOperationException"><see cref="Attach"/> was not called.</exception>
    public async ValueTask<AgreedState<TState>> GetCurrentStateAsync(CancellationToken cancellationToken = default)
    {
        var (revision, record) = await Log.ReadHeadAsync(cancellationToken).ConfigureAwait(false);
        return States.Decode(revision, record);
    }

    /// <summary>Replaces the state. Waits until the new state is committed, and applied on this member.</summary>
    /// <returns>The new state and its revision.</returns>
    /// <exception cref="InvalidOperationException">There is no actor to submit the state.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    public ValueTask<AgreedState<TState>> CommitStateAsync(TState state, CancellationToken cancellationToken = default) => Actor.SetStateAsync(state, cancellationToken);

    /// <summary>Makes the state of an earlier revision the newest state. This creates a new revision; the later revisions stay in the log. An inconsistent state becomes consistent.</summary>
    /// <param name="revision">A revision that is still kept.</param>
    /// <param name="cancellationToken">Stops waiting. The rollback may still happen.</param>
    /// <exception cref="InvalidOperationException">There is no actor to submit the rollback.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    public ValueTask<AgreedState<TState>> RollbackAsync(long revision, CancellationToken cancellationToken = default) => Actor.RollbackAsync(revision, cancellationToken);

    /// <summary>Sets the state, even if the current state is inconsistent, or if there is no state yet. The state becomes consistent. It does not have to be an earlier state.</summary>
    /// <exception cref="InvalidOperationException">There is no actor to submit the state.</exception>
    /// <inheritdoc cref="IActor{TState}.SetStateAsync(TState, CancellationToken)" path="/exception"/>
    public ValueTask<AgreedState<TState>> RollbackToAsync(TState state, CancellationToken cancellationToken = default) => Actor.RollbackToAsync(state, cancellationToken);

    /// <summary>
    /// Returns all states after <paramref name="afterRevision"/> as this member applies them, each once, in order. If some of these states are not kept any more, the next event
    /// contains their number. A slow reader does not delay the group. The subscription continues until it is cancelled or disposed. It can be resumed on another member.
    /// </summary>
    /// <param name="afterRevision">The last revision to skip. 0 starts with the oldest state that is kept. Null starts with the first state that this member applies after the call.</param>
    /// <param name="cancellationToken">Ends the subscription.</param>
    /// <exception cref="InvalidOperationException"><see cref="Attach"/> was not called.</exception>
    /// <exception cref="GroupUnavailableException">The member is not started, is stopping, was removed, or went out of service. Resume the subscription on another member.</exception>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="afterRevision"/> is negative.</exception>
    public IAsyncEnumerable<AgreedState<TState>> Subscribe(long? afterRevision = null, CancellationToken cancellationToken = default)
    {
        if (afterRevision < 0)
            throw new ArgumentOutOfRangeException(nameof(afterRevision), afterRevision, "Revisions are not negative.");
        var log = Log;
        return FollowAsync(log, afterRevision ?? log.GetStatus().Revision, cancellationToken);
    }

    /// <summary>Returns the current status on this member. Does not wait.</summary>
    /// <exception cref="InvalidOperationException"><see cref="Attach"/> was not called.</exception>
    /// <exception cref="GroupUnavailableException">The member is not started, or out of service.</exception>
    public ConsensusStatus GetStatus() => Log.GetStatus();

    private protected CheckedCodec<T> Check<T>(IConsensusCodec<T> codec) => new(codec, StrictValues, TryWarn);

    private protected virtual ReadOnlyMemory<byte> EncodeOperation(IConsensusOperation<TState> operation) =>
        throw new ArgumentException($"'{_table.Name}' supports no operations. To use operations, create it as an {nameof(OpLogConsensus<,>)}.", nameof(operation));

    private protected virtual OperationOutcome RunOperation(ReadOnlyMemory<byte>? state, ReadOnlyMemory<byte> operation, in ApplyContext context) =>
        throw new InvalidOperationException($"A member has sent an operation for '{_table.Name}', but the leader has created it without support for operations. Create it in the same way on every member.");

    private async IAsyncEnumerable<AgreedState<TState>> FollowAsync(ConsensusLog log, long after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // Start the watch before the first read. So a change between the read and the wait is not missed.
        using var watch = log.Watch();
        while (true)
        {
            var found = log.ReadAfter(after);
            foreach (var (revision, record) in found)
            {
                cancellationToken.ThrowIfCancellationRequested();
                yield return States.Decode(revision, record) with { Missed = revision - after - 1 };
                after = revision;
            }

            if (found.Count == 0)
                await watch.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private bool TryWarn(string reason)
    {
        var log = _log;
        log?.Group.LogPossibleLoss(_table.Name, reason);
        return log is not null;
    }
}

/// <summary>A state on which the group has agreed.</summary>
/// <param name="Revision">The revision number. The first state has number 1, there are no gaps, and the numbers are the same on every member.</param>
/// <param name="State">The state. This is the caller's own copy.</param>
/// <param name="Timestamp">The group's time when the leader created the state. It never goes back, unless an operator corrects it.</param>
/// <param name="Kind">The kind of change that created the state.</param>
/// <typeparam name="TState">The state.</typeparam>
public readonly record struct AgreedState<TState>(long Revision, TState State, DateTimeOffset Timestamp, RevisionKind Kind)
{
    /// <summary>
    /// In a subscription: the number of requested revisions before this one that are not kept any more. 0 if none is missing, and outside of subscriptions. Only the first state after a gap contains
    /// this number.
    /// </summary>
    public long Missed { get; init; }
}

/// <summary>The kind of change that created a revision. The numbers are stored on disk: never reuse one.</summary>
public enum RevisionKind : byte
{
    /// <summary>The state was replaced.</summary>
    State = 1,

    /// <summary>An operation was applied.</summary>
    Operation = 2,

    /// <summary>The state was rolled back.</summary>
    Rollback = 3,
}

/// <summary>The status of an agreed state on one member. The member may be behind the others.</summary>
public sealed record ConsensusStatus
{
    /// <summary>The newest revision; 0 if there is no state yet.</summary>
    public required long Revision { get; init; }

    /// <summary>The oldest revision that is kept, for rollbacks and subscriptions; 0 if there is no state yet.</summary>
    public required long OldestRevision { get; init; }

    /// <summary>True if an operation has failed since the newest revision, and there was no rollback after it. Members that have applied the same commands return the same value.</summary>
    public bool IsInconsistent => Failure is not null;

    /// <summary>The type and the message of the exception that the operation threw; null while the state is consistent.</summary>
    public required string? Failure { get; init; }
}
