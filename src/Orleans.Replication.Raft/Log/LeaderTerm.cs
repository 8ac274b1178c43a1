using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Log;

/// <summary>
/// This member's right to lead one term (SAFETY 27). Everything that only a leader may do takes this object, and uses
/// its term. So a thread that was late cannot act in the term of a successor, or in a later term of this member.
/// </summary>
/// <remarks>
/// Only <see cref="GroupLog"/> creates and revokes it, under its lock. It revokes it before it writes a higher ballot,
/// and at a step-down. A member that is elected again gets a new object.
/// </remarks>
/// <param name="term">The term in which this member was elected.</param>
/// <param name="firstIndex">The entry that starts the term.</param>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer, and late callers still read its token.")]
internal sealed class LeaderTerm(long term, long firstIndex)
{
    private readonly CancellationTokenSource _ended = new();

    public long Term => term;

    /// <summary>The leader must not serve before this entry is committed (SAFETY 6).</summary>
    public long FirstIndex => firstIndex;

    /// <summary>Never becomes false again.</summary>
    public bool HasEnded => _ended.IsCancellationRequested;

    public CancellationToken Ended => _ended.Token;

    /// <exception cref="NotLeaderException">The leadership has ended.</exception>
    public void ThrowIfEnded()
    {
        if (HasEnded)
            throw new NotLeaderException();
    }

    /// <summary>Takes effect at once. The callbacks of <see cref="Ended"/> run later, outside the log's lock.</summary>
    public void Revoke() => _ = _ended.CancelAsync();
}
