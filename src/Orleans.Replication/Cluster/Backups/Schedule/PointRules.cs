using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>
/// The rules of recovery points, without I/O. The points of a backup form a chain: each follows the last one that was read back
/// and recorded. Only the chain of the newest good backup grows.
/// </summary>
internal sealed class PointRules(TimeSpan every, RaftBackupOptions options)
{
    private const string ProbeEnding = ".probe";

    private static readonly TimeSpan MinInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan MaxInterval = TimeSpan.FromDays(1);

    /// <returns>Null without points.</returns>
    /// <exception cref="ReplicationConfigurationException">The interval is invalid.</exception>
    public static PointRules? Of(RaftBackupOptions options) => options.PointEvery is not { } every ? null
        : every >= MinInterval && every <= MaxInterval ? new(every, options)
        : throw ScheduleRules.Invalid(nameof(options.PointEvery), $"is {every}. Write 5 s to 1 day, or remove it.");

    /// <summary>True if a point could follow the last good file. Otherwise the points need a new backup.</summary>
    public static bool CanContinue(BackupLedger ledger, string location) =>
        ledger is { Chain.IsBroken: false, Good: [.., var last] } && last.Location == location;

    /// <summary>Takes the next number. A failed attempt keeps its number, because its file may still appear.</summary>
    /// <returns>The name of the point.</returns>
    public static string Claim(BackupLedger ledger) => PointFolder.NameOf(ledger.Good[^1].Name, ++ledger.Good[^1].Points);

    /// <summary>Returns the name that <see cref="Claim"/> would take.</summary>
    public static string NextName(BackupLedger ledger) => PointFolder.NameOf(ledger.Good[^1].Name, ledger.Good[^1].Points + 1);

    /// <summary>
    /// Creates a unique name, for an attempt while the previous file cannot be read. Such a probe is never good. It shows
    /// whether the store is down or the file is missing, and cannot replace a point.
    /// </summary>
    public static string CreateProbeName(string backup) =>
        $"{Path.GetFileNameWithoutExtension(backup)}.{Guid.NewGuid().ToString("N")[..8]}{ProbeEnding}";

    public static bool IsProbe(string name) => name.EndsWith(ProbeEnding, StringComparison.Ordinal);

    /// <summary>Ends the chain, because the store has a point that the ledger has not claimed.</summary>
    public static void Abandon(BackupLedger ledger, string point, DateTimeOffset now)
    {
        ledger.Unknown = new()
        {
            Name = point,
            FoundTicks = now.UtcTicks,
            Backup = PointFolder.BackupOf(point),
            LastBackup = ledger.Good.LastOrDefault()?.Name ?? "",
        };
        if (ledger.Chain is { } chain)
            chain.IsBroken = true;
    }

    /// <summary>Returns the text of the alarm for <see cref="BackupLedger.Unknown"/>.</summary>
    public static string DescribeUnknown(BackupLedger ledger)
    {
        var point = ledger.Unknown;
        var text = $"The store has recovery points that this cluster does not know, such as {point.Name}. It has probably "
            + "started from an older disk, and lacks their writes. 'orleans-replication merge' names the last of them.";
        return ledger.Good.Any(good => good.Name == point.Backup)
            ? $"{text} Merge that point now: retention will delete its backup, {point.Backup}."
            : text;
    }

    /// <summary>Returns the origin of the next backup.</summary>
    public static BackupOrigin OriginOf(BackupLedger ledger)
    {
        var last = ledger.Good.LastOrDefault()?.Name;
        var unknown = ledger.Unknown is { } point && point.LastBackup == (last ?? "") ? point.Name : null;
        return new(ledger.Chain?.File ?? last, unknown);
    }

    /// <summary>Returns the chain that ends with a file.</summary>
    /// <param name="before">The chain that the file continues; null for a backup.</param>
    /// <param name="continued">The groups of which the file has only log entries.</param>
    public static PointChain Follow(PointChain? before, string file, ClusterBackupInfo cut, HashSet<string> continued)
    {
        var stored = before?.Groups.ToDictionary(group => group.Name, group => group.ReplayBytes) ?? [];
        var groups = cut.Groups.Select(group => new CutGroup
        {
            Name = group.Name,
            Incarnation = group.Incarnation,
            Index = group.Index,
            ReplayBytes = continued.Contains(group.Name) ? stored[group.Name] + group.Bytes : 0,
        });
        return new() { File = file, Id = cut.Id, CutTicks = cut.Created.UtcTicks, Groups = { groups } };
    }

    /// <summary>Returns the indexes after which the next point needs the log of a group.</summary>
    public static List<long> ClaimsOf(BackupLedger ledger, string group) =>
        [.. ledger.RunningCut.Concat(ledger.Chain?.Groups ?? []).Where(one => one.Name == group).Select(one => one.Index)];

    /// <summary>Returns the time of the next attempt.</summary>
    public DateTimeOffset Due(PointChain chain, DateTimeOffset now)
    {
        if (chain.Failures == 0)
            return ScheduleRules.Believe(chain.CutTicks, now) + every ?? now;

        // The delay starts at 10 s and doubles up to 5 minutes, because each attempt reads all entries since the last good point.
        var first = new[] { every, options.TakeoverTimeout / 6 }.Min();
        var longest = new[] { every, options.TakeoverTimeout * 5 }.Max();
        var delay = new Backoff(first, longest).At(chain.Failures);
        return ScheduleRules.Believe(chain.FailedTicks, now) + delay ?? now;
    }

    /// <summary>True if the last good file is so old that several points must have failed.</summary>
    public bool IsOverdue(BackupLedger ledger, TimeSpan age)
    {
        // No point is taken during a backup. The first backup has its own alarm.
        var ofBackup = ledger is { Running.IsPoint: false, Good: [.., var last] } ? 2 * last.DurationTicks : 0;
        return ledger.Chain is not null && age > (3 * every) + (2 * options.TakeoverTimeout) + TimeSpan.FromTicks(ofBackup);
    }
}
