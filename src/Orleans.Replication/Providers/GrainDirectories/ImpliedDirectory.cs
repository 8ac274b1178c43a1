using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Runtime;
using Orleans.Runtime.Hosting;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Registers the default directory of <c>UseRaftClustering()</c>. Any other default directory wins, whether the application registers
/// it earlier or later.
/// </summary>
/// <remarks>
/// Only the built services show whether the application has declined the directory, and Orleans requires a directory for each
/// registered name. So a silo that declines gets an empty directory with a name that no grain has.
/// </remarks>
internal static class ImpliedDirectory
{
    private const string UnusedName = "orleans-replication-unused";

    /// <returns>The registration of the directory.</returns>
    public static ServiceDescriptor AddTo(
        IServiceCollection services, Func<IServiceProvider, bool> isUsed, Func<IServiceProvider, string, IGrainDirectory> create)
    {
        var used = new ServiceCollection().AddGrainDirectory(
            GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY,
            (provider, name) => isUsed(provider) ? create(provider, name) : null!);
        var unused = new ServiceCollection().AddGrainDirectory(UnusedName, static (_, _) => new EmptyDirectory());
        foreach (var (ifUsed, otherwise) in used.Zip(unused))
        {
            if (ifUsed.IsKeyedService)
            {
                // First, because the last registration of a name wins.
                services.Insert(0, ifUsed);
                services.Add(otherwise);
            }
            else
            {
                services.AddSingleton(
                    ifUsed.ServiceType, provider => (isUsed(provider) ? ifUsed : otherwise).ImplementationFactory!(provider));
            }
        }

        return used.Single(service => service.IsKeyedService);
    }

    private sealed class EmptyDirectory : IGrainDirectory
    {
        public Task<GrainAddress?> Register(GrainAddress address) => throw new NotSupportedException($"No grain may use '{UnusedName}'.");

        public Task<GrainAddress?> Lookup(GrainId grainId) => Task.FromResult<GrainAddress?>(null);

        public Task Unregister(GrainAddress address) => Task.CompletedTask;

        public Task UnregisterSilos(List<SiloAddress> siloAddresses) => Task.CompletedTask;
    }
}
