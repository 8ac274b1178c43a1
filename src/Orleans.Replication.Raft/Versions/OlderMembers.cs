using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Versions;

/// <summary>
/// Finds a member of an older release that runs a group below <see cref="RaftOptions.OldestVersion"/>. This member must not take
/// part beside it, because it would upgrade the version at once. That cannot be undone, and it may lock out older clients.
/// </summary>
/// <remarks>
/// A status does not contain the cluster version, and this member's own version may be outdated. So a second request claims to speak
/// only the version before the oldest one. A member accepts that request only if its group is not beyond that version (SAFETY 15).
/// </remarks>
internal sealed class OlderMembers(
    RaftNodeOptions node, RaftGroupOptions options, DataFolderVersion folder, PeerConnections connections, TimeProvider time)
{
    /// <summary>After a full stop, the start of each member waits this long for the others, which do not answer yet.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    /// <summary>True if another group has the oldest version already, so that there is no way back to protect.</summary>
    private bool IsUpgraded => options.FollowedVersion?.Invoke() >= options.OldestVersion || folder.Current >= options.OldestVersion;

    /// <summary>
    /// Asks the members that the options name, before the group's folder is opened. The <see cref="VersionKeeper"/> asks all members
    /// later, and it also protects the group from a member without data.
    /// </summary>
    /// <exception cref="RaftStorageException">There is such a member. The folder is unchanged.</exception>
    public async Task RequireNoneAsync(CancellationToken cancellationToken)
    {
        if (GroupFolder.FindAdmitted(node.DataDirectory, options.Name) is not { Incarnation: { } incarnation } || IsUpgraded)
            return;
        var peers = new GroupPeers(node.Local.Id, options.Voters, CreateChannels(incarnation, options.NewestVersion), time);
        await using var closing = peers.ConfigureAwait(false);
        peers.SetFound(options.FindMembers?.Invoke() ?? []);
        try
        {
            if (await FindAsync(peers, incarnation, cancellationToken).ConfigureAwait(false) is { } refusal)
                throw new RaftStorageException(refusal);
        }
        catch (PeerUnavailableException)
        {
            // The VersionKeeper asks again.
        }
    }

    /// <returns>The reason why this member must not take part; null if no such member has answered.</returns>
    /// <exception cref="PeerUnavailableException">A member has an older release, and has not answered the second request.</exception>
    public async Task<string?> FindAsync(GroupPeers peers, string incarnation, CancellationToken cancellationToken)
    {
        if (IsUpgraded)
            return null;
        var asking = peers.Peers.Select(peer => JudgeAsync(peers, peer, incarnation, cancellationToken));
        var refusals = await Task.WhenAll(asking).ConfigureAwait(false);
        return refusals.FirstOrDefault(refusal => refusal is not null);
    }

    private async Task<string?> JudgeAsync(GroupPeers peers, RaftPeer peer, string incarnation, CancellationToken cancellationToken)
    {
        if (await TryAskAsync(peers, peer.Id, cancellationToken).ConfigureAwait(false) is not { Answer: Answer.Ok, Admitted: true } status)
            return null;
        var speaks = ClusterVersions.Of(status.Speaks);
        if (speaks >= options.NewestVersion)
            return null;
        if (ClusterVersions.RefuseOlder($"Member '{peer.Id}'", speaks, options.OldestVersion) is { } tooOld)
            return $"{tooOld}.";
        var channel = CreateChannels(incarnation, speaks: options.OldestVersion - 1).ForGroup(peer);
        await using var closing = channel.ConfigureAwait(false);
        var answer = await channel.CallAsync(new() { Status = new() }, Patience, cancellationToken).ConfigureAwait(false);
        return answer.Answer == Answer.Ok ? ClusterVersions.RefuseBesideOlder($"member '{peer.Id}'") : null;
    }

    private static async Task<GroupResponse?> TryAskAsync(GroupPeers peers, string id, CancellationToken cancellationToken)
    {
        try
        {
            return peers.TryGetValue(id, out var channel)
                ? await channel.CallAsync(new() { Status = new() }, Patience, cancellationToken).ConfigureAwait(false)
                : null;
        }
        catch (PeerUnavailableException)
        {
            return null;
        }
    }

    /// <summary>These channels send no epochs, so a peer stores nothing. They take the answers of each release.</summary>
    private GroupChannels CreateChannels(string incarnation, int speaks) => new(
        connections, _ => new() { Group = options.Name, Incarnation = incarnation, Speaks = (uint)speaks }, () => ClusterVersions.Unstated);
}
