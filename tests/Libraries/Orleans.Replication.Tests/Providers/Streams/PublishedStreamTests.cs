using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Data;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>Events that an application publishes, on one silo.</summary>
public sealed class PublishedStreamTests(PublishedStreamTests.Silo silo) : IClassFixture<PublishedStreamTests.Silo>
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan Brief = TimeSpan.FromSeconds(1);

    private readonly string _key = Guid.NewGuid().ToString("N");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private Orleans.Serialization.Serializer Serializer => silo.Services(0).GetRequiredService<Orleans.Serialization.Serializer>();

    [Theory]
    [InlineData("events", "orders")]
    [InlineData("sharded", "orders/europe")]
    [InlineData("several", "orders")]
    public async Task Events_and_batches_arrive_in_order_with_their_request_context(string provider, string space)
    {
        var stream = Stream<string?>(provider, space);
        var seen = new ConcurrentQueue<(string?, object?)>();
        await stream.SubscribeAsync((text, _) => Add(seen, (text, RequestContext.Get("tenant"))));
        await stream.OnNextAsync("a");
        RequestContext.Set("tenant", 7);
        await stream.OnNextBatchAsync(["b", null]);
        RequestContext.Clear();
        await stream.OnNextAsync("c");
        await UntilAsync("all have arrived", () => seen.Count == 4);
        Assert.Equal(new (string?, object?)[] { ("a", null), ("b", 7), (null, 7), ("c", null) }, seen);
    }

    [Fact]
    public async Task A_queue_of_undelivered_events_refuses_more_until_they_are_delivered()
    {
        var (stream, open, seen) = (Stream<byte[]>("small"), new TaskCompletionSource(), new ConcurrentQueue<int>());
        await stream.SubscribeAsync(async (bytes, _) =>
        {
            await open.Task;
            seen.Enqueue(bytes[0]);
        });
        var count = 0;
        await Wait.UntilAsync("the queue is full", async () => !await TryPublishAsync());
        await Assert.ThrowsAsync<OperationRejectedException>(() => stream.OnNextAsync(new byte[5000]));

        open.SetResult();
        await Wait.UntilAsync("the queue has room", TryPublishAsync);
        await UntilAsync("all have arrived", () => seen.Count >= count);
        Assert.Equal(Enumerable.Range(0, count), seen);

        async Task<bool> TryPublishAsync()
        {
            try
            {
                await stream.OnNextAsync([(byte)count, .. new byte[1000]]);
                return ++count > 0;
            }
            catch (CollectionFullException)
            {
                return false;
            }
        }
    }

    [Fact]
    public async Task A_stuck_subscriber_later_gets_more_than_its_buffer_holds()
    {
        const int Count = 40;
        var (stream, open) = (Stream<byte[]>("events"), new TaskCompletionSource());
        var (slow, fast) = (new ConcurrentQueue<int>(), new ConcurrentQueue<int>());
        await stream.SubscribeAsync((bytes, _) => Add(fast, bytes[0]));
        await stream.SubscribeAsync(async (bytes, _) =>
        {
            await open.Task;
            slow.Enqueue(bytes[0]);
        });
        for (var i = 0; i < Count; i++)
            await stream.OnNextAsync([(byte)i, .. new byte[100_000]]);

        open.SetResult();
        await UntilAsync("both have all", () => slow.Count >= Count && fast.Count >= Count);
        Assert.Equal(Enumerable.Range(0, Count), slow);
        Assert.Equal(Enumerable.Range(0, Count), fast);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_checkpoint_passes_an_event_only_after_its_delivery(bool takesSeveral)
    {
        var (log, reader, stream) = await CreateReaderAsync(takesSeveral, events: 3);
        using var cursor = reader.Open(stream, null);
        Assert.True(cursor.MoveNext() && cursor.MoveNext());

        // The agent has taken two batches. Unless it takes several at once, it has delivered the first.
        for (var round = 0; round < 4; round++)
            await reader.ReadAsync([], Cancelled);
        Assert.Equal(EventPack.PositionOf(takesSeveral ? 0 : 1), cursor.Undelivered);
        Assert.InRange(await CheckpointAsync(), 0, takesSeveral ? 0 : 1);

        Assert.True(cursor.MoveNext());
        await Wait.UntilAsync("the checkpoint is before the third", async () => await CheckpointAsync() == 2);
        Assert.False(cursor.MoveNext());
        await Wait.UntilAsync("the checkpoint is at the end", async () => await CheckpointAsync() == 3);

        async Task<long> CheckpointAsync()
        {
            await reader.ReadAsync([], Cancelled);
            return (await log.ReadAsync(0, 0, 1, ReadConsistency.Linearizable, Cancelled)).Consumed;
        }
    }

    [Fact]
    public async Task A_subscriber_that_resumes_does_not_read_the_events_of_other_streams_again()
    {
        var (log, reader, stream) = await CreateReaderAsync(takesSeveral: false, events: 1);
        var other = EventBatch.Encode<byte[]>(StreamId.Create("orders", "other"), [new byte[300_000]], null, Serializer);
        foreach (var batch in Enumerable.Repeat(other, 20).Append(EventBatch.Encode<int>(stream, [1], null, Serializer)))
        {
            await log.AppendAsync([EventPack.Encode([batch])], null, Cancelled);
            await reader.ReadAsync([], Cancelled);
        }

        // One round reads about 1 MiB.
        using var cursor = reader.Open(stream, StreamNews.TokenAt(0));
        await reader.ReadAsync([], Cancelled);
        Assert.True(cursor.MoveNext() && cursor.MoveNext());
        Assert.Equal(1, cursor.GetCurrent(out _)!.GetEvents<int>().Single().Item1);
    }

    [Fact]
    public async Task A_token_that_the_log_has_lost_in_a_restore_hides_no_new_event()
    {
        var (_, reader, stream) = await CreateReaderAsync(takesSeveral: false, events: 1);
        using var cursor = reader.Open(stream, new Orleans.Providers.Streams.Common.EventSequenceTokenV2(1_000_000));

        // Orleans would skip what it finds at once.
        Assert.False(cursor.MoveNext());
        await reader.ReadAsync([], Cancelled);
        Assert.True(cursor.MoveNext());
        Assert.Equal(0, cursor.GetCurrent(out _)!.GetEvents<int>().Single().Item1);
    }

    [Fact]
    public async Task Events_that_share_an_item_have_their_own_tokens()
    {
        const int Count = EventPack.MaxBatches + 50;
        var (stream, tokens, rewound) = (Stream<int>("events"), new ConcurrentQueue<StreamSequenceToken>(), new ConcurrentQueue<int>());
        await stream.OnNextBatchAsync([]);
        await stream.SubscribeAsync((_, token) => Add(tokens, token!));
        await Task.WhenAll(Enumerable.Range(0, Count).Select(number => stream.OnNextAsync(number)));
        await UntilAsync("all have arrived", () => tokens.Count >= Count);
        Assert.Equal(tokens.Select(token => token.SequenceNumber).Distinct().Order(), tokens.Select(token => token.SequenceNumber));

        await stream.SubscribeAsync((number, _) => Add(rewound, number), tokens.ElementAt(Count - 70));
        await UntilAsync("the last has arrived again", () => rewound.Contains(Count - 1));
        Assert.Equal(Enumerable.Range(Count - 70, 70), rewound);
    }

    [Fact]
    public async Task Old_events_expire_only_when_they_are_delivered()
    {
        var (stream, open, seen) = (Stream<int>("brief"), new TaskCompletionSource(), new ConcurrentQueue<int>());
        var log = silo.Services(0).GetRequiredKeyedService<EventLogs>("brief").Open(0);
        var taken = new ConcurrentDictionary<int, long>();
        await stream.SubscribeAsync(async (number, token) =>
        {
            taken[number] = EventPack.OffsetOf(token!.SequenceNumber);
            await (number == 1 ? open.Task : Task.CompletedTask);
            seen.Enqueue(number);
        });
        await stream.OnNextAsync(0);
        await stream.OnNextAsync(1);
        var expiry = DateTimeOffset.UtcNow + Brief;
        await UntilAsync("the second has arrived", () => taken.ContainsKey(1));
        await Wait.UntilAsync("both are old, and the first is gone", async () => DateTimeOffset.UtcNow > expiry && await FirstAsync() >= taken[1]);
        await stream.OnNextAsync(2);
        Assert.Equal(taken[1], await FirstAsync());

        open.SetResult();
        await Wait.UntilAsync("all are gone", async () => await FirstAsync() == long.MaxValue);
        Assert.Equal([0, 1, 2], seen);

        async Task<long> FirstAsync() =>
            (await log.ReadAsync(0, 1, 1, ReadConsistency.Linearizable, Cancelled)).Items is [var first] ? first.Offset : long.MaxValue;
    }

    [Fact]
    public async Task A_stream_that_the_agent_drops_before_its_events_were_read_is_announced_again()
    {
        var (log, reader, stream) = await CreateReaderAsync(takesSeveral: false, events: 2);
        var second = new Orleans.Providers.Streams.Common.EventSequenceTokenV2(EventPack.PositionOf(1));
        var other = EventBatch.Encode<int>(StreamId.Create("orders", "other"), [0], null, Serializer);
        await log.AppendAsync([EventPack.Encode([other])], null, Cancelled);
        await reader.ReadAsync([], Cancelled);
        reader.Open(stream, second).Dispose();

        var news = new List<StreamNews>();
        await reader.ReadAsync(news, Cancelled);
        Assert.Equal((stream, second.SequenceNumber), (Assert.Single(news).StreamId, news[0].SequenceToken.SequenceNumber));
    }

    [Fact]
    public async Task A_queue_cannot_be_moved_or_imported_and_is_not_exported()
    {
        await Stream<int>("sharded").OnNextAsync(1);
        var (services, move) = (silo.Services(0), new MoveRequest { Action = MoveAction.Start, Name = "streams/sharded", Shards = 3 });
        var unmoved = await Assert.ThrowsAsync<ArgumentException>(
            () => services.GetRequiredService<MoveCommands>().AnswerAsync(move, Cancelled));
        Assert.Contains("'streams/sharded' is not the data of a provider", unmoved.Message, StringComparison.Ordinal);

        var reader = await services.GetRequiredService<StateListing>().OpenAsync(Cancelled);
        using MemoryStream all = new(), one = new();
        var export = new EntryExport(reader, services);
        Assert.Equal(0, await export.WriteAsync(new() { Form = DataForm.Export, GrainType = "sys.stream" }, all, Cancelled));
        Assert.Equal(1, await export.WriteAsync(new() { Form = DataForm.Get, Grain = "sys.stream/sharded/layout" }, one, Cancelled));
        var import = new ImportRequest { Lines = Google.Protobuf.ByteString.CopyFrom(one.ToArray()) };
        var refused = await Assert.ThrowsAsync<ArgumentException>(
            () => new LineDecoder(reader.Map, import, 1 << 20, services).DecodeAsync(Cancelled));
        Assert.Contains("is a queue of a stream provider", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public Task The_namespaces_of_states_are_reserved() =>
        Assert.ThrowsAsync<InvalidOperationException>(() => Stream<int>("events", "stock/stock").OnNextAsync(1));

    private static Task Add<T>(ConcurrentQueue<T> seen, T item)
    {
        seen.Enqueue(item);
        return Task.CompletedTask;
    }

    private static Task UntilAsync(string what, Func<bool> condition) => Wait.UntilAsync(what, () => Task.FromResult(condition()));

    private IAsyncStream<T> Stream<T>(string provider, string space = "orders") =>
        silo.Services(0).GetRequiredService<IClusterClient>().GetStreamProvider(provider).GetStream<T>(space, _key);

    /// <summary>Returns a reader that has read the events of a log without an agent.</summary>
    private async Task<(Replication.Groups.Collections.OffsetLog, EventReader, StreamId)> CreateReaderAsync(bool takesSeveral, int events)
    {
        var (log, stream) = (new EventLogs(_key, silo.Services(0)).Open(0), StreamId.Create("orders", _key));
        for (var i = 0; i < events; i++)
            await log.AppendAsync([EventPack.Encode([EventBatch.Encode<int>(stream, [i], null, Serializer)])], null, Cancelled);
        var logger = Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance;
        var status = silo.Services(0).GetRequiredKeyedService<DeliveryStatus>("events");
        var leads = new LeadStore(new EventLogs(_key, silo.Services(0)).Open("lead"));
        var progress = new Progress(leads, rewinds: null, status, TimeSpan.Zero, TimeProvider.System, logger);
        var (pages, memory) =
            (new EventPages(log, Serializer, status), new CursorMemory(new RaftStreamOptions().Buffers.Join()));
        var reader = new EventReader(_key, pages, progress, memory, TimeSpan.Zero, TimeProvider.System, logger)
        {
            TakesSeveral = takesSeveral,
        };
        await reader.ReadAsync([], Cancelled);
        return (log, reader, stream);
    }

    public sealed class Silo() : TestSilos(1, silo => silo
        .AddRaftReplication(options => options.Shards["orders"] = new() { Count = 2, Replicas = 1 })
        .AddRaftGrainStorage("PubSubStore")
        .AddRaftStreams("events", options => options.CheckpointInterval = Interval)
        .AddRaftStreams("sharded", options => options.Group = "orders")
        .AddRaftStreams("small", options => (options.MaxQueueBytes, options.CheckpointInterval) = (4096, Interval))
        .AddRaftStreams("brief", options => (options.Queues, options.Retention, options.CheckpointInterval) = (1, Brief, Interval))
        .AddRaftStreams("several")
        .Services.Configure<StreamPullingAgentOptions>("several", options => options.BatchContainerBatchSize = 8));
}
