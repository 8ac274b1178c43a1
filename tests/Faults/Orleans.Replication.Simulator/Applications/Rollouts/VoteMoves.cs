using HarmonyLib;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Raft.Adapter;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Checks each change of the voters of a <see cref="Fleet"/>, when its leader appends it. The hook only observes.
/// </summary>
internal sealed class VoteMoves(Fleet fleet)
{
    public const string PromotionFirst = "SAFETY 39: a stopping voter is demoted only after a promotion";
    public const string NoVoteAfterNotice = "SAFETY 39: a silo whose notice the leader has gets no vote";
    public const string NoVoteBeforeStart = "SAFETY 39: a silo gets no vote before its start has passed";

    private readonly List<(bool IsPromotion, TaskCompletionSource<Pod> Found)> _waiting = [];

    /// <summary>The instance that the hook reports to; null in other worlds.</summary>
    public static VoteMoves? Current { get; set; }

    private Simulation Sim => fleet.Sim;

    public static void Install() => new Harmony("vote moves").Patch(
        AccessTools.Method(typeof(DotNextEngine), nameof(DotNextEngine.ChangeConfigurationAsync)), new HarmonyMethod(OnChange));

    /// <summary>Completes when a leader has appended the next promotion or demotion, with the silo that it changes.</summary>
    public Task<Pod> NextAsync(bool isPromotion)
    {
        var found = new TaskCompletionSource<Pod>();
        _waiting.Add((isPromotion, found));
        return found.Task;
    }

    private static void OnChange(DotNextEngine __instance, GroupConfiguration next, LoggedConfiguration instead) =>
        Current?.Check(__instance.Context, instead.Configuration, next);

    private void Report(Pod pod, bool isPromotion)
    {
        foreach (var (_, found) in _waiting.Where(one => one.IsPromotion == isPromotion))
            Sim.Scheduler.After(TimeSpan.Zero, Sim.Scheduler.Outside, () => found.SetResult(pod));
        _waiting.RemoveAll(one => one.IsPromotion == isPromotion);
    }

    private void Check(EngineContext leader, GroupConfiguration before, GroupConfiguration next)
    {
        var group = leader.Options.Name;
        foreach (var pod in fleet.Pods.Where(pod => before.IsVoter(pod.Id) != next.IsVoter(pod.Id)))
        {
            Sim.Count(next.IsVoter(pod.Id) ? "promotions" : "demotions");
            Report(pod, isPromotion: next.IsVoter(pod.Id));
            if (!next.IsVoter(pod.Id))
            {
                if (pod.Node.IsStopping && next.Voters.Count < fleet.Voters)
                    Sim.Fail(PromotionFirst, $"{group}: without {pod}, only {next.Voters.Count} silos vote.");
                continue;
            }

            if (fleet.Find(leader.LocalId)?.Replica(group)?.StoppingFor(pod.Id) is not null)
                Sim.Fail(NoVoteAfterNotice, $"{group}: {pod} is promoted while it stops.");

            // A start that may wait for a vote gets one in the end. The clock of its machine may be fast.
            if (!pod.HasPassedStart && Sim.Now - pod.StartedAt < 0.9 * SiloLifetime.StartPatience)
                Sim.Fail(NoVoteBeforeStart, $"{group}: {pod} is promoted {Sim.Now - pod.StartedAt} after its process began.");
        }
    }
}
