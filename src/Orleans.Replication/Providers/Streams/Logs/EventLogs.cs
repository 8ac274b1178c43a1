using System.IO.Hashing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>The logs with the published events of one provider, on a silo. Thread-safe.</summary>
/// <remarks>
/// The first event stores the number of logs, in a log of its own. That number never changes, so a stream stays in one log.
/// Another number of queues only changes which agent reads a log.
/// </remarks>
internal sealed class EventLogs(string provider, IServiceProvider services)
{
    public const string LayoutName = "layout";
    public const string SubscribersName = "subscribers";

    private volatile int _count;

    public string Provider => provider;

    public RaftStreamOptions Options { get; } = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(provider);

    public TimeProvider Time { get; } = SiloTime.Of(services);

    /// <summary>True if the provider also has streams of state changes.</summary>
    public bool HasStates { get; } = HasStateChanges(provider, services);

    /// <summary>The limits of each log of events.</summary>
    public LogRules Rules => new(0, Options.MaxQueueBytes, Options.Retention, LogOverflow.DropConsumed);

    public OffsetLog Layout => field ??= Open(LayoutName);

    /// <summary>Resolves the default of <see cref="RaftStreamOptions.StateChanges"/>.</summary>
    public static bool HasStateChanges(string provider, IServiceProvider services)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(provider);
        return options.StateChanges
            ?? !services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.Shards.ContainsKey(options.Group ?? "");
    }

    /// <summary>Returns the number of a stream's log. Stored events depend on it: do not change it.</summary>
    public static int NumberOf(StreamId stream, int count) => (int)(XxHash64.HashToUInt64(stream.FullKey.Span) % (uint)count);

    public static string NameOf(int number) => FormattableString.Invariant($"{number}");

    /// <summary>Opens a log of any provider, in the group that the caller chooses for its owner.</summary>
    public static OffsetLog Open(string provider, string name, Func<GrainId, IGroupClient> groupOf, TimeProvider time)
    {
        var owner = QueueKeys.OwnerOf(provider, name);
        return new(groupOf(owner), owner, "events", time);
    }

    /// <inheritdoc cref="CountAsync"/>
    public static async ValueTask<int> ReadCountAsync(OffsetLog layout, ReadConsistency consistency, CancellationToken cancellationToken) =>
        await layout.ReadAsync(0, 1, OffsetLog.PageBytes, consistency, cancellationToken).ConfigureAwait(false) is { Items: [var item] }
            ? (int)FieldReader.Record(item.Value).UInt32()
            : 0;

    /// <summary>Stores the number of logs, unless one is stored.</summary>
    public static async Task FixCountAsync(OffsetLog layout, int count, CancellationToken cancellationToken)
    {
        try
        {
            var onlyOne = new LogRules(1, 0, TimeSpan.Zero, LogOverflow.Refuse);
            await layout.AppendAsync([FieldWriter.Record().UInt32((uint)count).ToArray()], onlyOne, cancellationToken).ConfigureAwait(false);
        }
        catch (CollectionFullException)
        {
            // Another producer was first.
        }
    }

    public OffsetLog Open(int number) => Open(NameOf(number));

    /// <summary>Returns the number of logs; 0 if no event is known yet.</summary>
    public async ValueTask<int> CountAsync(ReadConsistency consistency, CancellationToken cancellationToken)
    {
        if (_count == 0 && await ReadCountAsync(Layout, consistency, cancellationToken).ConfigureAwait(false) is > 0 and var count)
            _count = count;
        return _count;
    }

    public OffsetLog Open(string name) => Open(provider, name, services.GetRoute(DataNames.Streams, provider, Options.Group).For, Time);
}
