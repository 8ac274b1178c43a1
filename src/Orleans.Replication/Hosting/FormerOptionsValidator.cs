using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;

namespace Orleans.Replication.Hosting;

/// <summary>Checks the options of the first release at the start, and logs one line for each that is used.</summary>
internal sealed partial class FormerOptionsValidator(
    IOptions<RaftReplicationOptions> options, ILogger<RaftReplicationOptions> logger, IConfiguration? configuration = null)
    : IConfigurationValidator
{
    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        var value = options.Value;
        if (value.OperationsVersion < 1)
        {
            throw new ReplicationConfigurationException(
                $"{nameof(RaftReplicationOptions)}.{nameof(value.OperationsVersion)} is {value.OperationsVersion}. Write 1 or more.");
        }

        if (value.OperationsVersion > 1 || IsConfigured(nameof(value.OperationsVersion)))
            LogOperationsVersion(value.OperationsVersion);
        if (value.HasLogChunkBytes || IsConfigured(nameof(value.LogChunkBytes)))
            LogChunkBytes(value.LogSegmentBytes);
    }

    private bool IsConfigured(string name) => configuration?[$"{RaftReplicationOptions.ConfigurationSection}:{name}"] is not null;

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "The option OperationsVersion is {Version}. It applies as soon as this silo leads a group, and no longer "
            + "waits for the other silos. Raise it only after every silo has the new code.")]
    private partial void LogOperationsVersion(int version);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The option LogChunkBytes is now named LogSegmentBytes. Its value is {Bytes}.")]
    private partial void LogChunkBytes(int bytes);
}
