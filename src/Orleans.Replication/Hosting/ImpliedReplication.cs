using Microsoft.Extensions.Configuration;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups.Access;

namespace Orleans.Replication.Hosting;

/// <summary>Adds replication when the configuration names a provider that needs it.</summary>
internal static class ImpliedReplication
{
    /// <summary>
    /// Adds replication, unless the silo already uses groups remotely. The silo uses groups remotely when the section <c>Orleans:Replication</c> has <see cref="RaftAccessOptions.Seeds"/> but no
    /// <see cref="RaftReplicationOptions.Peers"/>, <see cref="RaftReplicationOptions.JoinAddresses"/> or <see cref="RaftReplicationOptions.Discovery"/>. Otherwise it gets replicas.
    /// </summary>
    public static ISiloBuilder AddImpliedReplication(this ISiloBuilder builder)
    {
        if (builder.Services.Any(service => service.ServiceType == typeof(AccessClient)))
            return builder;
        var section = builder.Configuration.GetSection(RaftReplicationOptions.ConfigurationSection);
        return Has(nameof(RaftAccessOptions.Seeds)) && !Has(nameof(RaftReplicationOptions.Peers)) && !Has(nameof(RaftReplicationOptions.JoinAddresses)) && !Has(nameof(RaftReplicationOptions.Discovery))
            ? builder.UseRemoteRaftReplication()
            : builder.AddRaftReplication();

        bool Has(string list) => section.GetSection(list) is var found && (found.Value is not null || found.GetChildren().Any());
    }
}
