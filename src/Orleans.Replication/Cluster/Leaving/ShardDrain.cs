using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>Moves the shards away from a silo that is to be removed, or checks that they can do without it.</summary>
internal sealed partial class ShardDrain(
    IReplicationHost host, ShardBalancer balancer, FolderSurvey survey, ISiloTransport transport,
    IOptions<RaftReplicationOptions> options, KnownSets sets, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.AdminService);

    /// <summary>The time for an election, after which a shard without a majority is an obstacle.</summary>
    private TimeSpan Patience => options.Value.ProposalTimeout + (4 * options.Value.MaxElectionTimeout);

    public async Task RunAsync(string silo, RemovalOptions how, CancellationToken cancellationToken)
    {
        var hasMarked = false;
        try
        {
            for (var goodAt = time.GetTimestamp(); ; await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false))
            {
                var cluster = await balancer.DescribeAsync(isPatient: true, cancellationToken).ConfigureAwait(false);
                var isRunning = !how.AtOnce && (cluster.Silos.Contains(silo) || transport.Reaches(silo));
                var shards = await FindShardsAsync(silo, cluster, cancellationToken).ConfigureAwait(false);

                // A silo that is down cannot pass its data on. Its replicas are replaced after its removal.
                if (isRunning ? shards.Count == 0 && cluster.Leaving.Contains(silo)
                    : how.AcceptsLoss || shards.TrueForAll(shard => shard.State == ShardStates.New || CanSpare(silo, shard, cluster)))
                {
                    return;
                }

                var obstacle = isRunning ? FindObstacle(silo, shards, cluster) : DescribeLoss(silo, how, shards, cluster);
                if (obstacle is null)
                    goodAt = time.GetTimestamp();
                else if (time.GetElapsedTime(goodAt) > Patience || (isRunning && LacksSilos(silo, shards, cluster)))
                    throw new MembershipChangeException(MembershipChangeRefusal.ReplicasNeeded, $"Silo {silo} was not removed. {obstacle}");
                if (obstacle is not null || cluster.Leaving.Contains(silo))
                    continue;
                hasMarked = true;
                LogDraining(silo, shards.Count);
                await balancer.SetLeavingAsync(silo, leaves: true, cancellationToken).ConfigureAwait(false);
            }
        }
        catch (MembershipChangeException) when (hasMarked)
        {
            await balancer.SetLeavingAsync(silo, leaves: false, cancellationToken).ConfigureAwait(false);
            throw;
        }
        catch (ArgumentException) when (!host.GetGroup(ReplicationGroups.Default).IsMember(silo))
        {
            // Another call has removed the silo meanwhile.
        }
    }

    /// <summary>True if a shard has a leader, and most of its voters have answered, not counting this silo.</summary>
    private static bool CanSpare(string silo, ShardStatus shard, ShardsReply cluster)
    {
        var voters = shard.Members.Where(member => member.Role == nameof(RaftMemberRole.Voter)).Select(member => member.PeerId).ToList();
        return voters.Count(voter => voter != silo && cluster.Silos.Contains(voter)) > voters.Count / 2;
    }

    /// <summary>
    /// Finds the shards that may count on a silo. A replica that moves is no longer in the map, and only a leader knows the
    /// members. So the silo's folders count too, and a silo that does not answer may have any.
    /// </summary>
    private async Task<List<ShardStatus>> FindShardsAsync(string silo, ShardsReply cluster, CancellationToken cancellationToken)
    {
        var folders = cluster.Shards.Any(IsUncertain) ? await survey.AskAsync(silo, cancellationToken).ConfigureAwait(false) : null;
        return
        [
            .. cluster.Shards.Where(shard => shard.Silos.Contains(silo) || shard.Members.Any(member => member.PeerId == silo)
                || (IsUncertain(shard) && folders?.Folders.Any(folder => folder.Group == shard.Name) != false)),
        ];

        static bool IsUncertain(ShardStatus shard) => shard.State is ShardStates.WithoutLeader or ShardStates.Moving or ShardStates.New;
    }

    /// <summary>The highest number of replicas among the sets of these shards.</summary>
    private int ReplicasOf(List<ShardStatus> shards) =>
        shards.Select(shard => sets.All[sets.SetOf(shard.Name)!].Replicas).DefaultIfEmpty().Max();

    /// <summary>True if the cluster is too small, even if all silos that are down return.</summary>
    private bool LacksSilos(string silo, List<ShardStatus> shards, ShardsReply cluster) => ReplicasOf(shards) > host
        .GetGroup(ReplicationGroups.Default).GetStatus().Members.Count(member => member.Id != silo && TakesReplicas(member.Id, cluster));

    private static bool TakesReplicas(string silo, ShardsReply cluster) => !cluster.Leaving.Contains(silo) && !cluster.Standbys.Contains(silo);

    /// <summary>Returns why the replicas of a running silo cannot move; null if they can.</summary>
    private string? FindObstacle(string silo, List<ShardStatus> shards, ShardsReply cluster)
    {
        var others = cluster.Silos.Count(other => other != silo && TakesReplicas(other, cluster));
        if (others < ReplicasOf(shards))
        {
            return $"It has replicas of shards, which need {ReplicasOf(shards)} silos, and only {others} would remain. "
                + $"Add a silo first, or restart all silos with fewer {nameof(RaftShardSetOptions.Replicas)}.";
        }

        return NamesOf(shards.Where(shard => shard.Leader.Length == 0)) is { Length: > 0 } stopped
            ? $"Its replicas of {stopped} cannot move, because these shards have no leader. Start their other silos first."
            : null;
    }

    private static string DescribeLoss(string silo, RemovalOptions how, List<ShardStatus> shards, ShardsReply cluster) =>
        (how.AtOnce ? "With --at-once, it passes no data on, and " : "It does not answer, and ")
        + $"{NamesOf(shards.Where(shard => !CanSpare(silo, shard, cluster)))} may have no majority without it. "
        + "Start the silos of these shards. If they are lost for good, recover or restore the shards first, or give up their data with "
        + $"'orleans-replication members remove {silo} --i-accept-data-loss'.";

    private static string NamesOf(IEnumerable<ShardStatus> shards) => string.Join(", ", shards.Select(shard => $"'{shard.Name}'"));

    [LoggerMessage(Level = LogLevel.Information, Message = "Silo {Silo} will be removed. First its {Count} replicas of shards move to other silos.")]
    private partial void LogDraining(string silo, int count);
}
