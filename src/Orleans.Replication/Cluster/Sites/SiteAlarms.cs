using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Cluster.Sites;

/// <summary>Describes where zones and standbys do not protect the cluster. Reads only the replicas of this silo.</summary>
internal sealed class SiteAlarms(
    IReplicationHost host, ISiloTransport transport, SiteTable sites, GroupIdentities identities, KnownSets sets,
    IOptions<RaftReplicationOptions> options)
{
    /// <summary>A copy that is older than this does not follow its leader.</summary>
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(30);

    /// <summary>Names the groups that would not survive the loss of a zone; null if there are none.</summary>
    public string? Zones
    {
        get
        {
            var zones = sites.Current.Zones;
            if (!zones.HasZones)
                return null;
            var groups = Groups.ToList();
            var problem = Loops.Join(groups.SelectMany(group => zones.FindNeeded(group.Voters), (group, zone) => (group.Name, Zone: zone))
                .GroupBy(need => need.Zone, need => need.Name)
                .Select(needing => $"Without the zone {needing.Key}, {NameList.Of(needing)} would have no majority."));
            var unknown = groups.SelectMany(group => group.Voters).Distinct().Where(voter => zones.ZoneOf(voter) is null).ToList();
            return problem is null || unknown.Count == 0
                ? problem
                : $"{problem} These voters have no Zone, so they may be in any: {string.Join(", ", unknown)}.";
        }
    }

    /// <summary>Names the standbys that are absent, and on a standby the copies that it lacks; null if there are none.</summary>
    public string? Standbys
    {
        get
        {
            if (!options.Value.Standby)
            {
                return Loops.Join(sites.Current.Standbys.Where(silo => silo != host.PeerId && !transport.IsConnected(silo))
                    .Select(silo => $"The standby {silo} is not connected."));
            }

            var current = host.Groups.Where(group => group.IsServing && group.Started?.Engine.Staleness < MaxAge);
            return NameList.Of(Groups.Select(group => group.Name).Except(current.Select(group => group.Name))) is [_, ..] missing
                ? $"This standby has no current copy of {missing}."
                : null;
        }
    }

    /// <summary>All groups and founded shards. The leader of each shard records its voters in <c>default</c>.</summary>
    private IEnumerable<(string Name, IReadOnlyCollection<string> Voters)> Groups =>
    [
        .. host.Groups.Where(group => !sets.IsShard(group.Name)).Select(group => (group.Name, VotersOf(group))),
        .. identities.All.Where(one => sets.IsShard(one.Group) && !sets.WasRemoved(one.Group) && one.Identity.Voters.Length > 0)
            .Select(one => (one.Group, one.Identity.Voters)),
    ];

    private static List<string> VotersOf(RaftGroup group) =>
        [.. group.GetStatus().Members.Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id)];
}
