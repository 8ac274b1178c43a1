using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Identity;

/// <summary>
/// The group folders of all silos, and the rules that choose between two incarnations of a group (SAFETY 17). An
/// incarnation is <b>pending</b> if it was restored or recovered, and no cluster has used it yet.
/// </summary>
/// <param name="cluster">The incarnation of the group <c>default</c>.</param>
/// <param name="silos">The folders of each member of that group; null for a silo that has not answered.</param>
internal sealed class ClusterFolders(string? cluster, IReadOnlyDictionary<string, FoldersReply?> silos)
{
    private readonly ILookup<string, (string Silo, FolderStatus Folder)> _folders = silos
        .SelectMany(silo => silo.Value?.Folders ?? [], (silo, folder) => (Silo: silo.Key, Folder: folder))
        .ToLookup(found => found.Folder.Group);

    /// <summary>The folders of a group, or of one of its incarnations.</summary>
    public List<(string Silo, FolderStatus Folder)> Of(string group, string? incarnation = null) =>
        [.. _folders[group].Where(found => incarnation is null || found.Folder.Incarnation == incarnation)];

    public bool IsPending(string group, string incarnation) => Of(group, incarnation) is var folders
        && folders.Exists(found => found.Folder.Restored || found.Folder.Recovered) && !folders.Exists(found => found.Folder.Served);

    /// <summary>
    /// Decides whether the cluster changes to another incarnation of a group. It does so in two cases:
    /// <list type="bullet">
    /// <item>The other one is pending, and an operator has created it in a data folder of this cluster, after the
    /// current one began.</item>
    /// <item>The other one is pending, or descends directly from the current one. And the current one cannot continue:
    /// most of its voters have left the cluster, or have reported that they no longer have it.</item>
    /// </list>
    /// So a former incarnation never returns, and a copy from elsewhere never replaces one that is only down.
    /// </summary>
    /// <param name="group">The group or the shard.</param>
    /// <param name="current">The incarnation that the cluster uses, with its voters.</param>
    /// <param name="hasLeader">True if the current incarnation is known to have a leader.</param>
    /// <param name="other">The other incarnation.</param>
    public bool MayReplace(string group, GroupIdentity current, bool hasLeader, string other)
    {
        if (current.Former.Contains(other))
            return false;
        var isPending = IsPending(group, other);

        // All shards of a restored set have one incarnation, and some may be on new silos.
        if (isPending && _folders.SelectMany(folders => folders).Any(found => found.Folder.Incarnation == other
            && found.Folder.Cluster == cluster && found.Folder.CreatedTicks > (current.Since?.UtcTicks ?? 0)))
        {
            return true;
        }

        if (hasLeader || !(isPending || Of(group, other).Exists(found => found.Folder.Parent == current.Incarnation)))
            return false;
        var mayHaveIt = Of(group, current.Incarnation).Count + Of(group, Incarnation.Unknown).Count
            + current.Voters.Count(voter => silos.TryGetValue(voter, out var reply) && reply is null);
        return mayHaveIt <= current.Voters.Length / 2;
    }

    /// <summary>Chooses the incarnation of a group that the cluster does not know yet: the latest one.</summary>
    /// <returns>Null if the folders do not show which one that is.</returns>
    public string? ChooseFirst(string group)
    {
        var folders = Of(group).ConvertAll(found => found.Folder);
        var latest = folders.Select(folder => folder.Incarnation)
            .Except(folders.Select(folder => folder.Parent).Append(Incarnation.Unknown)).ToList();
        return latest is [var only] ? only : null;
    }
}
