using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Rules;

/// <summary>A peer's report about the group.</summary>
/// <param name="Peer">The peer's id.</param>
/// <param name="State">The peer's relation to the group.</param>
internal sealed record FounderReport(string Peer, FounderState State)
{
    /// <summary>The id of the peer's folder.</summary>
    public string Folder { get; init; } = string.Empty;

    /// <summary>The voters in the peer's settings, sorted.</summary>
    public IReadOnlyList<string> Voters { get; init; } = [];

    /// <summary>The agreement that the peer has on disk. A <see cref="FounderState.Ready"/> peer has confirmed it. For a <see cref="FounderState.Member"/>, it is in force.</summary>
    public Genesis? Genesis { get; init; }

    /// <summary>The incarnation of the backup that was restored on the peer; empty if the peer has no data.</summary>
    public string Restored { get; init; } = string.Empty;

    /// <summary>The reason why the peer gave no usable answer; empty if it did not answer.</summary>
    public string Reason { get; init; } = string.Empty;
}

/// <summary>The relation of a peer to the group.</summary>
internal enum FounderState
{
    /// <summary>The peer has not answered, or is out of service.</summary>
    Silent,

    /// <summary>The peer has no data of this group, and could found the group.</summary>
    Ready,

    /// <summary>The peer was a member of this group, and does not vote at present. So the group exists.</summary>
    Former,

    /// <summary>The peer is a member of this group. So the group exists.</summary>
    Member,

    /// <summary>The peer is a member of this group, but this member is not. So the group exists.</summary>
    Refusing,
}

/// <summary>The next step of a voter that has no data of the group.</summary>
internal enum FoundingAction
{
    /// <summary>Do nothing now, and ask the peers again later.</summary>
    Wait,

    /// <summary>Write the agreement to disk as confirmed. Then report it to the other voters.</summary>
    Confirm,

    /// <summary>Write to disk that the agreement is in force. After that, the voter may vote.</summary>
    Found,

    /// <summary>The group exists, and this folder does not belong to it yet. Catch up with the group's leader first (SAFETY 12).</summary>
    Join,
}

/// <param name="Action">The next step.</param>
/// <param name="Genesis">The agreement to confirm, or to found the group with.</param>
/// <param name="Reason">The reason to wait, as a sentence; empty if the voter does not have to wait.</param>
internal readonly record struct FoundingStep(FoundingAction Action, Genesis? Genesis = null, string Reason = "");

/// <summary>
/// Decides how a group is founded. A group is founded only once, and all first voters must agree in writing.
/// <list type="number">
/// <item>Every voter reports the id of its folder. When a voter knows the folder ids of all voters, it confirms this list: first on disk, then to the others.</item>
/// <item>When a voter sees that all others have confirmed the same list, it founds the group with this list. The other voters do the same, or take over the agreement from a voter
/// that has founded the group already.</item>
/// </list>
/// A second group cannot be founded. A voter that has founded the group reports only this agreement, as long as it has its disk. So the voters can never all confirm another list.
/// A voter that loses its disk gets a new folder id, which is in no earlier agreement. An agreement with the new id needs new confirmations of all other voters. No step depends on
/// time.
/// </summary>
internal static class FoundingRules
{
    /// <param name="group">The group's name.</param>
    /// <param name="self">This member, with its folder.</param>
    /// <param name="voters">The voters in this member's settings, sorted. Includes this member.</param>
    /// <param name="restored">The incarnation of the backup that was restored on this member; empty if it has no data.</param>
    /// <param name="confirmed">The last agreement that this member has confirmed; null if there is none.</param>
    /// <param name="reports">The reports of the other voters, one for each.</param>
    public static FoundingStep Next(
        string group, FoundingMember self, IReadOnlyList<string> voters, string restored, Genesis? confirmed, IReadOnlyList<FounderReport> reports)
    {
        if (reports.FirstOrDefault(report => report.State == FounderState.Member && report.Genesis?.Includes(self) == true) is { } founder)
            return new FoundingStep(FoundingAction.Found, founder.Genesis);
        if (reports.Any(report => report.State is FounderState.Member or FounderState.Former or FounderState.Refusing))
            return new FoundingStep(FoundingAction.Join);
        if (reports.FirstOrDefault(report => report.State == FounderState.Ready && !report.Voters.SequenceEqual(voters)) is { } other)
        {
            return new FoundingStep(
                FoundingAction.Wait, Reason: $"{other.Peer} names other voters of group '{group}' ({string.Join(", ", other.Voters)}) than this member ({string.Join(", ", voters)}). Write the same list on all of them.");
        }

        var silent = voters.Where(voter => voter != self.Member && !reports.Any(report => report.Peer == voter && report.State == FounderState.Ready)).ToList();
        return silent.Count > 0
            ? new FoundingStep(FoundingAction.Wait, Reason: DescribeSilence(group, silent, reports))
            : Agree(group, self, restored, confirmed, reports);
    }

