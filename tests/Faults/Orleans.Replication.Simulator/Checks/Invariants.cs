namespace Orleans.Replication.Simulator;

/// <summary>Checks the replicas of one group, when their leader changes and at regular times.</summary>
internal sealed class Invariants(Simulation sim, string group)
{
    private readonly Dictionary<long, Machine> _leaders = [];
    private readonly Dictionary<Machine, (SimProcess Process, RaftGroup Group)> _running = [];
    private readonly Dictionary<Machine, ReplicaView> _views = [];

    /// <summary>What was last seen of each replica, also of those that are down.</summary>
    public IReadOnlyDictionary<Machine, ReplicaView> Views => _views;

    /// <summary>The running leader with the highest term.</summary>
    public Machine? Leader => Look().Where(view => view.Status.Role == RaftRole.Leader).MaxBy(view => view.Status.Term)?.Machine;

    /// <summary>Checks a replica until its process ends.</summary>
    public void Add(SimProcess process, RaftGroup replica)
    {
        var machine = process.Machine!;
        _running[machine] = (process, replica);
        process.OnKill(() => _running.Remove(machine));

        // A handler may run under a lock of the replica, so the check is a step of its own.
        replica.LeaderChanged += _ => sim.Scheduler.After(TimeSpan.Zero, sim.Scheduler.Outside, () => { Look(); });
    }

    /// <summary>Forgets a replica whose disk was emptied.</summary>
    public void Forget(Machine machine) => _views.Remove(machine);

    /// <summary>Forgets all terms, after a restore.</summary>
    public void Reset()
    {
        _views.Clear();
        _leaders.Clear();
    }

    /// <summary>Checks all running replicas, and returns them.</summary>
    public List<ReplicaView> Look()
    {
        var views = new List<ReplicaView>();
        foreach (var (machine, (process, replica)) in _running)
        {
            if (sim.Scheduler.Call(process, () => ReplicaView.Of(machine, replica)) is not { } view)
                continue;
            Check(view);
            views.Add(_views[machine] = view);
        }

        var newest = views.Where(view => view.Status.Role == RaftRole.Leader).MaxBy(view => view.Status.Term);
        if (views.Find(view => view.HoldsLease && view.Status.Term < newest?.Status.Term) is { } old)
            Fail(Rules.OneLease, $"{old.Machine} has a lease in term {old.Status.Term}, but {newest!.Machine} leads a later term.");
        return views;
    }

    public IEnumerable<string> Describe()
    {
        var running = Look();
        return _views.Values.OrderBy(view => view.Machine.Id).Select(view => $"{group} {view}{(running.Contains(view) ? "" : " (down)")}");
    }

    private void Check(ReplicaView view)
    {
        var (machine, status, before) = (view.Machine, view.Status, _views.GetValueOrDefault(view.Machine)?.Status);
        if (status.Role == RaftRole.Leader && _leaders.TryAdd(status.Term, machine))
            sim.Count("leaders");
        else if (status.Role == RaftRole.Leader && _leaders[status.Term] != machine)
            Fail(Rules.OneLeader, $"{machine} and {_leaders[status.Term]} both lead term {status.Term}.");
        if (status.Term < before?.Term)
            Fail(Rules.OneLeader, $"The term of {machine} went from {before.Term} to {status.Term}.");
        if (status.AppliedIndex > status.CommitIndex || status.CommitIndex > view.LastIndex)
            Fail(Rules.Applied, view.ToString());
        if ((status.Quarantine ?? status.Divergence) is { } damage)
            Fail(Rules.Intact, $"{machine}: {damage}");
    }

    private void Fail(string rule, string text) => sim.Fail(rule, $"{group}: {text}");
}

/// <summary>A replica at one moment.</summary>
/// <param name="Logged">The last configuration in its log.</param>
/// <param name="Committed">The last configuration that it knows to be committed.</param>
internal sealed record ReplicaView(
    Machine Machine, RaftGroupStatus Status, long LastIndex, bool IsAdmitted, bool HoldsLease,
    LoggedConfiguration Logged, LoggedConfiguration Committed)
{
    /// <returns>Null while the replica is closed.</returns>
    public static ReplicaView? Of(Machine machine, RaftGroup group) => group.Started?.Engine is { } engine
        ? new(machine, group.GetStatus(), engine.LastIndex, engine.IsAdmitted, engine.HoldsLease, engine.Configuration, engine.CommittedConfiguration)
        : null;

    /// <summary>Shows voters in upper case, and learners in lower case.</summary>
    public override string ToString() =>
        $"{Machine}: {Status.Role}, term {Status.Term}, leader {Status.Leader ?? "none"}, last {LastIndex}, commit {Status.CommitIndex}, "
        + $"applied {Status.AppliedIndex}, members "
        + string.Concat(Status.Members.Select(member => member.Role == RaftMemberRole.Voter ? member.Id : member.Id.ToLowerInvariant()))
        + $" {Status.Fault} {Status.WaitsFor}".TrimEnd();
}
