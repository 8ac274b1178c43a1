using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Identity;

/// <summary>Knows which incarnation of each shard the cluster uses.</summary>
internal interface IShardIncarnations
{
    /// <summary>Null while the shard is not founded, or this silo has not read its map.</summary>
    string? IncarnationOf(string shard);
}

/// <summary>
/// Writes the records of the <see cref="IncarnationTable"/> for the groups that this silo leads, and raises an alarm for
/// each replica of this silo that does not match its record.
/// </summary>
internal sealed partial class IdentityKeeper(
    IReplicationHost host, GroupIdentities identities, FolderSurvey survey, IShardIncarnations shards,
    KnownSets sets, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    /// <summary>How often the version of a group with one voter is recorded. A younger copy of its folder is not detected.</summary>
    public static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A restored group differs from its record for a moment. That is no alarm.</summary>
    private static readonly TimeSpan TimeBeforeAlarm = TimeSpan.FromSeconds(5);

    /// <summary>The run time is recorded when it has doubled, within these limits.</summary>
    private static readonly TimeSpan ShortestRunStep = TimeSpan.FromMinutes(1), LongestRunStep = TimeSpan.FromHours(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.GroupIdentities);
    private readonly Dictionary<string, long> _differsSince = [];

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using var meter = new Meter("Orleans.Replication");
        meter.CreateObservableGauge(
            "orleans.replication.identity.alarms", () => identities.Alarms.Count, "{alarm}",
            "Folders of this silo that the cluster does not use, and other clusters with the same name.");
        while (true)
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            await CheckReplicasAsync(cancellationToken).ConfigureAwait(false);
            await RecordAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Brings the records of the groups that this silo leads up to date. Leaves failures to the next call.</summary>
    public async Task RecordAsync(CancellationToken cancellationToken)
    {
        var deciding = host.GetGroup(ReplicationGroups.Default);
        if (!deciding.IsServing || deciding.Started?.Engine.Leader is null)
            return;
        try
        {
            await Task.WhenAll(host.Groups.Where(group => group.Role == RaftRole.Leader)
                .Select(group => RecordAsync(deciding, group, cancellationToken))).ConfigureAwait(false);
        }
        catch (RaftException error)
        {
            LogNotRecorded(error);
        }
    }

    private async Task RecordAsync(RaftGroup deciding, RaftGroup group, CancellationToken cancellationToken)
    {
        var (recorded, version, age) = identities.Read(group.Name);
        if (identities.Describe(group) is not { } next || group.Started is not { } replica)
            return;
        var isShard = sets.IsShard(group.Name);
        if (isShard && shards.IncarnationOf(group.Name) != next.Incarnation)
            return;
        var isNew = recorded?.Incarnation != next.Incarnation;
        var isDue = isNew;
        if (group == deciding)
        {
            isDue |= age > ShortestRunStep && (age > recorded!.RunTime || age > LongestRunStep);
        }
        else if (replica.Engine.CommittedConfiguration is var members && members.Index >= next.ConfigurationIndex
            && replica.State.Position.Commands is var applied && applied >= next.Version)
        {
            // On the same single disk, the record would go back together with the group.
            var needsWitness = members.Configuration.Voters.Count == 1 && deciding.Peers.Count > 0;
            isDue |= members.Index > next.ConfigurationIndex || (needsWitness && applied > next.Version && age > ProgressInterval);
            next = next with
            {
                Voters = [.. members.Configuration.Voters.Select(voter => voter.Id)],
                ConfigurationIndex = members.Index,
                Version = applied,
            };
        }

        if (!isDue)
            return;
        if (isNew && recorded is not null && group != deciding && !isShard
            && !(await survey.AskAllAsync(cancellationToken).ConfigureAwait(false))
                .MayReplace(group.Name, recorded, hasLeader: false, next.Incarnation))
        {
            return;
        }

        var result = await deciding.ProposeAsync(IncarnationTable.Write(group.Name, next, version), cancellationToken).ConfigureAwait(false);
        if (isNew && recorded is not null && result.Status == CommandStatus.Ok)
            LogReplaced(group.Name, next.Incarnation, next.Kind, recorded.Incarnation);
    }

    private async Task CheckReplicasAsync(CancellationToken cancellationToken)
    {
        var problems = new Dictionary<string, string>();
        ClusterFolders? folders = null;
        foreach (var group in identities.Default is { IsServing: true } ? host.Groups : [])
        {
            if (group.Name == ReplicationGroups.Default || group.Started is not { Incarnation: { } own } replica)
                continue;
            var used = sets.IsShard(group.Name)
                ? shards.IncarnationOf(group.Name)
                : identities.Find(group.Name)?.Incarnation ?? own;
            if (used is not null && used != own)
            {
                // A restored group may wait long for its silos. No alarm must advise moving a folder that the cluster will use.
                if (replica.Members is { HasServed: false, Origin: not null })
                    folders ??= await survey.AskAllAsync(cancellationToken).ConfigureAwait(false);
                var recorded = identities.Find(group.Name) is { } found && found.Incarnation == used ? found : new(used, OriginKind.Founded);
                if (folders?.MayReplace(group.Name, recorded, hasLeader: false, own) != true)
                    problems[group.Name] = GroupIdentities.DescribeOther(group.Name, own, used);
            }
            else if (identities.RefuseShard(group) is { } refusal)
            {
                problems[group.Name] = refusal;
            }
            else if (used is not null && group.IsServing)
            {
                replica.MarkServed();
            }
        }

        foreach (var group in _differsSince.Keys.Except(problems.Keys).ToList())
        {
            _differsSince.Remove(group);
            identities.SetAlarm($"group {group}", null);
        }

        foreach (var (group, problem) in problems)
        {
            if (!_differsSince.TryAdd(group, time.GetTimestamp()) && time.GetElapsedTime(_differsSince[group]) >= TimeBeforeAlarm)
                identities.SetAlarm($"group {group}", problem);
        }
    }

    [LoggerMessage(Level = LogLevel.Information,
        Message = "The cluster now uses the incarnation {Incarnation} of '{Group}' ({Kind}), in place of {Former}.")]
    private partial void LogReplaced(string group, string incarnation, OriginKind kind, string former);

    [LoggerMessage(Level = LogLevel.Debug, Message = "An incarnation could not be recorded. Trying again.")]
    private partial void LogNotRecorded(Exception exception);
}
