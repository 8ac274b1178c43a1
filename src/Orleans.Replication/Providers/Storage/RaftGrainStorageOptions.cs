using Orleans.Replication;
using Orleans.Storage;

namespace Orleans.Configuration;

/// <summary>Options for grain storage in a Raft group.</summary>
public sealed class RaftGrainStorageOptions : IStorageProviderSerializerOptions
{
    /// <summary>
    /// The group that stores the records. Several providers can use the same group, because the name of the provider is part of every
    /// key. Default: <c>"default"</c>.
    /// </summary>
    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>
    /// Whether clearing a state deletes its record. False keeps a small tombstone with a new etag. True deletes the record and its key; the next write then needs no etag, like the first write of a
    /// state. In both cases, a write with a stale etag is refused. Default: false.
    /// </summary>
    public bool DeleteStateOnClear { get; set; }

    /// <summary>
    /// Serializes the states. Default: the serializer that is registered with the provider's name, or else the one without a name, which is
    /// Orleans' JSON serializer.
    /// </summary>
    public IGrainStorageSerializer GrainStorageSerializer { get; set; } = null!;
}
