using HarmonyLib;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Simulator;

/// <summary>
/// Watches the elections of all groups in all worlds. A term has one elected leader, and each message of a leader must
/// come from it (SAFETY 1, 27). The hooks only observe.
/// </summary>
internal sealed class Leaders(Simulation sim)
{
    private readonly List<(SimProcess Process, RaftGroup Group)> _groups = [];

    /// <summary>Groups with the same name can have separate histories, for example before and after a restore.</summary>
    private readonly Dictionary<(string Group, long Term), List<Election>> _elected = [];

    /// <summary>The instance that the hooks report to.</summary>
    public static Leaders? Current { get; set; }

    public static void Install()
    {
        var harmony = new Harmony("leaders");
        harmony.Patch(AccessTools.Method(typeof(RaftGroup), nameof(RaftGroup.StartAsync)), new HarmonyMethod(OnStart));
        harmony.Patch(AccessTools.Method(typeof(GroupLog), "Lead"), new HarmonyMethod(OnElected));
        harmony.Patch(
            AccessTools.Method(typeof(DotNextEngine), nameof(DotNextEngine.HandleAsync)), new HarmonyMethod(OnRequest));
        harmony.Patch(
            AccessTools.Method(typeof(DotNextEngine), nameof(DotNextEngine.HandleSharedHeartbeat)),
            new HarmonyMethod(OnHeartbeat));
    }

    /// <summary>Returns the replicas that lead a group with other voters, in processes that run.</summary>
    public List<(SimProcess Process, RaftGroup Group)> Find() => _groups.FindAll(one =>
        one is { Process: { IsDead: false, IsPaused: false }, Group.Started.Engine: { } engine }
        && engine.Configuration.Configuration.Voters.Count > 1
        && sim.Scheduler.Call(one.Process, () => one.Group.Role) == RaftRole.Leader);

    /// <summary>All disks go back to this time, with their terms and votes. So the later terms can be won again.</summary>
    public void GoBack(TimeSpan time)
    {
        foreach (var elections in _elected.Values)
            elections.RemoveAll(election => election.At > time);
    }

    private static void OnStart(RaftGroup __instance) => Current!.Add(__instance);

    private static void OnElected(GroupLog __instance, long term) =>
        Current!.Elect(Traverse.Create(__instance).Field<DotNextEngine>("<owner>P").Value.Context, term);

    private static void OnRequest(DotNextEngine __instance, string sender, RaftRequest request)
    {
        var term = request.Append?.Term ?? request.Hold?.Term
            ?? request.SnapshotBegin?.Term ?? request.SnapshotChunk?.Term ?? request.SnapshotEnd?.Term;
        if (term is not null)
            Current!.Check(__instance.Context, sender, term.Value, $"{request.KindCase}");
    }

    private static void OnHeartbeat(DotNextEngine __instance, string leader, Heartbeat heartbeat) =>
        Current!.Check(__instance.Context, leader, heartbeat.Term, nameof(Heartbeat));

    private void Add(RaftGroup group)
    {
        _groups.RemoveAll(one => one.Process.IsDead);
        _groups.Add((sim.Scheduler.Running, group));
    }

    private void Elect(EngineContext engine, long term)
    {
        var name = engine.Options.Name;
        var incarnation = _groups.FindLast(one => one.Process == sim.Scheduler.Running && one.Group.Name == name)
            .Group?.Started?.Incarnation;
        if (!_elected.TryGetValue((name, term), out var elected))
            _elected[(name, term)] = elected = [];
        var other = elected.Find(one => one.Incarnation == incarnation)?.Member;
        if (incarnation is not null && other is not null && other != engine.LocalId)
            sim.Fail(Rules.OneLeader, $"{name}: {engine.LocalId} and {other} are both elected in term {term}.");
        elected.Add(new(engine.LocalId, incarnation, sim.Now));
    }

    private void Check(EngineContext receiver, string sender, long term, string kind)
    {
        var name = receiver.Options.Name;
        if (_elected.GetValueOrDefault((name, term))?.Exists(one => one.Member == sender) != true)
            sim.Fail(Rules.OneLeader, $"{name}: {sender} sends {kind} to {receiver.LocalId} in term {term}, but has not won it.");
    }

    private sealed record Election(string Member, string? Incarnation, TimeSpan At);
}
