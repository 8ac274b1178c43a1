using Microsoft.Extensions.Options;
using Orleans.Configuration;

namespace Orleans.Replication.Providers.Reminders;

/// <summary>Validates the options before the silo starts.</summary>
internal sealed class RaftReminderOptionsValidator(IOptions<ClusterOptions> cluster) : IConfigurationValidator
{
    private const int MaxServiceIdCharacters = 1024;

    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        if (cluster.Value.ServiceId is not { Length: > 0 and <= MaxServiceIdCharacters })
        {
            throw new OrleansConfigurationException(
                $"Invalid configuration for {nameof(RaftReminderTable)}. {nameof(ClusterOptions)}.{nameof(ClusterOptions.ServiceId)} must have 1 to "
                + $"{MaxServiceIdCharacters} characters.");
        }
    }
}
