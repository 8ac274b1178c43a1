using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Passes committed entries to the <see cref="EntryApplier"/>. An exception there is not the result of a command. It means that this replica cannot continue (SAFETY S15): the
/// exception is reported, and the log stops.
/// </summary>
internal sealed class ReplicaStateMachine(
    EntryApplier applier, SnapshotStore snapshots, Action<long> entryApplied, Action<Exception> failed) : IStateMachine
{
    private CheckpointSnapshot? _arriving;

    /// <summary>The snapshot that replaces the start of the log.</summary>
    public CheckpointSnapshot? Snapshot => snapshots.Current;

    public (long Index, long Term) LastSnapshot => Snapshot is { } snapshot ? (snapshot.Index, snapshot.Term) : default;

    /// <summary>Sets the received snapshot that the log will install next.</summary>
    public void Expect(CheckpointSnapshot arriving) => Volatile.Write(ref _arriving, arriving);

    public Task? Prefetch(long index, ReadOnlyMemory<byte> payload, IEnumerable<ReadOnlyMemory<byte>> following) =>
        applier.Prefetch(index, payload, following);

    public void Apply(long index, long term, ReadOnlyMemory<byte> payload)
    {
        if (payload.IsEmpty)
            return;
        applier.Apply(index, term, payload);
        entryApplied(payload.Length);
    }

    /// <summary>Replaces the state by the snapshot that was set with <see cref="Expect"/>.</summary>
    public void Install(long index)
    {
        var arriving = Interlocked.Exchange(ref _arriving, null);
        if (arriving is null || arriving.Index != index)
            throw new InvalidOperationException($"Snapshot {index} cannot be installed, because snapshot {arriving?.Index ?? 0} was received.");
        applier.Install(arriving.Folder);
        snapshots.Use(arriving);
    }

    /// <summary>Reports that an entry or a snapshot could not be applied.</summary>
    public void Fail(Exception exception) => failed(exception);
}
