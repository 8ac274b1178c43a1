using System.ComponentModel;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Replication;
using Orleans.Replication.Raft;

namespace Orleans.Configuration;

public sealed partial record RaftReplicationOptions
{
    /// <summary>
    /// The version of the operations in this silo's code: 1 or more. Default: 1. While this silo leads a group, its
    /// value is <see cref="OperationContext.Version"/> and decides about <see cref="SinceVersionAttribute"/>. The leader
    /// does not wait for other silos. So deploy new code to all silos first, and raise the value in a second round.
    /// </summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public int OperationsVersion { get; set; } = 1;

    /// <summary>The former name of <see cref="RaftOptions.LogSegmentBytes"/>.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public int LogChunkBytes
    {
        get => LogSegmentBytes;
        set
        {
            // The configuration binder writes the current value back to every property, also without a setting.
            HasLogChunkBytes |= value != LogSegmentBytes;
            LogSegmentBytes = value;
        }
    }

    /// <summary>True if a value was changed through <see cref="LogChunkBytes"/>.</summary>
    internal bool HasLogChunkBytes { get; private set; }
}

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
