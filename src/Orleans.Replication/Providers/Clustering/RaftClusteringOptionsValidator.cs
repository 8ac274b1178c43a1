using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Providers.Clustering.Membership;

namespace Orleans.Replication.Providers.Clustering;

/// <summary>Validates the options before the silo starts.</summary>
internal sealed class RaftClusteringOptionsValidator(IOptions<ClusterOptions> cluster) : IConfigurationValidator
{
    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        const int maxClusterIdCharacters = 1024;
        if (cluster.Value.ClusterId is not { Length: > 0 and <= maxClusterIdCharacters })
        {
            throw new OrleansConfigurationException(
                $"Invalid configuration for {nameof(RaftMembershipTable)}. {nameof(ClusterOptions)}.{nameof(ClusterOptions.ClusterId)} must have 1 to "
                + $"{maxClusterIdCharacters} characters.");
        }
    }
}
