using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>
/// The part of a silo with <see cref="RaftReplicationOptions.DisposableDataDirectory"/> that goes beyond its votes. It refuses a
/// cluster with shards, and removes the silo at the end of its stop.
/// </summary>
internal sealed partial class DisposableSilo(
    IReplicationHost host, SiloLifetime lifetime, KnownSets sets, IOptions<RaftReplicationOptions> options,
    [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(50);

    /// <summary>The least time for the removal. It does not depend on the host's limit, which one open web request can use up.</summary>
    private static readonly TimeSpan RemovalTime = TimeSpan.FromSeconds(5);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);

    /// <summary>The last log entry of each group; null unless this silo has left.</summary>
    private Dictionary<string, long>? _lastIndexes;

    private string Folder => options.Value.DataDirectory;

    /// <exception cref="ReplicationConfigurationException">The cluster has a shard set.</exception>
    public static void RequireNoShards(CatalogContent catalog)
    {
        var set = catalog.Entries.Select(entry => DataNames.Split(entry.Name))
            .FirstOrDefault(entry => entry.Kind == DataNames.Group && catalog.CountOf(entry.Name) > 0).Name;
        if (set is null)
            return;
        throw new ReplicationConfigurationException(
            $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.DisposableDataDirectory)} is set, but the cluster has the "
            + $"shard set '{set}'. Shards do not move at a stop, so their replicas would be lost. Remove the option, and use disks that "
            + "outlast the silos. Or move the data to a group, and remove the set.");
    }

    /// <summary>Removes this silo, unless it still has a vote or a shard. Call this after the handover of the votes.</summary>
    public async Task LeaveAsync()
    {
        var cluster = host.GetGroup(ReplicationGroups.Default);
        var groups = host.Groups.Where(group => !sets.IsShard(group.Name)).OrderBy(group => group == cluster).ToList();
        if (!IsRemoved(cluster) && cluster.IsMember(host.PeerId))
        {
            if (FindObstacle() is { } obstacle)
            {
                LogStaysMember(obstacle, host.PeerId);
                return;
            }

            using var timeout = lifetime.LimitStep(least: RemovalTime);
            if (await TryLeaveAsync(groups.FindAll(group => group.IsMember(host.PeerId)), timeout.Token).ConfigureAwait(false))
                LogLeft();
            else
                LogStaysMember("no majority that stays has confirmed its removal", host.PeerId);
        }

        // A silo cannot serve without one of its groups, and does not ask to join it again.
        if (groups.Exists(IsRemoved))
        {
            _lastIndexes = host.Groups.Select(group => (group.Name, group.Started)).Where(group => group.Started is not null)
                .ToDictionary(group => group.Name, group => group.Started!.Engine.LastIndex);
        }
    }

    /// <summary>
    /// Call this after the replicas have closed. Without the mark, the next start learns of the removal, and writes it.
    /// </summary>
    public void MarkFolder()
    {
        try
        {
            if (_lastIndexes is { } indexes)
                SetAsideFolder.MarkRemoved(Folder, indexes);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            LogNotMarked(error);
        }
    }

    /// <summary>True if the removal is committed.</summary>
    private static bool IsRemoved(RaftGroup group) => group is { Role: RaftRole.Removed, HasLeft: true };

    private string? FindObstacle()
    {
        if (host.Groups.FirstOrDefault(group => group.HasVote && !IsRemoved(group)) is { } voted)
            return $"no other silo could take its vote in group '{voted.Name}'";

        // A silo that was refused for the shards of its cluster has not opened its own.
        var groups = GroupFolder.GroupsIn(Folder);
        return Directory.Exists(groups) && Directory.EnumerateDirectories(groups).Select(Path.GetFileName)
            .Any(name => ShardSets.MayBeShard(name!) && !options.Value.Groups.Contains(name!) && !sets.WasRemoved(name!))
            ? "it has replicas of shards"
            : null;
    }

    /// <param name="groups">The groups to leave, in order.</param>
    /// <returns>
    /// False if the token was cancelled first, or if the voters that stay are no majority, as when all silos stop.
    /// </returns>
    private async Task<bool> TryLeaveAsync(List<RaftGroup> groups, CancellationToken cancellationToken)
    {
        lifetime.Announce();
        using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var removal = Task.CompletedTask;

        // The votes of other silos may still be moving.
        var patience = 4 * options.Value.MaxElectionTimeout;
        var goodAt = time.GetTimestamp();
        while (groups.FindAll(group => !IsRemoved(group)) is [var next, ..] remaining
            && !giveUp.IsCancellationRequested && time.GetElapsedTime(goodAt) < patience)
        {
            // Only notices end the attempts early. A silent voter may be back in a moment.
            if (remaining.TrueForAll(group => group.Role == RaftRole.Removed || group.MayHaveStayingMajority))
                goodAt = time.GetTimestamp();

            // Other silos leave at the same time, and each group takes one change at a time. So this retries.
            if (removal.IsCompleted && remaining.TrueForAll(group => group.Role == RaftRole.Removed || group.HasStayingMajority))
                removal = TryRemoveAsync(next, giveUp.Token);
            await Task.Delay(Interval, time, CancellationToken.None).ConfigureAwait(false);
        }

        await giveUp.CancelAsync().ConfigureAwait(false);
        await removal.ConfigureAwait(false);
        return groups.TrueForAll(IsRemoved);
    }

    private async Task TryRemoveAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        try
        {
            await group.RemoveAtOnceAsync(host.PeerId, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is RaftException or OperationCanceledException)
        {
            LogRetry(error, group.Name);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "This silo has a disposable data folder, but stays a member, because {Reason}. If it does not return and the cluster still "
        + "serves, run 'orleans-replication members remove {PeerId}'.")]
    private partial void LogStaysMember(string reason, string peerId);

    [LoggerMessage(Level = LogLevel.Information, Message = "This silo has left the cluster, because its data folder is disposable.")]
    private partial void LogLeft();

    [LoggerMessage(Level = LogLevel.Debug, Message = "This silo has not left group '{Group}' yet.")]
    private partial void LogRetry(Exception exception, string group);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The removal of this silo could not be recorded in its data folder.")]
    private partial void LogNotMarked(Exception exception);
}
