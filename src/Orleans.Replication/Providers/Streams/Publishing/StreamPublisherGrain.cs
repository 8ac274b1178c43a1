using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Publishes for Orleans clients, so that they need no access to the groups. The key is the provider's name.</summary>
[Alias("Orleans.Replication.IStreamPublisherGrain")]
internal interface IStreamPublisherGrain : IGrainWithStringKey
{
    /// <inheritdoc cref="EventPublisher.PublishAsync"/>
    [Alias("Publish")]
    Task PublishAsync([Immutable] byte[] item);
}

/// <inheritdoc cref="IStreamPublisherGrain"/>
[StatelessWorker(1), Reentrant, GrainType("orleans-replication-stream-publisher")]
internal sealed class StreamPublisherGrain(Serializer serializer) : Grain, IStreamPublisherGrain
{
    /// <inheritdoc/>
    public Task PublishAsync(byte[] item)
    {
        var publisher = ServiceProvider.GetKeyedService<EventPublisher>(this.GetPrimaryKeyString())
            ?? throw new ReplicationConfigurationException(
            $"The silo has no stream provider '{this.GetPrimaryKeyString()}'. Nothing was published. Add it to all silos with AddRaftStreams().");

        // Also refuses a batch that this silo cannot read. It would hide the later batches of its item.
        return publisher.PublishAsync(EventBatch.Decode(0, item, serializer).StreamId, item);
    }
}
