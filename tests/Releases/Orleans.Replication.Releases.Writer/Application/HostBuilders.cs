using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Releases;

/// <summary>Creates the hosts of the silos that write and read the stored data.</summary>
internal static class HostBuilders
{
    /// <summary>As in earlier releases, its silo founds a cluster without a permission, and writes names that no class declares.</summary>
    public static HostApplicationBuilder Create()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
#if !BEFORE_0_8
        Microsoft.Extensions.DependencyInjection.OptionsServiceCollectionExtensions.Configure<Configuration.RaftReplicationOptions>(
            builder.Services, options => options.RequireExistingCluster = options.StrictGrains = false);
#endif
        return builder;
    }
}
