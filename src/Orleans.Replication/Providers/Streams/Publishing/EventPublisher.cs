using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Publishing;

/// <summary>Stores the events that are published through this silo, for one provider. Thread-safe.</summary>
internal sealed class EventPublisher(EventLogs logs, SubscriberClasses classes)
{
    private readonly ConcurrentDictionary<int, EventWriter> _writers = [];
    private volatile int _count;

    /// <summary>True if so many events wait for one log that further ones are refused soon.</summary>
    public bool IsBusy => _writers.Values.Any(writer => writer.IsBusy);

    public static void AddTo(IServiceCollection services, string name) => services
        .AddKeyedSingleton(name, (all, _) => new EventPublisher(
            all.GetRequiredKeyedService<EventLogs>(name), all.GetRequiredKeyedService<SubscriberClasses>(name)))
        .AddSingleton(all => all.GetRequiredKeyedService<EventPublisher>(name));

    /// <summary>Appends an encoded <see cref="EventBatch"/>, and waits until a majority has it.</summary>
    public async Task PublishAsync(StreamId stream, byte[] item)
    {
        if (logs.HasStates && StateStreams.TryGetState(stream, out _, out _))
        {
            throw new InvalidOperationException(
                $"Stream {stream} of provider '{logs.Provider}' contains the changes of a replicated "
                + $"state, because its namespace has a '/'. Change the state, use another namespace, or set "
                + $"{nameof(RaftStreamOptions)}.{nameof(RaftStreamOptions.StateChanges)} to false.");
        }

        if (classes.Current.FindMisfit(stream) is { } misfit)
            throw misfit;
        if (_count == 0)
            _count = await CreateAsync().ConfigureAwait(false);
        var writer = _writers.GetOrAdd(
            EventLogs.NumberOf(stream, _count), static (number, logs) => new(logs.Open(number), logs.Rules), logs);
        await writer.AppendAsync(stream, item).ConfigureAwait(false);
    }

    /// <summary>Returns the number of logs. The first event of a provider stores it.</summary>
    private async Task<int> CreateAsync()
    {
        if (await logs.CountAsync(ReadConsistency.Stale, CancellationToken.None).ConfigureAwait(false) is > 0 and var known)
            return known;
        await EventLogs.FixCountAsync(logs.Layout, logs.Options.Queues, CancellationToken.None).ConfigureAwait(false);
        return await logs.CountAsync(ReadConsistency.Linearizable, CancellationToken.None).ConfigureAwait(
            false) is > 0 and var count
            ? count
            : throw new ReplicationUnavailableException(
                $"The queues of stream provider '{logs.Provider}' were deleted. Nothing was published.");
    }
}
