using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Raft;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>One of Orleans' two kinds of test clusters, which have no common type. Has replicated grain storage.</summary>
public sealed class AnyCluster : IAsyncDisposable
{
    private readonly InProcessTestCluster? _inProcess;
    private readonly TestCluster? _classic;

    public AnyCluster(InProcessTestCluster cluster) => _inProcess = cluster;

    public AnyCluster(TestCluster cluster) => _classic = cluster;

    public IClusterClient Client => _inProcess?.Client ?? _classic!.Client!;

    public ITallyGrain Tally => Client.GetGrain<ITallyGrain>("tally");

    public TestReplicas Replicas => _inProcess?.GetReplicas() ?? _classic!.GetReplicas();

    public IReadOnlyList<InProcessSiloHandle> Silos => _inProcess?.Silos.ToList() ?? [.. _classic!.Silos.Cast<InProcessSiloHandle>()];

    public Task DeployAsync() => _inProcess?.DeployAsync() ?? _classic!.DeployAsync();

    public Task AddAsync(int silos) => _inProcess?.StartSilosAsync(silos) ?? (Task)_classic!.StartAdditionalSilosAsync(silos);

    public Task KillAsync(InProcessSiloHandle silo) => _inProcess?.KillSiloAsync(silo) ?? _classic!.KillSiloAsync(silo);

    public async Task<InProcessSiloHandle> RestartAsync(InProcessSiloHandle silo) =>
        (InProcessSiloHandle)(_inProcess is null ? await _classic!.RestartSiloAsync(silo) : await _inProcess.RestartSiloAsync(silo))!;

    public ValueTask DisposeAsync() => _inProcess?.DisposeAsync() ?? _classic!.DisposeAsync();
}

internal static class SiloHandles
{
    /// <summary>The grain, called on this silo. So it uses the replica of this silo.</summary>
    public static ITallyGrain Tally(this InProcessSiloHandle silo) =>
        silo.ServiceProvider.GetRequiredService<IGrainFactory>().GetGrain<ITallyGrain>("tally");

    public static string Folder(this InProcessSiloHandle silo) =>
        silo.ServiceProvider.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.DataDirectory;

    public static RaftGroupStatus Status(this InProcessSiloHandle silo, string group = ReplicationGroups.Default) =>
        silo.ServiceProvider.GetRequiredService<IReplicationHost>().GetGroup(group).GetStatus();

    public static int Voters(this RaftGroupStatus status) => status.Members.Count(member => member.Role == RaftMemberRole.Voter);
}
