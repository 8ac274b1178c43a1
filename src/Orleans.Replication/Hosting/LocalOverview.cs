using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <inheritdoc cref="ISiloOverview"/>
internal sealed class LocalOverview(IReplicationHost host, IServiceProvider services, [SiloClock] TimeProvider time)
    : ISiloOverview
{
    private const int MaxBreaks = 20;

    private static readonly TimeSpan MaxNameWait = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan MaxWriteAge = TimeSpan.FromMinutes(5);

    private ISiloTransport Transport => services.GetRequiredService<ISiloTransport>();

    public async Task<SiloOverview> DescribeAsync(CancellationToken cancellationToken)
    {
        var groups = host.Groups;
        var overview = new SiloOverview
        {
            Name = services.GetService<ILocalSiloDetails>()?.Name ?? "",
            Replicas = { groups.Select(Describe) },
            RelayedPeers = { (Transport as Libp2pTransport)?.RelayedPeers ?? [] },
        };
        if (groups.Select(group => group.Started).FirstOrDefault(replica => replica is not null) is { } started)
            overview.FreeDiskBytes = started.Disk.FreeBytes;
        var problems = await Task.WhenAll(Alarms.Checked.Where(alarm => !alarm.IsOfCluster)
            .Select(alarm => alarm.FindAsync(services, time, cancellationToken))).ConfigureAwait(false);
        overview.Problems.AddRange(problems.OfType<CheckProblem>());
        var breaks = services.GetRequiredService<ContractCheck>().OpenBreaks.Take(MaxBreaks);
        overview.Problems.AddRange(breaks.Select(text => new CheckProblem { Check = Alarms.Contracts, Text = text }));
        return overview;
    }

    public async Task<AdminResponse> AskAsync(string peerId, CancellationToken cancellationToken) => peerId == host.PeerId
        ? new() { Overview = await DescribeAsync(cancellationToken).ConfigureAwait(false) }
        : await Transport.SendToSiloAsync(peerId, new() { Overview = new() }, null, cancellationToken).ConfigureAwait(false);

    public async Task<Dictionary<string, string>> FindNamesAsync(CancellationToken cancellationToken)
    {
        // Orleans' table also has the silos that are down. With another membership provider, it lacks the peer ids.
        var rows = services.GetRequiredService<IClusterMembershipService>().CurrentSnapshot.Members;
        var silos = services.GetService<ISiloPeers>()?.Identify(rows.Keys);
        var members = host.Groups.SelectMany(group => group.GetStatus().Members).Select(member => member.Id).Union([host.PeerId]);
        var names = await Task.WhenAll(members.Select(async id => (Id: id, Name:
            id == host.PeerId ? services.GetRequiredService<ILocalSiloDetails>().Name
            : services.GetRequiredService<SiteTable>().Current.All.GetValueOrDefault(id).Name is { } recorded ? recorded
            : silos?[id].MaxBy(silo => silo.Generation) is { } latest ? rows[latest].Name
            : await AskForNameAsync(id, cancellationToken).ConfigureAwait(false)))).ConfigureAwait(false);
        return names.Where(found => !string.IsNullOrEmpty(found.Name)).ToDictionary(found => found.Id, found => found.Name!);
    }

    private static ReplicaOverview Describe(RaftGroup group)
    {
        var status = group.GetStatus();
        return new()
        {
            Group = status.Name,
            Set = group.Replica?.Options.Set ?? "",
            Role = status.Role.ToString().ToLowerInvariant(),
            Term = status.Term,
            CommitIndex = status.CommitIndex,
            AppliedIndex = status.AppliedIndex,
            StageSeconds = { status.Role == RaftRole.Leader && group.Started is { } replica ? replica.Metrics.Stages.Read(MaxWriteAge) : [] },
        };
    }

    private async Task<string?> AskForNameAsync(string peerId, CancellationToken cancellationToken) => Transport.IsConnected(peerId)
        ? (await Transport.AskSiloAsync(peerId, new() { Overview = new() }, new(MaxNameWait, time), cancellationToken)
            .ConfigureAwait(false)).Overview?.Name
        : null;
}