    /// <summary>Describes why a member without data waits, although the group exists. Such a member waits until a majority of the voters has the same leader. Its own vote does not count.</summary>
    /// <param name="group">The group's name.</param>
    /// <param name="local">This member.</param>
    /// <param name="voters">The voters that this member knows.</param>
    /// <param name="reports">The reports of the voters.</param>
    public static string DescribeJoining(string group, string local, IReadOnlyList<string> voters, IReadOnlyList<FounderReport> reports)
    {
        if (reports.FirstOrDefault(report => report.State == FounderState.Refusing) is { } without)
            return $"{without.Peer} runs group '{group}' without this member.";
        var members = reports.Where(report => report.State == FounderState.Member).Select(report => report.Peer).ToList();
        var silent = voters.Where(voter => voter != local && !reports.Any(report => report.Peer == voter && report.State != FounderState.Silent)).ToList();
        var majority = (voters.Count / 2) + 1;
        if (members.Count >= majority)
            return $"The other voters of group '{group}' have no leader yet.";
        if (members.Count + silent.Count >= majority)
            return DescribeSilence(group, silent, reports);
        return $"Of {voters.Count} voters, only {(members.Count == 0 ? "0" : string.Join(" and ", members))} still {(members.Count == 1 ? "has" : "have")} the data of group '{group}', and {majority} are needed. "
            + "Bring back a lost data folder. If that is impossible, run 'orleans-replication recover' on a voter or a learner that has the data.";
    }

    private static string DescribeSilence(string group, List<string> silent, IReadOnlyList<FounderReport> reports)
    {
        var voters = silent.Select(voter => reports.FirstOrDefault(report => report.Peer == voter) is { Reason.Length: > 0 } report ? $"{voter}, which refuses ({report.Reason})" : $"{voter}, which has not answered");
        return $"Waiting for {string.Join(", and for ", voters)}: group '{group}' can only be founded, or joined, with {(silent.Count == 1 ? "it" : "them")}.";
    }

    /// <summary>Returns the agreement between the first voters; null if a backup was restored on some of them, but not the same one on a majority.</summary>
    public static Genesis? FindAgreement(IReadOnlyCollection<FounderReport> voters)
    {
        var origins = voters.Select(voter => voter.Restored).Where(origin => origin.Length > 0).ToList();
        if (origins.Count > 0 && (origins.Count <= voters.Count / 2 || origins.Distinct().Count() > 1))
            return null;
        return new Genesis(
            [.. voters.Select(voter => new FoundingMember(voter.Peer, voter.Folder)).OrderBy(founder => founder.Member, StringComparer.Ordinal)],
            origins.FirstOrDefault(string.Empty));
    }

    private static FoundingStep Agree(string group, FoundingMember self, string restored, Genesis? confirmed, IReadOnlyList<FounderReport> reports)
    {
        List<FounderReport> voters = [.. reports, new FounderReport(self.Member, FounderState.Ready) { Folder = self.Folder, Restored = restored }];
        if (FindAgreement(voters) is not { } genesis)
        {
            return new FoundingStep(
                FoundingAction.Wait,
                Reason: $"A backup of group '{group}' was restored on {voters.Count(voter => voter.Restored.Length > 0)} of {voters.Count} voters. Restore it on a majority of them, and leave the folders of the others empty.");
        }

        if (!genesis.Equals(confirmed))
            return new FoundingStep(FoundingAction.Confirm, genesis);
        return reports.All(report => genesis.Equals(report.Genesis))
            ? new FoundingStep(FoundingAction.Found, genesis)
            : new FoundingStep(FoundingAction.Wait);
    }
}
