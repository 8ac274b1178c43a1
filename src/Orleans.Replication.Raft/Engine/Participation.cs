namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// Owns what this member may do in its group, apart from what its log contains. The phase never goes back (SAFETY 12).
/// <code>
/// Empty --Follow--> Following --Admit--> Admitted
/// </code>
/// </summary>
/// <param name="isAdmitted">False if the disk was empty at the start, and the group has not admitted this member yet.</param>
internal sealed class Participation(bool isAdmitted)
{
    private readonly Lock _gate = new();
    private volatile Phase _phase = isAdmitted ? Phase.Admitted : Phase.Empty;

    /// <summary>The last committed configuration without this member that a peer has reported.</summary>
    private long _removedAt = -1;

    private enum Phase
    {
        Empty,
        Following,
        Admitted,
    }

    public bool MayFollow => _phase >= Phase.Following;

    public bool MayVote => _phase == Phase.Admitted;

    public void Follow() => Advance(Phase.Following);

    public void Admit() => Advance(Phase.Admitted);

    /// <summary>True if this member was removed by a configuration that is later than the one at this log index.</summary>
    public bool IsRemovedAfter(long configurationIndex)
    {
        lock (_gate)
            return _removedAt > configurationIndex;
    }

    /// <summary>Records a committed configuration without this member. Returns false if it is not the latest one so far.</summary>
    public bool TryRemove(long configurationIndex)
    {
        lock (_gate)
        {
            if (configurationIndex <= _removedAt)
                return false;
            _removedAt = configurationIndex;
            return true;
        }
    }

    private void Advance(Phase phase)
    {
        lock (_gate)
        {
            if (phase > _phase)
                _phase = phase;
        }
    }
}
