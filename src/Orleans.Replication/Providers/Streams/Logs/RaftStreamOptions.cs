using Orleans.Replication;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Configuration;

/// <summary>Options for Orleans streams of published events, and of the changes of a group's states.</summary>
public sealed class RaftStreamOptions
{
    /// <summary>
    /// A subscriber on this silo also holds the decoded copy of its event, so the heap needs a multiple of this.
    /// </summary>
    private static readonly HeapBudget ProcessBuffers = new(() => HeapBudget.HeapBytes / 12);

    /// <summary>
    /// The group or shard set that stores the events, and whose states are streamed. Must be the same on every silo of the cluster.
    /// Default: <c>"default"</c>.
    /// </summary>
    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>
    /// The number of pulling agents. Orleans distributes them over the silos. Must be the same on every silo and client of the cluster. After a change, some events are
    /// delivered again. The value at the first published event is also the number of logs, which never changes. Default: 4; 1 to 256.
    /// </summary>
    public int Queues { get; set; } = 4;

    /// <summary>
    /// The interval at which an agent saves its position. The saved position is from one interval before. When another silo takes over the queue, its agent starts at the saved position. Each save is
    /// a command. With a longer interval, more events are delivered again after a queue moves. Default: 5 s; 100 ms to 10 minutes.
    /// </summary>
    public TimeSpan CheckpointInterval { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// How long a published event is kept for subscribers that rewind. An undelivered event is kept longer. Default: 1 day; at least 1 s.
    /// </summary>
    public TimeSpan Retention { get; set; } = TimeSpan.FromDays(1);

    /// <summary>
    /// Maximum size of the published events of one queue. The oldest delivered events make room for new ones. If that is not enough,
    /// publishing throws a <see cref="CollectionFullException"/>. Default: 256 MiB; at least 1 KiB.
    /// </summary>
    public long MaxQueueBytes { get; set; } = 256 << 20;

    /// <summary>
    /// Whether each replicated state of the group has a stream of its changes. Then every silo needs a replica, and the namespaces with
    /// a '/' are reserved. Must be the same on every silo. Default: null, which is true for a group and false for a shard set.
    /// </summary>
    public bool? StateChanges { get; set; }

    /// <summary>
    /// Whether an implicit subscriber that resumes with the token of a published event gets that event again, as in
    /// release 0.2.0. By default it continues after that event, as with Orleans' own providers. Must be the same on every
    /// silo. Default: false.
    /// </summary>
    public bool ImplicitSubscribersStartAtToken { get; set; }

    /// <summary>The memory for events on their way to subscribers. Only tests replace it.</summary>
    internal HeapBudget Buffers { get; set; } = ProcessBuffers;
}
