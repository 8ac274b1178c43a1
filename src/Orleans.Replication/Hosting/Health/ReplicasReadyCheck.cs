using System.Globalization;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Readiness: every replica of this silo is in service, is a member, is not in quarantine, knows its leader, and has applied nearly all committed entries. A disk that is nearly full makes the
/// result degraded, not unhealthy.
/// <para>
/// A new silo is not ready before a lost one is replaced (<see cref="Newcomer"/>). Otherwise, an orchestrator that replaces all silos and their disks, one after the other, would remove the next voter too early. The group
/// would lose its majority, and the data with it.
/// </para>
/// </summary>
internal sealed class ReplicasReadyCheck(
    ReplicationManager manager, IOptions<RaftReplicationOptions> options, KnownSets sets, KnownSilos? silos = null,
    JoinClient? joining = null, Newcomer? newcomer = null, ILocalReplicas? replicas = null, SiloDiscovery? discovery = null)
    : IHealthCheck
{
    /// <summary>Maximum number of committed entries that are not applied yet. Under load, a few always are.</summary>
    private const long MaxApplyLag = 1_000;

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        try
        {
            var groups = manager.GetStatus();
            var reasons = groups.Select(Judge).OfType<string>().ToList();
            if (reasons.Count > 0 && joining?.Refusal is { } refusal)
                reasons.Add($"The request to join was refused: {refusal}");
            if (newcomer?.WaitsFor is { } repairs)
                reasons = [.. reasons.Union(repairs).DefaultIfEmpty("This silo is new, and checks whether it must replace a lost one.")];
            if (reasons.Count > 0)
                return Task.FromResult(new HealthCheckResult(context.Registration.FailureStatus, string.Join(' ', reasons)));

            // Degraded, not unhealthy: reads and deletions must still reach the silo, so that data can be deleted.
            var alarms = groups.Where(group => group.DiskAlarm is not null).GroupBy(group => group.DiskAlarm, group => group.Name)
                .Select(alike => $"Group {NameList.Of(alike)}: {alike.Key}").ToList();
            return Task.FromResult(alarms.Count > 0 ? HealthCheckResult.Degraded(string.Join(' ', alarms)) : HealthCheckResult.Healthy());
        }
        catch (ReplicationUnavailableException)
        {
            var reason = $"{Alarm.Starting} {discovery?.WaitsFor}".TrimEnd();
            return Task.FromResult(new HealthCheckResult(context.Registration.FailureStatus, reason));
        }
    }

    private string? Judge(RaftGroupStatus group)
    {
        if (group.Fault is { } fault)
            return $"Group '{group.Name}' is out of service on this silo: {fault}";

        // A shard has other replicas while this one begins or ends.
        if (sets.IsShard(group.Name) && (group.WaitsFor is not null || group.Role is RaftRole.Removed || sets.WasRemoved(group.Name)))
            return null;
        if (group.WaitsFor is { } reason && group.Quarantine is null)
            return reason;
        if (group.Quarantine is { } quarantine)
            return $"Group '{group.Name}' on this silo waits to be repaired by its peers: {quarantine}";
        if (group.Role is RaftRole.Stopped)
            return $"Group '{group.Name}' is stopped on this silo.";
        if (group.Role is RaftRole.Removed)
            return $"This silo was removed from group '{group.Name}'.";
        if (group.Leader is null || group.Role is RaftRole.Candidate)
        {
            return $"Group '{group.Name}' has no leader that this silo knows. A majority of its voters must run and reach each other: "
                + $"{DescribeVoters(group)}.";
        }

        if (FindLostVoter(group) is { } lost)
            return Newcomer.DescribeLostVoter(group.Name, lost, options.Value);
        if (WaitsForVote(group))
        {
            return $"Group '{group.Name}' lacks a voter, and this silo has no vote yet. It gets one when it has caught up, "
                + "or with 'orleans-replication members promote'. Do not stop another voter meanwhile.";
        }

        // The learner of a shard serves no calls.
        if (group.OfferedIndex > group.AppliedIndex && !(group.Role == RaftRole.Learner && sets.IsShard(group.Name)))
            return $"Group '{group.Name}' is behind on this silo, and waits for a snapshot. {group.DiskAlarm}".TrimEnd();
        var lag = group.CommitIndex - group.AppliedIndex;
        return lag <= MaxApplyLag ? null : string.Create(CultureInfo.InvariantCulture, $"Group '{group.Name}' has {lag} committed entries to apply on this silo.");
    }

    private string DescribeVoters(RaftGroupStatus group) => replicas?.Find(group.Name)?.NeededVoters
        ?? string.Join(", ", group.Members.Where(member => member.Role == RaftMemberRole.Voter));

    /// <summary>
    /// True if the lost voter was removed before this silo has taken its place. That leaves an even number. With an odd one,
    /// only the settings may differ: a cluster grows to five voters after its new silos are ready.
    /// </summary>
    private bool WaitsForVote(RaftGroupStatus group)
    {
        var voters = group.Members.Count(member => member.Role == RaftMemberRole.Voter);
        return group.Role == RaftRole.Learner && options.Value is { AutoAdmit: true, Standby: false }
            && voters % 2 == 0 && voters < options.Value.MaxVoters && !sets.IsShard(group.Name);
    }

    /// <summary>
    /// Finds a voter that this silo has to replace. A voter that was connected since this silo started is expected back: it may only be restarting.
    /// </summary>
    private string? FindLostVoter(RaftGroupStatus group) =>
        options.Value is { ReplaceDeadVoters: true, Standby: false } && silos is not null && group.Role == RaftRole.Learner && !sets.IsShard(group.Name)
        ? group.Members.FirstOrDefault(member => member.Role == RaftMemberRole.Voter && silos.IsUnseen(member.Id))?.Id
        : null;
}
