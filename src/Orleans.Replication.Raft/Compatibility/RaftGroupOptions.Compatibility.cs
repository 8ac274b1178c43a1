using System.ComponentModel;

namespace Orleans.Replication.Raft;

/// <content>Options that only programs of the first release use.</content>
public sealed partial record RaftGroupOptions
{
    /// <summary>Another name of <see cref="RaftOptions.LogSegmentBytes"/>.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public int LogChunkBytes
    {
        get => LogSegmentBytes;
        init => LogSegmentBytes = value;
    }

    /// <summary>
    /// The version of this member's tables, as <see cref="RaftGroup.GetStateMachineVersionsAsync"/> reports it. The group
    /// does not use the number. Default: 0, no version; not negative.
    /// </summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public int StateMachineVersion { get; init; }
}
