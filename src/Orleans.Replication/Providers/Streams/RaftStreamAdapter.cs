using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>The queues of a provider of state streams on this silo, each with its cache. On a client, the adapter exists but is not used.</summary>
internal sealed partial class RaftStreamAdapter(string name, IStreamQueueMapper mapper, RaftStreamOptions options, IServiceProvider services) : IQueueAdapter, IQueueAdapterCache
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(200);

    private readonly ConcurrentDictionary<QueueId, HistoryCache> _caches = [];
    private readonly ILogger _logger = services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RaftStreamAdapter);

    /// <inheritdoc/>
    public string Name => name;

    /// <inheritdoc/>
    public bool IsRewindable => true;

    /// <inheritdoc/>
    public StreamProviderDirection Direction => StreamProviderDirection.ReadOnly;

    private RaftGroup Group => services.GetRequiredService<IReplicationHost>().GetGroup(options.Group);

    /// <summary>
    /// Saves the start position of the streams of a new provider, before the first silo serves calls. From then on, every change of a state is an event. Waits for a majority of the group.
    /// </summary>
    public async Task BeginAsync(CancellationToken cancellationToken)
    {
        if (services.GetService<IReplicationHost>() is null)
            return;
        var states = DataNames.Of(DataNames.States, options.Group);
        if (CatalogTable.ReadLocal(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default)).Find(states) is { } entry
            && (entry.Places[0] != options.Group || entry.Move is { IsActive: true }))
        {
            throw new ReplicationConfigurationException(
                $"Stream provider '{name}' would publish nothing, because '{states}' has left the group '{options.Group}', or is being moved. "
                + $"Remove the provider, or run: orleans-replication move {states} --to {options.Group} --at ADDRESS");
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
    /// <exception cref="NotSupportedException">Always thrown, because only changes of states are published.</exception>
    public Task QueueMessageBatchAsync<T>(StreamId streamId, IEnumerable<T> events, StreamSequenceToken? token, Dictionary<string, object>? requestContext) => throw new NotSupportedException(
        $"Stream {streamId} of provider '{name}' contains the changes of a replicated state. To publish an event, change the state.");

    /// <inheritdoc/>
    public IQueueCache CreateQueueCache(QueueId queueId) => _caches[queueId] = new HistoryCache(Group, services);

    /// <inheritdoc/>
    /// <remarks>The cache exists, because an agent creates its cache before its receiver.</remarks>
    public IQueueAdapterReceiver CreateReceiver(QueueId queueId) => new HistoryReceiver(
        name,
        queueId,
        mapper,
        Group,
        _caches[queueId],
        options,
        services.GetService<TimeProvider>() ?? TimeProvider.System,
        services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.HistoryReceiver));

    [LoggerMessage(Level = LogLevel.Warning, Message = "The streams of provider '{Provider}' cannot start yet, because group '{Group}' is unavailable. Retrying.")]
    private partial void LogWaiting(Exception error, string provider, string group);
}

/// <summary>Creates a provider of state streams, on a silo or a client.</summary>
internal sealed class RaftStreamAdapterFactory : IQueueAdapterFactory
{
    private readonly HashRingBasedStreamQueueMapper _mapper;
    private readonly RaftStreamAdapter _adapter;

    private RaftStreamAdapterFactory(string name, RaftStreamOptions options, IServiceProvider services)
    {
        _mapper = new HashRingBasedStreamQueueMapper(new HashRingStreamQueueMapperOptions { TotalQueueCount = options.Queues }, name);
        _adapter = new RaftStreamAdapter(name, _mapper, options, services);
    }

    public static RaftStreamAdapterFactory Create(IServiceProvider services, string name) =>
        new(name, services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(name), services);

    /// <summary>Adds the options of a provider. They are validated and logged at startup.</summary>
    public static void AddOptions(IServiceCollection services, string name, Action<RaftStreamOptions>? configureOptions)
    {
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
    public Task<IStreamFailureHandler> GetDeliveryFailureHandler(QueueId queueId) => Task.FromResult<IStreamFailureHandler>(new NoOpStreamDeliveryFailureHandler());
}
