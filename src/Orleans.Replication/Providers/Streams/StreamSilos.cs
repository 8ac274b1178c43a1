using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.CodeGeneration;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;
using Orleans.Runtime.Services;
using Orleans.Serialization.Invocation;
using Orleans.Services;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Calls the other silos about streams. It uses Orleans' connections, so it reaches those without a replica.</summary>
internal sealed class StreamSilos(
    IServiceProvider services, ISiloStatusOracle silos, IClusterManifestProvider manifests, TimeProvider time)
    : GrainServiceClient<IStreamSilo>(services)
{
    private static readonly Announcement Answers = new("replication-stream-silo");

    /// <summary>True if the cluster has another silo, running or not.</summary>
    public bool HasHadOthers => silos.GetApproximateSiloStatuses().Keys.Any(silo => !silo.Endpoint.Equals(silos.SiloAddress.Endpoint));

    public static void AddTo(IServiceCollection services)
    {
        if (services.All(service => service.ServiceType != typeof(StreamSilos)))
            services.AddSingleton<StreamSilos>().AddSingleton<IGrainPropertiesProvider>(Answers).AddGrainService<StreamSilo>();
    }

    public IStreamSilo Of(SiloAddress silo) => GetGrainService(silo);

    public bool IsActive(SiloAddress silo) => silos.GetApproximateSiloStatus(silo) == SiloStatus.Active;

    /// <summary>Asks all at once, and never fails. Leaves out silos of earlier releases.</summary>
    public Task<(SiloAddress Silo, bool HasAnswered, T? Answer)[]> AskOthersAsync<T>(Func<IStreamSilo, Task<T>> ask, TimeSpan patience)
    {
        return Task.WhenAll(silos.GetApproximateSiloStatuses(onlyActive: true).Keys.Where(IsAsked).Select(AskAsync));

        async Task<(SiloAddress, bool, T?)> AskAsync(SiloAddress silo)
        {
            var asking = ask(Of(silo));
            asking.Ignore();
            await ((Task)asking).WaitAsync(patience, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return asking.IsCompletedSuccessfully ? (silo, true, await asking.ConfigureAwait(false)) : (silo, false, default);
        }
    }

    /// <summary>False for a silo that is known to run an earlier release.</summary>
    public bool CanAnswer(SiloAddress silo) => Answers.MayBeMadeBy(silo, manifests);

    private bool IsAsked(SiloAddress silo) => !silo.Equals(silos.SiloAddress) && CanAnswer(silo);
}

/// <summary>Answers <see cref="StreamSilos"/> of other silos. Its full name is its address, so it must not change.</summary>
[Alias("Orleans.Replication.IStreamSilo")]
internal interface IStreamSilo : IGrainService
{
    /// <summary>Returns the encoded result of <see cref="StreamAdministration.DescribeLocal"/>.</summary>
    [Alias("Report")]
    Task<byte[]> Report();

    /// <inheritdoc cref="Outages.RefusesWrites"/>
    [Alias("RefusesWrites")]
    Task<bool> RefusesWrites();

    /// <inheritdoc cref="ReplicatedSubscribers.Owns"/>
    [Alias("Owns")]
    Task<bool> Owns(GrainId grain, GuidId subscription);

    /// <summary>Repeats the request of an agent on this silo, if the activation there still owns the subscription.</summary>
    [Alias("Forward")]
    Task<(bool IsOwner, object? Result)> Forward(GrainId grain, GuidId subscription, object request);
}

/// <inheritdoc cref="IStreamSilo"/>
[Alias("Orleans.Replication.StreamSilo")]
internal sealed class StreamSilo(GrainId id, Silo silo, ILoggerFactory loggers, ReplicatedSubscribers subscribers, IServiceProvider services)
    : GrainService(id, silo, loggers), IStreamSilo
{
    public Task<byte[]> Report() => Task.FromResult(services.GetService<StreamAdministration>()?.DescribeLocal().ToByteArray() ?? []);

    public Task<bool> RefusesWrites() => Task.FromResult(services.GetRequiredService<Outages>().RefusesWrites());

    public Task<bool> Owns(GrainId grain, GuidId subscription) => Task.FromResult(subscribers.Owns(grain, subscription));

    public async Task<(bool IsOwner, object? Result)> Forward(GrainId grain, GuidId subscription, object request)
    {
        if (!subscribers.Owns(grain, subscription))
            return (false, null);
        var (runtime, call) = (services.GetRequiredService<IGrainReferenceRuntime>(), (IInvokable)request);
        var target = (GrainReference)runtime.Cast(services.GetRequiredService<IGrainFactory>().GetGrain(grain), call.GetInterfaceType());
        return (true, await runtime.InvokeMethodAsync<object>(target, call, InvokeMethodOptions.None).ConfigureAwait(true));
    }
}
