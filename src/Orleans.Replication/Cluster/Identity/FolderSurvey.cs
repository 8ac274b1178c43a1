using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Identity;

/// <summary>Asks all silos which incarnations their group folders have. Only needed while a group has two of them.</summary>
internal sealed class FolderSurvey(
    IReplicationHost host, ISiloTransport transport, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time)
{
    private readonly RequestTimeouts<string> _timeouts = new(TimeSpan.FromSeconds(2), time);

    /// <summary>Reads the folders of this silo from its disk: a starting silo has not opened all of them.</summary>
    public FoldersReply DescribeLocal()
    {
        var names = new DirectoryInfo(GroupFolder.GroupsIn(options.Value.DataDirectory)).EnumerateDirectories()
            .Select(folder => folder.Name).Where(RaftGroupOptions.IsName).Order(StringComparer.Ordinal);
        return new() { Folders = { names.Select(Describe).Where(folder => folder.Incarnation.Length > 0) } };
    }

    public async Task<ClusterFolders> AskAllAsync(CancellationToken cancellationToken)
    {
        var cluster = host.GetGroup(ReplicationGroups.Default).GetStatus();
        var replies = await Task.WhenAll(cluster.Members.Select(silo => AskAsync(silo.Id, cancellationToken))).ConfigureAwait(false);
        return new(cluster.Incarnation, cluster.Members.Zip(replies).ToDictionary(silo => silo.First.Id, silo => silo.Second));
    }

    /// <returns>Null if the silo does not answer, or has an older release.</returns>
    public async Task<FoldersReply?> AskAsync(string silo, CancellationToken cancellationToken)
    {
        if (silo == host.PeerId)
            return DescribeLocal();
        return transport.IsConnected(silo)
            ? (await transport.AskSiloAsync(silo, new() { Folders = new() }, _timeouts, cancellationToken).ConfigureAwait(false)).Folders
            : null;
    }

    private FolderStatus Describe(string group)
    {
        try
        {
            var file = MembersFile.Read(Path.Combine(GroupFolder.PathOf(options.Value.DataDirectory, group), "members"));
            return new()
            {
                Group = group,
                Incarnation = file?.Incarnation ?? string.Empty,
                Restored = file?.Base > 0,
                Recovered = file?.RecoveredAt > 0,
                Served = file?.HasServed == true,
                Parent = file?.Origin?.Parent ?? string.Empty,
                Cluster = file?.Origin?.Cluster ?? string.Empty,
                CreatedTicks = file?.Origin?.At.UtcTicks ?? 0,
            };
        }
        catch (Exception error) when (error is RaftStorageException or IOException or UnauthorizedAccessException)
        {
            return new() { Group = group, Incarnation = Incarnation.Unknown };
        }
    }
}
