using Orleans.Replication;
using Orleans.Storage;

namespace Orleans.Configuration;

/// <summary>Options for the journals of journaled grains in a Raft group.</summary>
public sealed class RaftLogConsistencyOptions : IStorageProviderSerializerOptions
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
}
