using Orleans.Replication;
using Orleans.Storage;

namespace Orleans.Configuration;

/// <summary>Options for transactional states in a Raft group.</summary>
public sealed class RaftTransactionalStateOptions : IStorageProviderSerializerOptions
{
    /// <summary>
    /// The group that stores the states. Several providers can use the same group, because the name of the provider is part of every
    /// key. Default: <c>"default"</c>.
    /// </summary>
    public string Group { get; set; } = ReplicationGroups.Default;

    /// <summary>
    /// Serializes the states. Default: the serializer that is registered with the provider's name, or else the one without a name, which is
    /// Orleans' JSON serializer.
    /// </summary>
    public IGrainStorageSerializer GrainStorageSerializer { get; set; } = null!;
}
