namespace Orleans.Replication.Raft.Model;

/// <summary>The start and the stop of the process of a member. The leader uses them to give votes to members that stay.</summary>
internal interface IProcessLifetime
{
    StartProgress Start { get; }

    /// <summary>Cancelled when the process begins to stop. The member then notifies its peers, and takes part as before.</summary>
    CancellationToken Stopping { get; }

    /// <summary>
    /// True if the folder does not outlive the process. Its vote then moves at a stop, even if the majority is safe.
    /// </summary>
    bool IsDisposable { get; }

    /// <summary>
    /// False while a stopping leader must keep leading, because the last writes of processes have a short time limit.
    /// </summary>
    bool MayStepDown { get; }

    /// <summary>
    /// Called on the leader if a member has lost its vote at its stop, and has stayed away for
    /// <see cref="RaftOptions.DeadVoterGracePeriod"/>. Not called for a disposable member.
    /// </summary>
    void OnNotReturned(string group, string member);
}

/// <summary>How far the start of a process has come.</summary>
internal enum StartProgress
{
    /// <summary>The start can still fail. The member gets a vote only on request.</summary>
    UnderWay,

    /// <summary>The start may be waiting for a vote. The member can get one, but not that of a stopping voter.</summary>
    Overdue,
    Complete,
}
