using Orleans.Configuration;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Validates the options before the silo starts.</summary>
internal sealed class RaftStreamOptionsValidator(RaftStreamOptions options, string name) : IConfigurationValidator
{
    private const int MaxQueues = 256;
    private const int MinQueueBytes = 1 << 10;
    private static readonly TimeSpan MinRetention = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MinInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxInterval = TimeSpan.FromMinutes(10);

    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        if (options.Queues is < 1 or > MaxQueues)
            throw Invalid(nameof(options.Queues), $"is {options.Queues}, but must be from 1 to {MaxQueues}");
        if (options.CheckpointInterval < MinInterval || options.CheckpointInterval > MaxInterval)
            throw Invalid(nameof(options.CheckpointInterval), $"is {options.CheckpointInterval}, but must be from {MinInterval} to {MaxInterval}");
        if (options.Retention < MinRetention)
            throw Invalid(nameof(options.Retention), $"is {options.Retention}, but must be at least {MinRetention}");
        if (options.MaxQueueBytes < MinQueueBytes)
            throw Invalid(nameof(options.MaxQueueBytes), $"is {options.MaxQueueBytes}, but must be at least {MinQueueBytes}");
    }

    private OrleansConfigurationException Invalid(string option, string why) =>
        new($"Invalid configuration for stream provider '{name}'. {nameof(RaftStreamOptions)}.{option} {why}.");
}
