using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>
/// Removes a set from the catalog if a move has created it, it has no data, and none of its shards can answer. Otherwise every
/// backup and export would wait for it. That is a set whose move was cancelled before it was founded, or one that release 0.2.0 has
/// taken up again after its folders were deleted. Runs on the leader of <c>default</c>.
/// </summary>
internal sealed partial class EmptySets(
    ILocalReplicas host, GroupIdentities identities, FolderSurvey survey, IOptions<RaftReplicationOptions> options,
    ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Moves);

    private RaftGroup Cluster => host.GetGroup(ReplicationGroups.Default);

    /// <summary>Returns the sets that may have to be removed. Sends no request.</summary>
    public IEnumerable<string> FindDoubtful(CatalogContent catalog) =>
        from entry in catalog.Entries
        where entry.Replicas > 0
        let set = DataNames.Split(entry.Name).Name
        where !options.Value.Shards.ContainsKey(set) && !catalog.Entries.Any(other => Uses(catalog, other, set))
        where ShardSets.GroupsOf(set, catalog.CountOf(set)).All(shard => host.Find(shard)?.GetStatus().Leader is null)
        select set;

    /// <summary>Removes a set if none of its shards exists, and cancels the moves that wait for it.</summary>
    public async Task CheckAsync(CatalogContent catalog, string set, CancellationToken cancellationToken)
    {
        var waiting = catalog.Entries.Where(entry => entry.Move is { Phase: MovePhase.Preparing } move && move.To == set).ToList();
        await Cluster.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        var isGone = ShardMaps.Find(Cluster, set)?.Map.Shards.Any(shard => shard.Genesis is not null) == true
            ? await AreDeletedAsync(ShardSets.GroupsOf(set, catalog.CountOf(set)), cancellationToken).ConfigureAwait(false)
            : waiting.Count == 0;
        if (!isGone)
            return;
        var reason = $"The folders of '{set}' were deleted. Start the move again: it creates another set.";
        var change = new CatalogChange
        {
            Remove = { DataNames.Of(DataNames.Group, set) },
            Put = { waiting.Select(entry => MoveRules.Advance(entry, new(entry.Move) { Phase = MovePhase.Cancelled, Reason = reason }, catalog)) },
        };

        // The change itself ends this job, which must not hide the answer.
        var result = await Cluster.ProposeAsync(CatalogTable.Change(catalog, change), CancellationToken.None).ConfigureAwait(false);
        if (result.Status == CommandStatus.Ok)
            LogRemoved(set);
    }

    private static bool Uses(CatalogContent catalog, CatalogEntry entry, string set) =>
        entry.Places.Any(place => (entry.GrainType.Length > 0 ? catalog.PlaceOf(place) : place) == set)
        || (entry.Move is { IsActive: true, Phase: not MovePhase.Preparing } move && (move.From == set || move.To == set));

    /// <summary>True if the shards have served once, and every silo answers that it has no data of them.</summary>
    private async Task<bool> AreDeletedAsync(string[] shards, CancellationToken cancellationToken)
    {
        if (shards.All(shard => identities.Find(shard) is null))
            return false;
        var replies = await Task.WhenAll(Cluster.GetStatus().Members.Select(silo => survey.AskAsync(silo.Id, cancellationToken)))
            .ConfigureAwait(false);
        return replies.All(reply => reply?.Folders.Any(folder => shards.Contains(folder.Group)) == false);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The set '{Set}' has no data, and no silo has its shards. It was removed from the catalog. Each silo forgets it at its next start.")]
    private partial void LogRemoved(string set);
}
