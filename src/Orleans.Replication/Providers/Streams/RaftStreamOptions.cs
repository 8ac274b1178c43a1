using Orleans.Replication;

namespace Orleans.Configuration;

/// <summary>Options for Orleans streams of the changes of a group's states.</summary>
public sealed class RaftStreamOptions
{
    /// <summary>The group whose states are streamed. Must be the same on every silo of the cluster. Default: <c>"default"</c>.</summary>
    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>
    /// The number of pulling agents. Orleans distributes them over the silos. Must be the same on every silo and client of the cluster. After a change, some events are
    /// delivered again. Default: 4; 1 to 256.
    /// </summary>
    public int Queues { get; set; } = 4;

    /// <summary>
    /// The interval at which an agent saves its position. The saved position is from one interval before. When another silo takes over the queue, its agent starts at the saved position. Each save is
    /// a command. With a longer interval, more events are delivered again after a queue moves. Default: 5 s; 100 ms to 10 minutes.
    /// </summary>
    public TimeSpan CheckpointInterval { get; set; } = TimeSpan.FromSeconds(5);
}
