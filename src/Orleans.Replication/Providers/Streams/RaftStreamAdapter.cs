using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Streams.Delivering;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Publishing;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Publishes the events of a provider, and creates its queues on this silo. A client has no queues.</summary>
internal sealed partial class RaftStreamAdapter(string name, IStreamQueueMapper mapper, RaftStreamOptions options, IServiceProvider services) : IQueueAdapter, IQueueAdapterCache
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(200);

    private readonly ConcurrentDictionary<QueueId, StreamQueue> _queues = [];
    private readonly Serializer _serializer = services.GetRequiredService<Serializer>();
    private readonly WriteChecks _checks = services.GetRequiredService<WriteChecks>();

    /// <summary>Null on a client.</summary>
    private readonly EventLogs? _logs = services.GetKeyedService<EventLogs>(name);
    private readonly EventPublisher? _publisher = services.GetKeyedService<EventPublisher>(name);
    private readonly ILogger _logger =
        services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RaftStreamAdapter).WithPrintableText();

    /// <inheritdoc/>
    public string Name => name;

    /// <inheritdoc/>
    public bool IsRewindable => true;

    /// <inheritdoc/>
    public StreamProviderDirection Direction => StreamProviderDirection.ReadWrite;

    private RaftGroup Group => services.GetRequiredService<IReplicationHost>().GetGroup(options.Group);

    /// <summary>
    /// Saves the start position of the streams of a new provider, before the first silo serves calls. From then on, every change of a state is an event. Waits for a majority of the group.
    /// </summary>
    public async Task BeginAsync(CancellationToken cancellationToken)
    {
        if (_logs is not { HasStates: true })
            return;
        var states = DataNames.Of(DataNames.States, options.Group);
        if (CatalogTable.ReadLocal(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default)).Find(states) is { } entry
            && (entry.Places[0] != options.Group || entry.Move is { IsActive: true }))
        {
            throw new ReplicationConfigurationException(
                $"Stream provider '{name}' would publish no state changes, because '{states}' has left the group "
                + $"'{options.Group}', or is being moved. "
                + $"Set its StateChanges to false, or run: orleans-replication move {states} --to {options.Group} --at ADDRESS");
        }

        while (true)
        {
            try
            {
                await new StreamPositions(name, options.Queues, Group).BeginAsync(mapper.GetAllQueues(), cancellationToken).ConfigureAwait(false);
                return;
            }
            catch (RaftException error)
            {
                LogWaiting(error, name, options.Group);
                await Task.Delay(RetryDelay, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <inheritdoc/>
    /// <remarks>Ignores the token: the log gives each event its own.</remarks>
    public Task QueueMessageBatchAsync<T>(
        StreamId streamId, IEnumerable<T> events, StreamSequenceToken? token, Dictionary<string, object>? requestContext)
    {
        ArgumentNullException.ThrowIfNull(events);
        var item = EventBatch.Encode(streamId, events, requestContext, _serializer, _checks);
        return _publisher?.PublishAsync(streamId, item)
            ?? services.GetRequiredService<IGrainFactory>().GetGrain<IStreamPublisherGrain>(name).PublishAsync(item);
    }

    /// <inheritdoc/>
    public IQueueCache CreateQueueCache(QueueId queueId)
    {
        var logs = _logs!;
        var queue = new StreamQueue(queueId, logs, logs.HasStates ? CreateHistory(queueId, logs) : null, services, _logger);

        // This is a turn of the agent. The DeliveryFilter recognizes its calls by the component.
        services.GetRequiredService<IGrainContextAccessor>().GrainContext.SetComponent(queue);
        return _queues[queueId] = queue;
    }

    /// <inheritdoc/>
    /// <remarks>An agent creates its cache before its receiver.</remarks>
    public IQueueAdapterReceiver CreateReceiver(QueueId queueId) =>
        _queues.TryRemove(queueId, out var queue) ? queue : throw new InvalidOperationException($"Queue {queueId} has no cache.");

    private (HistoryCache, HistoryReceiver) CreateHistory(QueueId queueId, EventLogs logs)
    {
        var cache = new HistoryCache(Group, services);
        var logger =
            services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.HistoryReceiver).WithPrintableText();

        // Another number of queues divides the states in another way.
        var leads = logs.Open(FormattableString.Invariant($"lead-of-states-{queueId.GetNumericId()}-of-{options.Queues}"));
        var status = services.GetRequiredKeyedService<DeliveryStatus>(name);
        var progress = new Progress(new(leads), rewinds: null, status, options.CheckpointInterval, logs.Time, logger);
        return (cache, new(name, queueId, mapper, Group, cache, progress, options, logger));
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "The streams of provider '{Provider}' cannot start yet, because group '{Group}' is unavailable. Retrying.")]
    private partial void LogWaiting(Exception error, string provider, string group);
}

/// <summary>Creates a stream provider, on a silo or a client.</summary>
internal sealed class RaftStreamAdapterFactory : IQueueAdapterFactory
{
    private readonly HashRingBasedStreamQueueMapper _mapper;
    private readonly RaftStreamAdapter _adapter;
    private readonly DeliveryFailures _failures;

    private RaftStreamAdapterFactory(string name, RaftStreamOptions options, IServiceProvider services)
    {
        _mapper = new HashRingBasedStreamQueueMapper(new HashRingStreamQueueMapperOptions { TotalQueueCount = options.Queues }, name);
        _adapter = new RaftStreamAdapter(name, _mapper, options, services);
        _failures = new(services);
    }

    public static RaftStreamAdapterFactory Create(IServiceProvider services, string name) =>
        new(name, services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(name), services);

    /// <summary>Adds what silos and clients need for a provider. Its options are validated and logged at startup.</summary>
    public static void AddOptions(IServiceCollection services, string name, Action<RaftStreamOptions>? configureOptions)
    {
        services.TryAddSingleton<UnknownEvents>();
        services.AddWriteChecks();
        services.AddOptions<RaftStreamOptions>(name).Configure(configureOptions ?? (_ => { }));
        services.ConfigureNamedOptionForLogging<RaftStreamOptions>(name);
        services.AddTransient<IConfigurationValidator>(provider =>
            new RaftStreamOptionsValidator(provider.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(name), name));
    }

    /// <inheritdoc/>
    public Task<IQueueAdapter> CreateAdapter() => CreateAdapter(CancellationToken.None);

    /// <inheritdoc/>
    public async Task<IQueueAdapter> CreateAdapter(CancellationToken cancellationToken)
    {
        await _adapter.BeginAsync(cancellationToken).ConfigureAwait(false);
        return _adapter;
    }

    /// <inheritdoc/>
    public IQueueAdapterCache GetQueueAdapterCache() => _adapter;

    /// <inheritdoc/>
    public IStreamQueueMapper GetStreamQueueMapper() => _mapper;

    /// <inheritdoc/>
    public Task<IStreamFailureHandler> GetDeliveryFailureHandler(QueueId queueId) => Task.FromResult<IStreamFailureHandler>(_failures);
}
