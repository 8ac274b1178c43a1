using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Runs this silo without an external database. Adds replication, clustering, the default grain directory, the default
    /// grain storage, reminders, and the health checks. To set the options of a provider, call its own method afterwards.
    /// </summary>
    /// <remarks>
    /// Without options, a single silo runs, for development. A cluster needs <see cref="RaftReplicationOptions.Discovery"/>,
    /// <see cref="RaftReplicationOptions.ClusterSecret"/> and a data folder. For a silo without a replica, call
    /// <see cref="UseRemoteRaftReplication"/> first.
    /// </remarks>
    /// <param name="builder">The silo.</param>
    /// <param name="configure">Sets options. Runs after the configuration is bound.</param>
    public static ISiloBuilder UseRaft(this ISiloBuilder builder, Action<RaftReplicationOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var isRemote = builder.Services.Any(service => service.ServiceType == typeof(AccessClient));
        if (!isRemote)
            builder.AddRaftReplication();
        if (configure is not null)
            builder.Services.Configure(configure);
        builder.UseRaftClustering().AddRaftGrainStorageAsDefault().UseRaftReminderService();
        builder.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
        return builder;
    }
}
