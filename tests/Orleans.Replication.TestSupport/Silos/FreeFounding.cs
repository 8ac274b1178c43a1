using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.TestSupport;

/// <summary>The tests also run as a Release build, whose silos found no cluster without a permission.</summary>
internal static class FreeFounding
{
    /// <summary>Call this before replication is added, so that the settings of a test can override it.</summary>
    public static ISiloBuilder FoundFreely(this ISiloBuilder silo) =>
        silo.Configure<RaftReplicationOptions>(options => options.RequireExistingCluster = false);
}
