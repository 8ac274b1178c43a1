using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Releases;

/// <summary>Creates the hosts of the silos that write and read the stored data.</summary>
internal static class HostBuilders
{
    /// <summary>Its silo founds a cluster without a permission, as those of releases without that option do.</summary>
    public static HostApplicationBuilder Create()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
#if !BEFORE_0_8
        Microsoft.Extensions.DependencyInjection.OptionsServiceCollectionExtensions.Configure<Configuration.RaftReplicationOptions>(
            builder.Services, options => options.RequireExistingCluster = false);
#endif
        return builder;
    }
}
