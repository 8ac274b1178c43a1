using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>status</c>: shows the status of a silo's groups.</summary>
internal sealed class StatusCommand() : RemoteCommand("status", "Shows the groups of a silo: the silo's role, the term, the leader, the progress of the log, and problems. Also names the shards of the cluster that are not ok.")
{
    protected override bool IsForAllGroups => true;

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var reply = (await client.AskAsync(new AdminRequest { Status = new StatusRequest() }, cancellationToken).ConfigureAwait(false)).Status;
        var (shards, shardsError) = client.Group.Length == 0 ? await AskForShardsAsync(client, cancellationToken).ConfigureAwait(false) : ([], null);
        var streamAlarms = client.Group.Length == 0 ? await AskForStreamAlarmsAsync(client, cancellationToken).ConfigureAwait(false) : [];
        report.Write(
            new
            {
                PeerId = reply.PeerId,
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
                    OperationsVersion = Nothing(group.OperationsVersion),
                    DeclaredOperationsVersion = Nothing(group.OperationsVersion),
                    Members = group.Members.Select(member => new { member.PeerId, Addresses = member.Addresses.ToArray(), member.Role }),
                }),
                Shards = shards.Select(shard => new { shard.Name, shard.State }),
                ShardsError = shardsError,
                Backups = BackupScheduleText.ToJson(reply.Backups),
                reply.CatalogProblems,
                StreamAlarms = streamAlarms,
                IdentityAlarms = reply.IdentityAlarms.ToArray(),
                RelayedPeers = reply.RelayedPeers.ToArray(),
            },
            people =>
            {
                people.Line($"Silo {reply.PeerId}");
                people.Table(
                    ["group", "role", "term", "leader", "committed", "applied", "members"],
                    reply.Groups.Select(group => (string[])[
                        group.Name, group.Role, Text(group.Term), group.Leader.Length == 0 ? "none" : group.Leader, Text(group.CommitIndex), Text(group.AppliedIndex),
                        Text(group.Members.Count)]));
                people.Line(VersionText.Describe(reply.Version));
                foreach (var peer in reply.RelayedPeers)
                    people.Line($"Peer {peer} is connected only through a relay. The silo continues to try a direct connection.");
                foreach (var line in BackupScheduleText.Describe(reply.Backups))
                    people.Line(line);
                foreach (var faulty in reply.Groups.Where(group => group.Fault.Length > 0))
                    people.Line($"Group '{faulty.Name}' is out of service on this silo: {faulty.Fault}");
                foreach (var damaged in reply.Groups.Where(group => group.Quarantine.Length > 0))
                    people.Line($"Group '{damaged.Name}' on this silo waits to be repaired by its peers: {damaged.Quarantine}");
                foreach (var reason in reply.Groups.Select(group => group.WaitsFor).Where(text => text.Length > 0).Union(reply.IdentityAlarms))
                    people.Line(reason);
                foreach (var low in reply.Groups.Where(group => group.DiskAlarm.Length > 0))
                    people.Line($"Group '{low.Name}': {low.DiskAlarm}");
                foreach (var apart in reply.Groups.Where(group => group.Divergence.Length > 0))
                    people.Line($"Group '{apart.Name}': {apart.Divergence}");
                foreach (var failed in reply.Groups.Select(group => group.FailedTasks).Where(text => text.Length > 0).Distinct())
                    people.Line(failed);
                foreach (var wrong in reply.Groups.Where(group => group.Clock.Length > 0))
                    people.Line($"Group '{wrong.Name}': {wrong.Clock}");
                foreach (var problem in reply.CatalogProblems.Concat(streamAlarms))
                    people.Line(problem);
                if (shardsError is not null)
                    people.Line($"The states of the shards are unknown: {shardsError}");
                if (shards.Count > 0)
                    people.Line($"{shards.Count(shard => shard.State == "ok")} of {shards.Count} shards in the cluster are ok.");
                foreach (var state in shards.Where(shard => shard.State != "ok").GroupBy(shard => shard.State, shard => shard.Name))
                    people.Line($"Shards with the state '{state.Key}': {string.Join(", ", state)}.");
            });
        return ExitCodes.Done;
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
            // A silo of an earlier release does not know the request.
            return error.ExitCode == ExitCodes.WrongArguments ? [] : [$"The alarms of streams are unknown: {error.Message}"];
        }
    }

    private static string? Nothing(string text) => text.Length == 0 ? null : text;

    private static int? Nothing(int version) => version == 0 ? null : version;

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}
