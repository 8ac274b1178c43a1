using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.CodeGeneration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Providers.Streams.Delivering;
using Orleans.Runtime;
using Orleans.Serialization.Invocation;

namespace Orleans.Replication.Providers.Streams;

/// <inheritdoc cref="IStreamSilo"/>
[Alias("Orleans.Replication.StreamSilo")]
internal sealed class StreamSilo(
    GrainId id, Silo silo, ILoggerFactory loggers, ReplicatedSubscribers subscribers, IServiceProvider services)
    : GrainService(id, silo, loggers), IStreamSilo
{
    public Task<byte[]> Report() =>
        Task.FromResult(services.GetService<StreamAdministration>()?.DescribeLocal().ToByteArray() ?? []);

    public Task<byte[]> Skip(byte[] request) => Task.FromResult(
        services.GetService<StreamAdministration>()?.SkipLocal(SkipEventsRequest.Parser.ParseFrom(request)).ToByteArray() ?? []);

    public Task<bool> RefusesWrites() => Task.FromResult(services.GetRequiredService<Outages>().RefusesWrites());

    public Task<bool> IsBusy() => Task.FromResult(services.GetRequiredService<Outages>().IsBusy());

    public Task<bool> OfferRewind(QualifiedStreamId stream, GuidId subscription, object start) =>
        services.GetRequiredService<StateRewinds>().OfferAsync(new(stream, subscription, start));

    public Task<bool> IsAtWork(GrainId grain) =>
        Task.FromResult(services.GetRequiredService<OutdatedSubscribers>().IsAtWork(grain));

    public Task<Guid[]> FindObserved((GrainId Grain, Guid Subscription)[] asked) =>
        services.GetRequiredService<MissingObservers>().FindObservedAsync(asked);

    public Task<bool> Owns(GrainId grain, GuidId subscription) => Task.FromResult(subscribers.Owns(grain, subscription));

    public async Task<(bool IsOwner, object? Result)> Forward(GrainId grain, GuidId subscription, object request)
    {
        if (!subscribers.Owns(grain, subscription))
            return (false, null);
        var (runtime, call) = (services.GetRequiredService<IGrainReferenceRuntime>(), (IInvokable)request);
        var target = (GrainReference)runtime.Cast(
            services.GetRequiredService<IGrainFactory>().GetGrain(grain), call.GetInterfaceType());
        return (true, await runtime.InvokeMethodAsync<object>(target, call, InvokeMethodOptions.None).ConfigureAwait(true));
    }
}
