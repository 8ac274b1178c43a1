using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>Runs the loops that check which cluster and which groups this silo belongs to, while its groups are open.</summary>
internal sealed class IdentityGuards(
    IdentityKeeper keeper, RivalWatch rivals, RemovalWatch removal, SiteKeeper sites, Newcomer newcomer, SetAsideWatch setAside,
    LifecycleLoops loops, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time) : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private Task _running = Task.CompletedTask;

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<GroupIdentities>();
        services.AddSingleton<FolderSurvey>();
        services.AddSingleton<IShardIncarnations>(provider => provider.GetRequiredService<ShardReplicas>());
        services.AddSingleton<IdentityKeeper>();
        services.AddSingleton<IncarnationRequests>();
        services.AddSingleton<RivalWatch>();
        services.AddSingleton<SiloRemoval>().AddSingleton<ShardDrain>().AddSingleton<Departure>().AddSingleton<FreedVote>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<Departure>());
        services.AddSingleton<RemovalWatch>();
        services.AddSingleton<SiloLifetime>().AddSingleton<DisposableSilo>().AddSingleton<SetAsideWatch>();
        SeparateGroups.AddTo(services);
    }

    public void Start() => _running = Task.WhenAll(
        loops.Run("permission to found", DeletePermitAsync, _stopping.Token),
        loops.Run("incarnations", keeper.RunAsync, _stopping.Token),
        loops.Run("zone of this silo", sites.RunAsync, _stopping.Token),
        loops.Run("repairs after the join", newcomer.RunAsync, _stopping.Token),
        loops.Run("files that were set aside", setAside.RunAsync, _stopping.Token),
        loops.Run("removal of this silo", removal.RunAsync, _stopping.Token),
        options.Value.Discovery.Count > 0 ? loops.Run("search for other clusters", rivals.RunAsync, _stopping.Token) : Task.CompletedTask);

    /// <summary>Writes the records that are due now. Leaves failures to the loops.</summary>
    public Task RecordAsync(CancellationToken cancellationToken) =>
        Task.WhenAll(keeper.RecordAsync(cancellationToken), sites.RecordAsync(cancellationToken));

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(false);
    }

    private Task DeletePermitAsync(CancellationToken cancellationToken) =>
        new FoundingPermit(options.Value.DataDirectory).DeleteAfterUseAsync(time, cancellationToken);
}
