using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>
/// What the cluster version allows, as far as this silo knows. An answer only changes from false to true.
/// </summary>
internal static class ClusterFeatures
{
    private const int CollectionsVersion = 3;

    public static bool HasCollections(this IServiceProvider services) => VersionOf(services) >= CollectionsVersion;

    public static bool DeletesEmptyStates(this IServiceProvider services) => VersionOf(services) >= EmptyStates.SinceVersion;

    private static int VersionOf(IServiceProvider services) =>
        EmptyStates.ClusterVersionOf(services.GetRequiredService<IReplicationHost>());
}
