using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Publishes for Orleans clients, so that they need no access to the groups. The key is the provider's name.</summary>
[Alias("Orleans.Replication.IStreamPublisherGrain")]
internal interface IStreamPublisherGrain : IGrainWithStringKey
{
    /// <inheritdoc cref="EventLogs.PublishAsync"/>
    [Alias("Publish")]
    Task PublishAsync(StreamId stream, [Immutable] byte[] item);
}

/// <inheritdoc cref="IStreamPublisherGrain"/>
[StatelessWorker(1), Reentrant, GrainType("orleans-replication-stream-publisher")]
internal sealed class StreamPublisherGrain : Grain, IStreamPublisherGrain
{
    /// <inheritdoc/>
    public Task PublishAsync(StreamId stream, byte[] item) =>
        ServiceProvider.GetKeyedService<EventLogs>(this.GetPrimaryKeyString())?.PublishAsync(stream, item)
        ?? throw new ReplicationConfigurationException(
            $"The silo has no stream provider '{this.GetPrimaryKeyString()}'. Nothing was published. Add it to all silos with AddRaftStreams().");
}
