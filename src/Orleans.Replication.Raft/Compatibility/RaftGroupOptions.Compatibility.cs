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
}
