using System.ComponentModel;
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
