using Orleans.Replication;
using Orleans.Replication.ProviderSupport;
using Orleans.Storage;

namespace Orleans.Configuration;

/// <summary>Options for the journals of journaled grains in a Raft group.</summary>
public sealed class RaftLogConsistencyOptions : IStorageProviderSerializerOptions, ISerializerChoice
{
    /// <summary>
    /// The group that stores the journals. Several providers can use the same group, because the name of the provider is part of every
    /// key. Default: <c>"default"</c>.
    /// </summary>
    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>
    /// Serializes the events. Default: the serializer that is registered with the provider's name, or else the one without a name, which is
    /// Orleans' JSON serializer.
    /// </summary>
    public IGrainStorageSerializer GrainStorageSerializer { get; set; } = null!;

    /// <summary>
    /// Whether the events are stored with Orleans' binary serializer. It is faster than JSON, and keeps more values as they were.
    /// Each member needs an <c>[Id]</c>. Set it on all silos, and only for a provider without data: it cannot read JSON.
    /// If <see cref="GrainStorageSerializer"/> is set to another serializer too, the silo does not start. Default: false.
    /// </summary>
    public bool UseBinarySerializer { get; set; }
}
