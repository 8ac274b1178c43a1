using Orleans.Replication.Providers.Streams.Delivering;
using Orleans.Runtime;
using Orleans.Services;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Answers <see cref="StreamSilos"/> of other silos. Its full name is its address, so it must not change.</summary>
[Alias("Orleans.Replication.IStreamSilo")]
internal interface IStreamSilo : IGrainService
{
    /// <summary>Returns the encoded result of <see cref="StreamAdministration.DescribeLocal"/>.</summary>
    [Alias("Report")]
    Task<byte[]> Report();

    /// <summary>Runs <see cref="StreamAdministration.SkipLocal"/>, with an encoded request and result.</summary>
    [Alias("Skip")]
    Task<byte[]> Skip(byte[] request);

    /// <inheritdoc cref="Outages.RefusesWrites"/>
    [Alias("RefusesWrites")]
    Task<bool> RefusesWrites();

    /// <inheritdoc cref="Outages.IsBusy"/>
    [Alias("IsBusy")]
    Task<bool> IsBusy();

    /// <inheritdoc cref="StateRewinds.OfferAsync"/>
    [Alias("OfferRewind")]
    Task<bool> OfferRewind(QualifiedStreamId stream, GuidId subscription, object start);

    /// <inheritdoc cref="OutdatedSubscribers.IsAtWork"/>
    [Alias("IsAtWork")]
    Task<bool> IsAtWork(GrainId grain);

    /// <inheritdoc cref="MissingObservers.FindObservedAsync"/>
    [Alias("FindObserved")]
    Task<Guid[]> FindObserved((GrainId Grain, Guid Subscription)[] asked);

    /// <inheritdoc cref="ReplicatedSubscribers.Owns"/>
    [Alias("Owns")]
    Task<bool> Owns(GrainId grain, GuidId subscription);

    /// <summary>Repeats the request of an agent on this silo, if the activation there still owns the subscription.</summary>
    [Alias("Forward")]
    Task<(bool IsOwner, object? Result)> Forward(GrainId grain, GuidId subscription, object request);
}
