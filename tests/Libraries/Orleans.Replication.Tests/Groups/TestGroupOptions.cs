namespace Orleans.Replication.Tests.Groups;

/// <summary>The limits of a test's group. By default, a call outlasts several elections on a busy machine.</summary>
internal sealed record TestGroupOptions
{
    public TimeSpan ProposalTimeout { get; init; } = TimeSpan.FromSeconds(30);

    public TimeSpan EvaluationTimeout { get; init; } = TimeSpan.FromSeconds(5);

    public TimeSpan ReadTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>In place of the reminder table.</summary>
    public Raft.IReplicatedTable? Reminders { get; init; }

    /// <summary>How many changes of states are kept.</summary>
    public int HistoryChanges { get; init; } = Orleans.Replication.Groups.States.StateHistory.DefaultMaxChanges;

    public int MaxCommandBytes { get; init; } = 8 << 20;
}
