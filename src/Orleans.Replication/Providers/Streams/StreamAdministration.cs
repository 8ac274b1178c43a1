using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Streams.Delivering;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <inheritdoc cref="IStreamAdministration"/>
internal sealed class StreamAdministration(IServiceProvider services) : IStreamAdministration
{
    /// <summary>Short, because a health probe may wait for it.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromMilliseconds(750);

    private static readonly TimeSpan MaxSkipWait = TimeSpan.FromSeconds(5);

    /// <summary>Adds what operators see of a provider.</summary>
    public static void AddTo(IServiceCollection services, string name)
    {
        services.TryAddSingleton<StreamAdministration>();
        services.TryAddSingleton<IStreamAdministration>(all => all.GetRequiredService<StreamAdministration>());
        services.AddKeyedSingleton(name, (all, _) => new DeliveryStatus(name, Logs(all).Time, Logger(all)));
        services.AddKeyedSingleton(name, (all, _) => new DeliveryWatch(
            Logs(all), all.GetRequiredKeyedService<DeliveryStatus>(name), all.GetRequiredService<LifecycleLoops>(), Logs(all).Time,
            Logger(all)));
        services.AddSingleton(all => all.GetRequiredKeyedService<DeliveryWatch>(name));
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(all => all.GetRequiredKeyedService<DeliveryWatch>(name));

        EventLogs Logs(IServiceProvider all) => all.GetRequiredKeyedService<EventLogs>(name);

        static ILogger Logger(IServiceProvider all) =>
            all.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RaftStreamAdapter).WithPrintableText();
    }

    /// <summary>Returns the part of this silo.</summary>
    public StreamsReply DescribeLocal() => new() { Providers = { services.GetServices<DeliveryWatch>().Select(watch => watch.Describe()) } };

    /// <inheritdoc/>
    public async Task<StreamsReply> DescribeAsync(CancellationToken cancellationToken)
    {
        var others = services.GetRequiredService<ISiloStatusOracle>().CurrentStatus != SiloStatus.Active ? []
            : await services.GetRequiredService<StreamSilos>().AskOthersAsync(silo => silo.Report(), MaxWait)
                .WaitAsync(cancellationToken).ConfigureAwait(false);
        var providers =
            from reply in others.Where(one => one.HasAnswered).Select(one => StreamsReply.Parser.ParseFrom(one.Answer)).Append(DescribeLocal())
            from provider in reply.Providers
            group provider by provider.Name into parts
            select new StreamProviderStatus
            {
                Name = parts.Key,
                OldestSeconds = parts.Max(part => part.OldestSeconds),
                Skipped = parts.Sum(part => part.Skipped),
                AwaitedClasses = { parts.SelectMany(part => part.AwaitedClasses).Distinct().Order(StringComparer.Ordinal) },
                Alarms = { parts.SelectMany(part => part.Alarms).Distinct().Order(StringComparer.Ordinal) },
            };
        return new()
        {
            Providers = { providers.OrderBy(provider => provider.Name, StringComparer.Ordinal) },
            SilentSilos = { others.Where(one => !one.HasAnswered).Select(one => one.Silo.ToString()) },
        };
    }

    /// <inheritdoc/>
    public async Task ReleaseAsync(string provider, string grainClass, CancellationToken cancellationToken)
    {
        var classes = services.GetKeyedService<SubscriberClasses>(provider) ?? throw Unknown(provider);
        if (string.IsNullOrWhiteSpace(grainClass))
            throw new ArgumentException("The grain class is empty. 'orleans-replication streams' lists the awaited classes.");
        if (services.GetRequiredService<ISiloStatusOracle>().CurrentStatus != SiloStatus.Active)
            throw new ReplicationUnavailableException("This silo is starting or stopping, and may not know the classes of the others.");

        var (type, all) = (GrainType.Create(grainClass), await DescribeAsync(cancellationToken).ConfigureAwait(false));
        var awaited = all.Providers.First(one => one.Name == provider).AwaitedClasses;
        if (classes.Current.IsAbsent(type) && !classes.IsKnown(type) && !awaited.Contains(grainClass))
        {
            var text = $"Stream provider '{provider}' knows no subscriber class '{grainClass}'. It waits for {List(awaited)}. Nothing was changed.";
            throw all.SilentSilos.Count == 0
                ? new ArgumentException(text)
                : new ReplicationUnavailableException($"{text} Retry, because these silos did not answer: {List(all.SilentSilos)}.");
        }

        try
        {
            await classes.ReleaseAsync(type, cancellationToken).ConfigureAwait(false);
        }
        catch (InvalidOperationException error) when (error is not ObjectDisposedException)
        {
            throw new RpcException(FailureKind.Rejected, error.Message);
        }
    }

    /// <inheritdoc/>
    public async Task<SkipEventsReply> SkipAsync(SkipEventsRequest request, CancellationToken cancellationToken)
    {
        if (services.GetKeyedService<DeliveryStatus>(request.Provider) is null)
            throw Unknown(request.Provider);
        if (services.GetRequiredService<ISiloStatusOracle>().CurrentStatus != SiloStatus.Active)
            throw new ReplicationUnavailableException("This silo is starting or stopping, and cannot ask the others.");

        var found = await AskAllAsync(new(request) { OnlyFinds = true }, cancellationToken).ConfigureAwait(false);
        var streams = found.Events.Select(one => one.Stream).Distinct().Order(StringComparer.Ordinal).ToList();
        if (streams.Count > 1 && !request.All)
        {
            throw new ArgumentException(
                $"Subscriber '{request.Subscriber}' fails in {streams.Count} streams, such as {List(streams.Take(10))}. "
                + "Name one with --stream, or add --all. Nothing was changed.");
        }

        // The subscriber may have accepted its event meanwhile. The order must not hit the next one.
        var order = new SkipEventsRequest(request) { OnlyFinds = false };
        if (!request.All && found.Events.MinBy(one => one.SequenceNumber) is { } first)
        {
            order.Stream = first.Stream;
            order.SequenceNumber = first.SequenceNumber;
        }

        var skipped = streams.Count == 0 ? found : await AskAllAsync(order, cancellationToken).ConfigureAwait(false);
        if (skipped.Events.Count > 0)
            return skipped;
        var text = $"No delivery of stream provider '{request.Provider}' to '{request.Subscriber}' fails at present"
            + (request.Stream.Length > 0 ? $" in stream '{request.Stream}'." : ".");
        throw skipped.SilentSilos.Count == 0
            ? new RpcException(FailureKind.Rejected, $"{text} Nothing was changed.")
            : new ReplicationUnavailableException(
                $"{text} But these silos did not answer: {List(skipped.SilentSilos)}. Check 'streams' before you retry.");
    }

    /// <summary>Finds the failing deliveries of this silo that a request names, and passes the order on to them.</summary>
    public SkipEventsReply SkipLocal(SkipEventsRequest request)
    {
        var reply = new SkipEventsReply();
        foreach (var delivery in services.GetKeyedService<DeliveryStatus>(request.Provider)?.Failing.List() ?? [])
        {
            var failing = new FailingEvent { Stream = delivery.Stream.ToString(), SequenceNumber = delivery.Position };
            if (delivery.Subscriber.ToString() != request.Subscriber || (request.Stream.Length > 0 && request.Stream != failing.Stream)
                || !(request.OnlyFinds || request.All || request.SequenceNumber == delivery.Position))
                continue;
            reply.Events.Add(failing);
            if (!request.OnlyFinds)
                delivery.Skip(request.All ? SkipOrder.All : SkipOrder.One);
        }

        return reply;
    }

    private async Task<SkipEventsReply> AskAllAsync(SkipEventsRequest request, CancellationToken cancellationToken)
    {
        var others = await services.GetRequiredService<StreamSilos>().AskOthersAsync(silo => silo.Skip(request.ToByteArray()), MaxSkipWait)
            .WaitAsync(cancellationToken).ConfigureAwait(false);
        var reply = SkipLocal(request);
        reply.Events.AddRange(others.Where(one => one.HasAnswered).SelectMany(one => SkipEventsReply.Parser.ParseFrom(one.Answer).Events));
        reply.SilentSilos.AddRange(others.Where(one => !one.HasAnswered).Select(one => one.Silo.ToString()));
        return reply;
    }

    private ArgumentException Unknown(string provider) =>
        new($"This silo has no stream provider '{provider}'. It has {List(DescribeLocal().Providers.Select(one => one.Name))}.");

    private static string List(IEnumerable<string> names) => string.Join(", ", names.Select(name => $"'{name}'").DefaultIfEmpty("none"));
}
