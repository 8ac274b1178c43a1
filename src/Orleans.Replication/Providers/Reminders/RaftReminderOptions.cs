using Orleans.Replication;

namespace Orleans.Configuration;

/// <summary>Options for reminders in a Raft group.</summary>
public sealed class RaftReminderOptions
{
    /// <summary>The group that stores the reminders. Must be the same on every silo of the cluster. Default: <c>"default"</c>.</summary>
    public string Group { get; set; } = ReplicationGroups.Default;
}
