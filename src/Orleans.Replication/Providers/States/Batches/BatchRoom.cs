using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Providers.States.Batches;

/// <summary>
/// The limits that all <see cref="OperationQueue"/>s of a silo or a client share. A group's own queue counts a batch as
/// one command, so it cannot limit the calls.
/// </summary>
internal sealed class BatchRoom(IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time)
{
    private static readonly HeapBudget AllHosts = new(() => HeapBudget.HeapBytes / 8);

    private readonly RefusalPace _refusals = new(TimeProvider.System, refusalsPerSecond: 500 * Environment.ProcessorCount);

    /// <summary>The calls that wait, or are under way.</summary>
    public QueueSpace Space { get; } = new(
        options.Value.MaxQueuedProposals, options.Value.MaxQueuedBytes,
        options.Value.HasRaisedQueueLimits ? null : AllHosts.Join());

    public TimeProvider Time => time;

    public int MaxBatchBytes { get; } = Math.Min(128 << 10, options.Value.MaxCommandBytes / 2);

    /// <summary>Returns a task that fails with a <see cref="ReplicationBusyException"/>.</summary>
    public ValueTask<T> RefuseAsync<T>(int commandBytes) => _refusals.RefuseAsync<T>(Busy, commandBytes);

    private ReplicationBusyException Busy() => new(
        "Too many changes of states with [BatchedOperations] are waiting in this process. The limits are "
        + $"{options.Value.MaxQueuedProposals} changes (MaxQueuedProposals) and {options.Value.MaxQueuedBytes} bytes "
        + "(MaxQueuedBytes), or less if the heap is small. Nothing was written. Retry with an increasing delay.");
}
