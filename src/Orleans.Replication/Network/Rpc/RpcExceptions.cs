// Orleans sends the full name of an exception to other silos, so these types keep the namespace of the releases.
namespace Orleans.Replication.Rpc;

/// <summary>This silo has no replica of the shard, or its replica is not in service. Nothing was written.</summary>
internal sealed class ReplicaElsewhereException(string message, IEnumerable<string> silos) : ReplicationUnavailableException(message)
{
    /// <summary>The addresses of the silos that should have a replica, each with its peer id.</summary>
    public IReadOnlyList<string> Silos { get; } = [.. silos];
}

/// <summary>The silo refuses this process, or does not offer the service to it. It has received no request.</summary>
internal sealed class ServiceRefusedException(string message, Exception innerException) : IOException(message, innerException);
