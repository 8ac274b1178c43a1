using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Providers;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Delivering;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Restarts the pulling agents of a stream provider after its subscriptions were loaded. An agent keeps the subscribers of each
/// stream, and registers itself once in the stream's record. After a load it has the wrong subscribers, and learns of no new ones.
/// It also lacks its <see cref="MissedClasses"/>.
/// </summary>
/// <remarks>
/// Each silo stops and starts its own agents, so the loss of the calling silo cannot leave them stopped. The full name of
/// this class is sent to other silos, so it must not change.
/// </remarks>
internal sealed class AgentRestart(IServiceProvider services) : IControllable
{
    private const string Name = "Orleans.Replication.AgentRestart";

    private readonly Lock _lock = new();
    private Task<object?> _last = Task.FromResult<object?>(null);

    /// <summary>Adds the service to a silo, with or without replicas.</summary>
    public static void AddTo(IServiceCollection services)
    {
        InternalParts.AddTo(services);
        services.AddKeyedSingleton<IControllable, AgentRestart>(Name)
            .Configure<TypeManifestOptions>(types => types.AllowedTypes.Add(typeof(AgentRestart).FullName!));
    }

    public static Task AfterLoadAsync(IEnumerable<GrainId> grains, IServiceProvider services)
    {
        var parts = services.GetRequiredService<InternalParts>();
        if (!parts.Prefer("After an import of subscriptions, restart the silos that have streams.", StreamParts.RegistryClass))
            return Task.CompletedTask;
        var registry = services.GetRequiredService<GrainTypeResolver>().GetGrainType(parts.Find(StreamParts.RegistryClass)!);

        // The key of a registry is PROVIDER/NAMESPACE/KEY.
        // The name of a provider may contain slashes. Each silo ignores the names that it does not have.
        var names =
            from grain in grains
            where grain.Type == registry
            let key = grain.Key.ToString().Split('/')
            from count in Enumerable.Range(1, Math.Max(0, key.Length - 2))
            select string.Join('/', key[..count]);
        return names.Distinct().ToArray() is [_, ..] providers
            ? services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0)
                .SendControlCommandToProvider<AgentRestart>(Name, 0, providers, CancellationToken.None)
            : Task.CompletedTask;
    }

    /// <param name="stopping">Of the agent that asks. If another restart has stopped it first, nothing more is needed.</param>
    public static Task OnThisSiloAsync(string provider, IServiceProvider services, CancellationToken stopping) =>
        ((AgentRestart)services.GetRequiredKeyedService<IControllable>(Name)).EnqueueAsync([provider], stopping);

    public Task<object?> ExecuteCommand(int command, object? arg) => EnqueueAsync((string[])arg!, CancellationToken.None);

    /// <remarks>Orleans drops a command when a later one has arrived. So restarts run one after the other.</remarks>
    private Task<object?> EnqueueAsync(string[] names, CancellationToken needless)
    {
        lock (_lock)
            return _last = RestartAsync(_last, names, needless);
    }

    private async Task<object?> RestartAsync(Task before, string[] names, CancellationToken needless)
    {
        await before.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        if (needless.IsCancellationRequested)
            return null;
        foreach (var provider in names.SelectMany(services.GetKeyedServices<IControllable>).OfType<PersistentStreamProvider>())
        {
            var state = await RunAsync(PersistentStreamProviderCommand.GetAgentsState).ConfigureAwait(false);
            if (state is not StreamLifecycleOptions.RunState.AgentsStarted)
                continue;
            try
            {
                await RunAsync(PersistentStreamProviderCommand.StopAgents).ConfigureAwait(false);
            }
            finally
            {
                // The stop of the silo may have closed the provider meanwhile. Orleans would throw.
                if (services.GetService<IHostApplicationLifetime>()?.ApplicationStopping.IsCancellationRequested != true)
                    await RunAsync(PersistentStreamProviderCommand.StartAgents).ConfigureAwait(false);
            }

            Task<object?> RunAsync(PersistentStreamProviderCommand step) => provider.ExecuteCommand((int)step, null);
        }

        return null;
    }
}
