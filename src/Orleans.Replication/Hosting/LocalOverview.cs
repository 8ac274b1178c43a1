using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Contracts;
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
internal sealed class LocalOverview(
    IReplicationHost host, LocalBuild build, IServiceProvider services, [SiloClock] TimeProvider time) : ISiloOverview
{
    private const int MaxBreaks = 20;

    private static readonly TimeSpan MaxBuildWait = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan MaxNameWait = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan MaxWriteAge = TimeSpan.FromMinutes(5);

    public bool HasLostFolder => services.GetService<FolderWatch>()?.Problem is not null;

    private ISiloTransport Transport => services.GetRequiredService<ISiloTransport>();

    private string Name => services.GetService<ILocalSiloDetails>()?.Name ?? "";

    public async Task<SiloOverview> DescribeAsync(OverviewRequest request, CancellationToken cancellationToken)
    {
        if (request.OnlyBuild)
            return new() { Name = Name, Build = build.Describe() };
        var groups = host.Groups;

        // This runs beside the checks, because both may wait for the same silent silo.
        var listing = request.WithSilos
            ? ListSilosAsync(BuildWaitOf(request), cancellationToken)
            : Task.FromResult<IReadOnlyList<ListedSilo>>([]);
        var overview = new SiloOverview
        {
            Name = Name,
            Build = build.Describe(),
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
        overview.Silos.AddRange(await listing.ConfigureAwait(false));
        return overview;
    }

    public IReadOnlyList<ListedSilo> AddSilosWithoutReplicas(IReadOnlyList<ListedSilo> members)
    {
        var manifests = services.GetService<IClusterManifestProvider>()?.Current.Silos;
        var rows = services.GetService<IClusterMembershipService>()?.CurrentSnapshot.Members.Values ?? [];

        // Members publish no build, and neither do silos without this library. Only the name tells these two apart.
        var others =
            from row in rows
            where row.Status is SiloStatus.Active or SiloStatus.ShuttingDown
            let published = LocalBuild.FindIn(manifests?.GetValueOrDefault(row.SiloAddress))
            where published is not null || members.All(member => member.Name != row.Name)
            orderby row.SiloAddress
            select new ListedSilo { Name = row.Name ?? "", Build = published };
        return [.. members.Concat(others).OrderBy(silo => silo.Name, StringComparer.Ordinal)];
    }

    public async Task<AdminResponse> AskAsync(string peerId, CancellationToken cancellationToken) => peerId == host.PeerId
        ? new() { Overview = await DescribeAsync(new(), cancellationToken).ConfigureAwait(false) }
        : await Transport.SendToSiloAsync(peerId, new() { Overview = new() }, null, cancellationToken).ConfigureAwait(false);

    public async Task<Dictionary<string, string>> FindNamesAsync(CancellationToken cancellationToken)
    {
        var names = await Task.WhenAll(ReadMembers().Select(async member => (member.Id, Name:
            member.Name ?? await AskForNameAsync(member.Id, cancellationToken).ConfigureAwait(false)))).ConfigureAwait(false);
        return names.Where(found => !string.IsNullOrEmpty(found.Name)).ToDictionary(found => found.Id, found => found.Name!);
    }

    private static TimeSpan BuildWaitOf(OverviewRequest request) =>
        TimeSpan.FromMilliseconds(request.MaxBuildWaitMilliseconds) is var wish && wish > TimeSpan.Zero && wish < MaxBuildWait
            ? wish
            : MaxBuildWait;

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

    /// <summary>Returns the members of all groups, with the names that this silo knows without asking.</summary>
    private IEnumerable<(string Id, string? Name)> ReadMembers()
    {
        // Orleans' table also has the silos that are down. With another membership provider, it lacks the peer ids.
        var rows = services.GetRequiredService<IClusterMembershipService>().CurrentSnapshot.Members;
        var silos = services.GetService<ISiloPeers>()?.Identify(rows.Keys);
        var members = host.Groups.SelectMany(group => group.GetStatus().Members).Select(member => member.Id).Union([host.PeerId]);
        return members.Select(id => (id,
            id == host.PeerId ? Name
            : services.GetRequiredService<SiteTable>().Current.All.GetValueOrDefault(id).Name is { } recorded ? recorded
            : silos?[id].MaxBy(silo => silo.Generation) is { } latest ? rows[latest].Name
            : null));
    }

    /// <summary>
    /// Asks the members themselves. Orleans' table lacks a standby that stays out of Orleans, and a new process that still
    /// waits for a majority.
    /// </summary>
    private async Task<IReadOnlyList<ListedSilo>> ListSilosAsync(TimeSpan maxWait, CancellationToken cancellationToken)
    {
        var members = await Task.WhenAll(ReadMembers().Select(async member =>
        {
            var answer = await AskForBuildAsync(member.Id, maxWait, cancellationToken).ConfigureAwait(false);
            return new ListedSilo
            {
                PeerId = member.Id,
                Name = answer?.Overview?.Name ?? member.Name ?? "",
                Build = answer?.Overview?.Build,
                IsSilent = answer?.Overview is null,
            };
        })).ConfigureAwait(false);
        return AddSilosWithoutReplicas(members);
    }

    private async Task<AdminResponse?> AskForBuildAsync(string peerId, TimeSpan maxWait, CancellationToken cancellationToken)
    {
        var request = new OverviewRequest { OnlyBuild = true };
        if (peerId == host.PeerId)
            return new() { Overview = await DescribeAsync(request, cancellationToken).ConfigureAwait(false) };
        if (!Transport.IsConnected(peerId))
            return null;
        return await Transport.AskSiloAsync(peerId, new() { Overview = request }, new(maxWait, time), cancellationToken)
            .ConfigureAwait(false);
    }

    private async Task<string?> AskForNameAsync(string peerId, CancellationToken cancellationToken) => Transport.IsConnected(peerId)
        ? (await Transport.AskSiloAsync(peerId, new() { Overview = new() }, new(MaxNameWait, time), cancellationToken)
            .ConfigureAwait(false)).Overview?.Name
        : null;
}
