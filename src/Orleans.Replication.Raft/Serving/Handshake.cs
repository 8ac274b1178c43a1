using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Serving;

/// <summary>Decides whether a peer may open a connection, and a channel of a group (SAFETY 13). Each check returns the refusal for the peer, or null if there is none.</summary>
internal static class Handshake
{
    private const int MaxOpenBytes = 2 << 10;

    /// <summary>Limits the description of a channel, because refusals and log messages quote it.</summary>
    public static OpenChannel RequireSmall(OpenChannel open) =>
        open.CalculateSize() <= MaxOpenBytes ? open : throw new ProtocolViolationException($"The description of a channel has more than {MaxOpenBytes} bytes.");

    /// <param name="hello">The first message of the connection.</param>
    /// <param name="peer">The id of the peer, as authenticated by the transport.</param>
    /// <param name="clusterId">The name of this member's cluster.</param>
    public static ChannelResponse? CheckConnection(Hello? hello, string peer, string clusterId) => hello switch
    {
        null => Refuse("the peer sent no Hello"),
        { Version: not WireVersion.Current } => Refuse($"the peer uses protocol version {hello.Version}, but this member supports only version {WireVersion.Current}"),
        _ when hello.Cluster != clusterId => Refuse($"this is cluster '{clusterId}', not '{hello.Cluster}'"),
        _ when hello.Sender != peer => Refuse($"the transport has authenticated '{peer}', not '{hello.Sender}'"),
        _ => null,
    };

    /// <summary>Checks that the peer is a member of the same incarnation of the group, and that neither folder is an older copy. May write the peer's epoch to disk.</summary>
    /// <param name="open">The peer's description of the channel.</param>
    /// <param name="peer">The id of the peer.</param>
    /// <param name="replica">This member's replica of the group; null if it has none.</param>
    public static ChannelResponse? CheckChannel(OpenChannel open, string peer, GroupReplica? replica)
    {
        if (open.Purpose == Purpose.Unspecified || !Enum.IsDefined(open.Purpose))
            return Refuse("this version does not support this kind of channel");

        // Each group checks itself whether it follows the sender of a shared heartbeat.
        if (open is { Purpose: Purpose.Heartbeats, Group.Length: 0 })
            return null;
        var oldest = replica?.Options.OldestVersion ?? ClusterVersions.Oldest;
        if (ClusterVersions.RefuseOlder($"'{peer}'", ClusterVersions.Of(open.Speaks), oldest) is { } tooOld)
            return Refuse(tooOld, new GroupResponse { Answer = Answer.Refused, Reason = tooOld });
        if (replica is null || !MayOpen(open, peer, replica))
            return RefuseNonMember(open, peer, replica);
        if (IsSameIncarnation(open, replica) && CompareVersions(open, peer, replica) is { } older)
            return Refuse(older, new GroupResponse { Answer = Answer.Refused, Reason = older });
        var reason = IsSameIncarnation(open, replica)
            ? replica.Epochs.Judge(peer, open.Epochs)
            : $"'{peer}' has incarnation '{open.Incarnation}' of group '{open.Group}', but this member has '{replica.Incarnation}'. One of them was restored or recovered, or they were "
                + "founded separately. To join, a member of the old incarnation needs an empty group folder";
        return reason.Length == 0 ? null : Refuse(reason, new GroupResponse { Answer = Answer.Refused, Reason = reason, KnownEpoch = replica.Epochs.For(peer).Receiver });
    }

    /// <summary>Creates the refusal for a peer that is not a member. The peer learns only that, and from which configuration on. A configuration of another incarnation does not remove it.</summary>
    public static ChannelResponse RefuseNonMember(OpenChannel open, string peer, GroupReplica? replica) => Refuse(
        $"'{peer}' is not a member of group '{open.Group}' here"
            + (MayBlockElection(open, replica)
                ? ". If it became a voter while this member was away, and the group has no leader, add it to this member's Peers "
                    + "(Voters without Orleans), or give both the same JoinToken, and restart this member"
                : string.Empty),
        replica is { Engine: { IsAdmitted: true, CommittedConfiguration: var committed } } && committed.Configuration.Find(peer) is null && IsSameIncarnation(open, replica)
            ? new GroupResponse { Answer = Answer.NotMember, ConfigurationIndex = committed.Index }
            : null);

    /// <summary>
    /// False if an accepted channel must be checked again. A removed peer may not send requests of the group protocol any more. Raft messages need the same incarnation, and a replica with an empty
    /// folder learns its incarnation only later.
    /// </summary>
    public static bool IsStillValid(OpenChannel open, string peer, GroupReplica replica) =>
        ClusterVersions.Of(open.Speaks) >= replica.Versions.Table.Current
        && (open.Purpose == Purpose.Group ? replica.Peers.Contains(peer) : IsSameIncarnation(open, replica));

    /// <summary>False if the peer is refused because it is not a member.</summary>
    public static bool MayOpen(OpenChannel open, string peer, GroupReplica replica) =>
        replica.Peers.Contains(peer) || MayBeNewVoter(open, peer, replica);

    /// <summary>True if the refusal of this channel may keep the group without a leader.</summary>
    public static bool MayBlockElection(OpenChannel open, GroupReplica? replica) =>
        open.Purpose == Purpose.Election && replica is { Engine.Leader: null };

    public static ChannelResponse Refuse(string reason, GroupResponse? details = null) => new() { Refused = reason, Group = details };

    /// <summary>
    /// True for the votes, entries and snapshots of a trusted peer, while this member knows no other leader. The peer may have
    /// become a voter in entries that this member has missed. Its log and its term then decide, as for any member.
    /// </summary>
    private static bool MayBeNewVoter(OpenChannel open, string peer, GroupReplica replica) =>
        open.Purpose != Purpose.Group && replica.Engine is { IsAdmitted: true, Leader: null } && replica.Peers.Trusts(peer);

    /// <summary>SAFETY 15: both ends must speak the cluster version that the other one knows.</summary>
    private static string? CompareVersions(OpenChannel open, string peer, GroupReplica replica) =>
        ClusterVersions.RefuseOlder($"'{peer}'", ClusterVersions.Of(open.Speaks), replica.Versions.Table.Current)
        ?? ClusterVersions.RefuseOlder("the receiving member", replica.Options.NewestVersion, ClusterVersions.Of(open.ClusterVersion));

    private static bool IsSameIncarnation(OpenChannel open, GroupReplica replica) => Incarnation.IsSame(replica.Incarnation, open.Incarnation, asksOnly: open.Purpose == Purpose.Group);
}
