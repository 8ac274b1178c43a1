using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cli;

/// <summary><c>status</c>: shows the status of a silo's groups.</summary>
internal sealed class StatusCommand() : RemoteCommand(
    "status",
    "Shows the groups of a silo: the silo's role, the term, the leader, the progress of the log, and problems. "
    + "Also shows the build of each silo, and names the shards of the cluster that are not ok.")
{
    protected override bool IsForAllGroups => true;

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var reply = (await client.AskAsync(new AdminRequest { Status = new StatusRequest() }, cancellationToken).ConfigureAwait(false)).Status;
        var (shards, shardsError) = client.Group.Length == 0 ? await AskForShardsAsync(client, cancellationToken).ConfigureAwait(false) : ([], null);
        var streamAlarms = client.Group.Length == 0 ? await AskForStreamAlarmsAsync(client, cancellationToken).ConfigureAwait(false) : [];
        var (rules, rulesError) = client.Group.Length == 0
            ? await AskForRulesAsync(client, cancellationToken).ConfigureAwait(false)
            : (new(), null);
        var names = await SiloNames.AskAsync(client, cancellationToken).ConfigureAwait(false);
        var overview = await AskForOverviewAsync(client, cancellationToken).ConfigureAwait(false);
        var silos = ListSilos(overview, reply, names);
        List<RaisedAlarm> alarms =
        [
            .. overview.Problems.Select(problem => RaisedAlarm.Of(problem.Check, problem.IsFailure, problem.Text, reply.PeerId)),
            .. reply.SilentVoters.Select(
                voter => RaisedAlarm.Of("silent", false, $"This silo has no connection with voter {voter}.", voter)),
            .. ShardsCheck.AlarmsOf(shards),
            .. streamAlarms.Select(text => RaisedAlarm.Of("streams", false, text)),
            .. reply.RelayedPeers.Select(peer => RaisedAlarm.Of("relay", false, $"Peer {peer} is connected only through a relay.", reply.PeerId)),
        ];
        report.Write(
            new
            {
                PeerId = reply.PeerId,
                Name = names.Find(reply.PeerId),
                Alarms = alarms,
                ClusterVersion = VersionText.ToJson(reply.Version),
                Groups = reply.Groups.Select(group => new
                {
                    group.Name,
                    group.Role,
                    group.Term,
                    Leader = Nothing(group.Leader),
                    group.CommitIndex,
                    group.AppliedIndex,
                    Fault = Nothing(group.Fault),
                    Quarantine = Nothing(group.Quarantine),
                    WaitsFor = Nothing(group.WaitsFor),
                    Divergence = Nothing(group.Divergence),
                    Clock = Nothing(group.Clock),
                    FailedTasks = Nothing(group.FailedTasks),
                    DiskAlarm = Nothing(group.DiskAlarm),
                    Members = group.Members.Select(member =>
                        new { member.PeerId, Name = names.Find(member.PeerId), Addresses = member.Addresses.ToArray(), member.Role }),
                }),
                Shards = shards.Select(shard => new { shard.Name, shard.State }),
                ShardsError = shardsError,
                Backups = BackupScheduleText.ToJson(reply.Backups),
                Indexes = rules.Indexes.Where(index => !RulesText.IsTrigger(index)).Select(RulesText.ToJson),
                Triggers = rules.Indexes.Where(RulesText.IsTrigger).Select(RulesText.TriggerToJson),
                Feeds = rules.Feeds.Select(RulesText.ToJson),
                Expiries = rules.Expiries.Select(RulesText.ToJson),
                reply.CatalogProblems,
                StreamAlarms = streamAlarms,
                IdentityAlarms = reply.IdentityAlarms.ToArray(),
                RelayedPeers = reply.RelayedPeers.ToArray(),
                Silos = silos.Select(silo => new
                {
                    silo.Name,
                    silo.PeerId,
                    silo.ApplicationVersion,
                    silo.LibraryVersion,
                    silo.Started,
                    silo.IsSilent,
                }),
            },
            people =>
            {
                people.Line(names.AddTo($"Silo {reply.PeerId}"));
                people.Table(
                    ["group", "role", "term", "leader", "committed", "applied", "members"],
                    reply.Groups.Select(group => (string[])[
                        group.Name, group.Role, Text(group.Term), group.Leader.Length == 0 ? "none" : names.Show(group.Leader),
                        Text(group.CommitIndex), Text(group.AppliedIndex), Text(group.Members.Count)]));
                people.Table(["silo", "application", "library", "started"], silos.Select(silo => RowOf(silo, names)));
                if (rulesError is not null)
                    people.Line($"The indexes, triggers and rules of expiry are unknown: {rulesError}");
                foreach (var line in rules.Indexes.Select(RulesText.Describe).Concat(rules.Feeds.Select(RulesText.Describe))
                    .Concat(rules.Expiries.Select(RulesText.Describe)))
                    people.Line(line);
                foreach (var line in Describe(reply, alarms, shards, shardsError))
                    people.Line(names.AddTo(line));
            });
        return ExitCodes.Done;
    }

    private static IEnumerable<string> Describe(
        StatusReply reply, List<RaisedAlarm> alarms, IReadOnlyList<ShardStatus> shards, string? shardsError)
    {
        var isEmpty = reply.Groups.Any(group => group is { Name: ReplicationGroups.Default, AppliedIndex: 0, Fault: "" });
        yield return isEmpty
            ? "This silo has no data yet. Ask another one for the cluster version and the backups."
            : VersionText.Describe(reply.Version);
        if (shardsError is not null)
            yield return $"The states of the shards are unknown: {shardsError}";
        if (shards.Count > 0)
            yield return $"{shards.Count(shard => shard.State == ShardStates.Ok)} of {shards.Count} shards in the cluster are ok.";
        if (shards.Where(shard => shard.State == ShardStates.Moving).Select(shard => shard.Name).ToList() is [_, ..] moving)
            yield return $"Shards with the state '{ShardStates.Moving}': {string.Join(", ", moving)}.";

        // A check reports only its worst problems.
        var backups = BackupScheduleText.Describe(isEmpty ? null : reply.Backups);
        foreach (var text in backups.Concat(reply.IdentityAlarms).Concat(reply.CatalogProblems).Where(IsNew))
            yield return text;
        foreach (var group in reply.Groups)
        {
            string[] texts = [group.Fault, group.Quarantine, group.WaitsFor, group.DiskAlarm, group.Divergence, group.FailedTasks, group.Clock];
            foreach (var text in texts.Where(IsNew))
                yield return $"Group '{group.Name}': {text}";
        }

        foreach (var alarm in alarms.OrderByDescending(alarm => alarm.IsFailure))
        {
            yield return "";
            yield return $"{(alarm.IsFailure ? "Alarm" : "Warning")}: {alarm.Title} ({alarm.Name})";
            yield return $"  {alarm.Text}";
            yield return $"  What to do: {alarm.Advice} See {alarm.Manual}";
        }

        bool IsNew(string text) => text.Length > 0 && !alarms.Exists(alarm => alarm.Text.Contains(text, StringComparison.Ordinal));
    }

    /// <summary>Without an overview, the members are shown without their builds.</summary>
    private static List<ShownSilo> ListSilos(SiloOverview overview, StatusReply reply, SiloNames names)
    {
        var members = reply.Groups.SelectMany(group => group.Members).Select(member => member.PeerId).Union([reply.PeerId]);
        var silos = overview.Silos.Count > 0
            ? overview.Silos
            : members.Select(id => new ListedSilo { PeerId = id, Name = names.Find(id) ?? "" });
        return [.. silos.Select(ShownSilo.Of).OrderBy(silo => silo.Name, StringComparer.Ordinal)];
    }

    private static string[] RowOf(ShownSilo silo, SiloNames names)
    {
        var missing = silo.IsSilent ? "no answer" : "unknown";
        var name = silo.PeerId is { } id ? names.Show(id) : $"{silo.Name} (no replica)";
        var started = silo.Started?.ToString("u", CultureInfo.InvariantCulture);
        return [UserText.Printable(name), silo.Application ?? missing, silo.Library ?? missing, started ?? missing];
    }

    private static async Task<SiloOverview> AskForOverviewAsync(AdminClient client, CancellationToken cancellationToken)
    {
        try
        {
            // The silo must give up on a silent member before this tool gives up on the silo.
            var maxWait = (uint)Math.Ceiling(client.Timeout.TotalMilliseconds / 2);
            var request = new AdminRequest { Overview = new() { WithSilos = true, MaxBuildWaitMilliseconds = maxWait } };
            return (await client.AskAsync(request, cancellationToken).ConfigureAwait(false)).Overview;
        }
        catch (AdminException error)
        {
            return new() { Problems = { new CheckProblem { Check = "silent", Text = $"Its alarms are unknown: {error.Message}" } } };
        }
    }

    /// <summary>Asks for the shards of the whole cluster. A failure must not hide the status of the silo's own groups.</summary>
    private static async Task<(IReadOnlyList<ShardStatus> Shards, string? Error)> AskForShardsAsync(AdminClient client, CancellationToken cancellationToken)
    {
        try
        {
            return ((await client.AskAsync(new AdminRequest { Shards = new ShardsRequest() }, cancellationToken).ConfigureAwait(false)).Shards.Shards, null);
        }
        catch (AdminException error)
        {
            return ([], error.Message);
        }
    }

    private static async Task<string[]> AskForStreamAlarmsAsync(AdminClient client, CancellationToken cancellationToken)
    {
        try
        {
            var reply = await client.AskAsync(new AdminRequest { Streams = new() }, cancellationToken).ConfigureAwait(false);
            return [.. reply.Streams.Providers.SelectMany(provider => provider.Alarms)];
        }
        catch (AdminException error)
        {
            return [$"The alarms of streams are unknown: {error.Message}"];
        }
    }

    private static async Task<(RulesReply Rules, string? Error)> AskForRulesAsync(
        AdminClient client, CancellationToken cancellationToken)
    {
        try
        {
            return ((await client.AskAsync(new AdminRequest { Rules = new() }, cancellationToken).ConfigureAwait(false)).Rules, null);
        }
        catch (AdminException error)
        {
            return (new(), error.Message);
        }
    }

    private static string? Nothing(string text) => text.Length == 0 ? null : text;

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}
