namespace Orleans.Replication.Simulator;

/// <summary>Finds out from all replicas together which members a group needs.</summary>
internal static class Quorums
{
    /// <summary>
    /// Returns the newest committed configuration, followed by the later ones that are in any log. One of those may
    /// still be committed. Empty while no replica takes part in the group.
    /// </summary>
    public static List<GroupConfiguration> Possible(Invariants group)
    {
        var views = group.Views.Values.Where(view => view.IsAdmitted).ToList();
        if (views.MaxBy(view => view.Committed.Index)?.Committed is not { } committed)
            return [];
        var later = views.Select(view => view.Logged).Where(logged => logged.Index > committed.Index).OrderBy(logged => logged.Index);
        return [committed.Configuration, .. later.Select(logged => logged.Configuration)];
    }

    /// <summary>
    /// True if these members alone must be able to serve. They are a majority of every possible configuration, with
    /// their data. Each trusts the others, or has heard of them, at least as learners.
    /// </summary>
    public static bool MustServe(Invariants group, IReadOnlyCollection<Member> members)
    {
        var possible = Possible(group);
        var views = members.Select(member => group.Views.GetValueOrDefault(member.Machine)).OfType<ReplicaView>()
            .Where(view => view.IsAdmitted && possible.Exists(configuration => configuration.IsVoter(view.Machine.Id))).ToList();
        return possible.Count > 0
            && possible.TrueForAll(one => views.Count(view => one.IsVoter(view.Machine.Id)) > one.Voters.Count / 2)
            && views.TrueForAll(view => views.TrueForAll(other => Accepts(view, other)));

        bool Accepts(ReplicaView view, ReplicaView other) =>
            view.Logged.Configuration.Find(other.Machine.Id) is not null || MemberOf(view).Trusts(MemberOf(other));

        Member MemberOf(ReplicaView view) => members.First(member => member.Machine == view.Machine);
    }
}
