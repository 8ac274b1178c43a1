using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>The next step of a new silo that was given a backup.</summary>
internal enum RestoreAction
{
    /// <summary>Go on with the own share, if any, and ask the other silos again.</summary>
    Wait,

    /// <summary>Make a new plan for <see cref="RestoreStep.Silos"/>.</summary>
    Plan,

    /// <summary>Replace the own plan by <see cref="RestoreStep.Plan"/>.</summary>
    Adopt,

    /// <summary>Write to disk that the plan is final, and open the groups.</summary>
    Start,

    /// <summary>The cluster <see cref="RestoreStep.Cluster"/> exists. Restore nothing more.</summary>
    Found,

    /// <summary>There is no cluster, and this silo cannot use its backup.</summary>
    Fail,
}

/// <param name="Action">The next step.</param>
/// <param name="Reason">What the silo waits for, in a sentence; empty if that needs no message.</param>
internal sealed record RestoreStep(RestoreAction Action, string Reason = "")
{
    public IReadOnlyList<string> Silos { get; init; } = [];

    public RestorePlan? Plan { get; init; }

    public (string Silo, string Incarnation) Cluster { get; init; }
}

/// <summary>What a silo knows about the other silos.</summary>
/// <param name="Founders">The first voters, sorted; empty if this silo is not one of them.</param>
/// <param name="Reports">The current report of each other silo that has sent one.</param>
/// <param name="Expected">Further silos that should report soon.</param>
internal sealed record RestoreFacts(
    IReadOnlyList<string> Founders, IReadOnlyDictionary<string, RestoreReport> Reports, IReadOnlyCollection<string> Expected);

/// <summary>
/// Decides how new silos found their cluster from a backup (SAFETY 21).
/// <list type="number">
/// <item>The first founder makes a plan, when all founders have reported that they have no cluster, and all silos that it
/// knows have the same backup. It makes another one if a silo of the plan is gone.</item>
/// <item>Each silo of the plan restores its share. No group is open yet, so a share of a former plan can be deleted.</item>
/// <item>When all are done, the first founder starts, and the other founders follow. That plan is final.</item>
/// <item>Once a silo is a member of a cluster, no silo restores. So a silo that loses its disk later gets the current data
/// from its peers, and never the backup again.</item>
/// </list>
/// The groups are then founded by their own rules, which accept only voters with the same incarnation.
/// </summary>
internal static class RestoreRules
{
    private const string SameBackup = "Give every silo the same backup.";

    public static RestoreStep Next(string self, RestoreReport own, RestoreFacts facts)
    {
        var (founders, reports, _) = facts;
        if (reports.Where(other => other.Value.Cluster.Length > 0).OrderBy(other => other.Value.Cluster == Incarnation.Unknown)
            .FirstOrDefault() is ({ } member, { Cluster: var cluster }))
        {
            return cluster == Incarnation.Unknown
                ? new(RestoreAction.Wait, $"Silo {member} has damaged data of a cluster. This silo waits for a member of that cluster.")
                : new(RestoreAction.Found) { Cluster = (member, cluster) };
        }

        var silent = founders.Where(founder => founder != self && !reports.ContainsKey(founder)).ToList();
        if (own.Backup.Length == 0)
            return founders.Count > 0 && silent.Count == 0 ? new(RestoreAction.Fail) : new(RestoreAction.Wait, Silence(silent));
        if (reports.FirstOrDefault(other => other.Value.Progress?.IsStarted == true) is ({ } started, { Progress.Plan: var final }))
        {
            return founders.Count > 0 && final.Equals(own.Progress?.Plan) && own.Progress.IsDone
                ? new(RestoreAction.Start)
                : Follow(self, own, started, final);
        }

        if (founders is [var first, ..] && first == self)
            return silent.Count > 0 ? new(RestoreAction.Wait, Silence(silent)) : Lead(self, own, facts);
        return reports.FirstOrDefault(other => other.Value.Progress?.Plan.Voters[0] == other.Key) is ({ } planner, { Progress.Plan: var plan })
            ? Follow(self, own, planner, plan)
            : new(RestoreAction.Wait, FindOtherBackup(own, reports) ?? Silence(silent));
    }

    private static RestoreStep Lead(string self, RestoreReport own, RestoreFacts facts)
    {
        var (_, reports, expected) = facts;
        if (FindOtherBackup(own, reports) is { } difference)
            return new(RestoreAction.Wait, difference);
        var plan = own.Progress?.Plan;
        var absent = (plan?.Silos ?? expected).Where(silo => silo != self && !reports.ContainsKey(silo)).ToList();
        if (absent.Exists(expected.Contains))
            return new(RestoreAction.Wait, Silence(absent));
        if (plan?.Backup != own.Backup || absent.Count > 0)
            return new(RestoreAction.Plan) { Silos = [.. reports.Keys.Append(self).Order(StringComparer.Ordinal)] };
        var busy = plan.Silos
            .Where(silo => (silo == self ? own : reports[silo]).Progress is not { IsDone: true } progress || !plan.Equals(progress.Plan))
            .ToList();
        return busy.Count == 0
            ? new(RestoreAction.Start)
            : new(RestoreAction.Wait, busy.Contains(self) ? string.Empty : $"The restore waits until {string.Join(", ", busy)} have their data.");
    }

    private static RestoreStep Follow(string self, RestoreReport own, string source, RestorePlan plan)
    {
        if (plan.Backup != own.Backup)
            return new(RestoreAction.Wait, $"Silo {source} restores another backup than this silo. {SameBackup}");
        return plan.Silos.Contains(self) && !plan.Equals(own.Progress?.Plan) ? new(RestoreAction.Adopt) { Plan = plan } : new(RestoreAction.Wait);
    }

    private static string? FindOtherBackup(RestoreReport own, IReadOnlyDictionary<string, RestoreReport> reports) =>
        reports.FirstOrDefault(other => other.Value.Backup != own.Backup) is ({ } silo, var report)
            ? $"Silo {silo} has {(report.Backup.Length == 0 ? "no backup that it can use" : "another backup")}. {SameBackup}"
            : null;

    private static string Silence(List<string> silos) => silos.Count == 0
        ? "The restore waits for the founders of the cluster."
        : $"The restore waits for {string.Join(", ", silos)}. If a founder is gone for good, empty the data folders of the new silos, "
            + "and start again.";
}
