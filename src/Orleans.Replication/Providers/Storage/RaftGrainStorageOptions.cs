using Orleans.Replication;
using Orleans.Replication.ProviderSupport;
using Orleans.Storage;

namespace Orleans.Configuration;

/// <summary>Options for grain storage in a Raft group.</summary>
public sealed class RaftGrainStorageOptions : IStorageProviderSerializerOptions, ISerializerChoice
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

    /// <summary>
    /// Whether the states are stored with Orleans' binary serializer. It is faster than JSON, and keeps more values as they were.
    /// Each member needs an <c>[Id]</c>. Set it on all silos, and only for a provider without data: it cannot read JSON.
    /// If <see cref="GrainStorageSerializer"/> is set to another serializer too, the silo does not start. Default: false.
    /// </summary>
    public bool UseBinarySerializer { get; set; }
}
