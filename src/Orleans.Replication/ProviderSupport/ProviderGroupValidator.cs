using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>
/// Checks, before the silo starts, that the silo has the group of a provider. A silo without a replica does not know the groups of the other silos. There, the first access fails instead.
/// </summary>
/// <param name="provider">The provider, as the first words of an error message.</param>
/// <param name="group">The group in the provider's options.</param>
/// <param name="services">The silo's services.</param>
/// <param name="needsReplica">For a provider that needs a replica on its own silo: what to do on a silo without one. Null for other providers.</param>
/// <param name="canShard">Whether the provider can use a shard set as its group.</param>
internal sealed class ProviderGroupValidator(string provider, string group, IServiceProvider services, string? needsReplica = null, bool canShard = false) : IConfigurationValidator
{
    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        if (string.IsNullOrWhiteSpace(group))
            throw new OrleansConfigurationException(
                $"{provider} has no Group. Set it to a group of AddRaftReplication(), for example \"{ReplicationGroups.Default}\".");
        var options = services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;
        if (services.GetService<AccessClient>() is not null)
        {
            var reason = needsReplica ?? (options.Shards.ContainsKey(group) && !canShard ? $"Use a group in place of the shard set '{group}'." : null);
            if (reason is not null)
                throw new OrleansConfigurationException($"{provider} needs a replica on its own silo, and this silo uses its groups remotely (UseRemoteRaftReplication). {reason}");
            return;
        }

        if (services.GetService<IReplicationHost>() is null)
            throw new OrleansConfigurationException($"{provider} stores its records in a Raft group, but this silo has none. Add AddRaftReplication() to the silo.");

        if (options.Shards.ContainsKey(group) && !canShard)
            throw new OrleansConfigurationException(
                $"{provider} names the shard set '{group}'. Clustering and streams of state changes cannot use a shard "
                + "set. Use a group.");
        string[] groups = [ReplicationGroups.Default, .. options.Groups, .. canShard ? options.Shards.Keys : []];
        if (!groups.Contains(group, StringComparer.Ordinal))
        {
            throw new OrleansConfigurationException(
                $"{provider} names group '{group}', which this silo does not have. Add it to {nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Groups)} "
                + $"on every silo, or name one of: {string.Join(", ", groups)}.");
        }
    }
}
