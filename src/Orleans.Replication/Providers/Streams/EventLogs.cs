using System.Collections.Concurrent;
using System.IO.Hashing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>The logs with the published events of one provider, on a silo. Thread-safe.</summary>
/// <remarks>
/// The first event stores the number of logs, in a log of its own. That number never changes, so a stream stays in one log.
/// Another number of queues only changes which agent reads a log.
/// </remarks>
internal sealed class EventLogs(string provider, IServiceProvider services)
{
    private const int SinceClusterVersion = 3;

    private static readonly GrainType Owner = GrainType.Create("sys.stream");

    private readonly ConcurrentDictionary<int, EventWriter> _writers = [];
    private volatile int _count;

    public string Provider => provider;

    public RaftStreamOptions Options { get; } = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(provider);

    public TimeProvider Time { get; } = services.GetService<TimeProvider>() ?? TimeProvider.System;

    /// <summary>True if the provider also has streams of state changes.</summary>
    public bool HasStates { get; } = HasStateChanges(provider, services);

    private OffsetLog Layout => field ??= Open("layout");

    private SubscriberClasses Classes => field ??= services.GetRequiredKeyedService<SubscriberClasses>(provider);

    /// <summary>Resolves the default of <see cref="RaftStreamOptions.StateChanges"/>.</summary>
    public static bool HasStateChanges(string provider, IServiceProvider services)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(provider);
        return options.StateChanges
            ?? !services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.Shards.ContainsKey(options.Group ?? "");
    }

    /// <summary>Returns the number of a stream's log. Stored events depend on it: do not change it.</summary>
    public static int NumberOf(StreamId stream, int count) => (int)(XxHash64.HashToUInt64(stream.FullKey.Span) % (uint)count);

    /// <summary>True if the logs of this grain are the queues of a stream provider.</summary>
    public static bool IsOwner(GrainId grain) => grain.Type == Owner;

    public OffsetLog Open(int number) => Open(FormattableString.Invariant($"{number}"));

    /// <summary>Returns the number of logs; 0 if no event is known yet.</summary>
    public async ValueTask<int> CountAsync(ReadConsistency consistency, CancellationToken cancellationToken)
    {
        if (_count == 0
            && await Layout.ReadAsync(0, 1, OffsetLog.PageBytes, consistency, cancellationToken).ConfigureAwait(false) is { Items: [var item] })
        {
            _count = (int)FieldReader.Record(item.Value).UInt32();
        }

        return _count;
    }

    /// <summary>Appends an encoded <see cref="EventBatch"/>, and waits until a majority has it.</summary>
    public async Task PublishAsync(StreamId stream, byte[] item)
    {
        if (HasStates && StateStreams.TryGetState(stream, out _, out _))
        {
            throw new InvalidOperationException(
                $"Stream {stream} of provider '{provider}' contains the changes of a replicated state, because its namespace has a '/'. "
                + $"Change the state, use another namespace, or set {nameof(RaftStreamOptions)}.{nameof(Options.StateChanges)} to false.");
        }

        if (Classes.Current.FindMisfit(stream) is { } misfit)
            throw misfit;
        if (_count == 0)
            await CreateAsync().ConfigureAwait(false);
        await _writers.GetOrAdd(NumberOf(stream, _count), static (number, logs) => logs.CreateWriter(number), this)
            .AppendAsync(item).ConfigureAwait(false);
    }

    private EventWriter CreateWriter(int number) =>
        new(Open(number), new LogRules(0, Options.MaxQueueBytes, Options.Retention, LogOverflow.DropConsumed));

    public OffsetLog Open(string name)
    {
        // In braces, only the name would decide the shard. So they are escaped.
        var owner = GrainId.Create(Owner, $"{Uri.EscapeDataString(provider)}/{name}");
        return new(services.GetRoute(DataNames.States, Options.Group, Options.Group).For(owner), owner, "events", Time);
    }

    private async Task CreateAsync()
    {
        if (await CountAsync(ReadConsistency.Stale, CancellationToken.None).ConfigureAwait(false) > 0)
            return;
        try
        {
            var onlyOne = new LogRules(1, 0, TimeSpan.Zero, LogOverflow.Refuse);
            await Layout.AppendAsync([FieldWriter.Record().UInt32((uint)Options.Queues).ToArray()], onlyOne, CancellationToken.None)
                .ConfigureAwait(false);
        }
        catch (CollectionFullException)
        {
            // Another producer was first.
        }
        catch (ReplicationException error) when (error is not ReplicationUnavailableException
            && services.GetService<IReplicationHost>()?.GetGroup(ReplicationGroups.Default).ClusterVersion < SinceClusterVersion)
        {
            throw new ReplicationUnavailableException(
                $"Stream provider '{provider}' can publish from cluster version {SinceClusterVersion} on. Nothing was published. "
                + "Upgrade all silos. 'orleans-replication status' shows what the rise of the version waits for.", error);
        }

        if (await CountAsync(ReadConsistency.Linearizable, CancellationToken.None).ConfigureAwait(false) == 0)
            throw new ReplicationUnavailableException($"The queues of stream provider '{provider}' were deleted. Nothing was published.");
    }
}
