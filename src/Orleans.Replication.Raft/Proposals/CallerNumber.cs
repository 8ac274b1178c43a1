namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// The number of a command in the session of a caller that is not a member. The caller may send the command to several
/// members, and it is applied once (SAFETY 7).
/// </summary>
/// <param name="Session">The session, from <see cref="Proposer.OpenSessionAsync"/>.</param>
/// <param name="Sequence">The command's number in the session.</param>
/// <param name="Floor">The caller has finished all commands with a lower number.</param>
/// <param name="LostMembers">The number of members that were lost while they had this command.</param>
internal sealed record CallerNumber(ulong Session, ulong Sequence, ulong Floor, int LostMembers)
{
    public (ulong Session, ulong Sequence) Key => (Session, Sequence);
}

/// <summary>The group has ended the session of a <see cref="CallerNumber"/>. This attempt has written nothing.</summary>
internal sealed class CallerSessionEndedException(string group)
    : GroupUnavailableException($"Group '{group}' has ended the session of the caller, or the caller has finished the command.");
