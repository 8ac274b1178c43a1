using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Orleans.Configuration;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Testing.States;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Groups;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>What an agent is told of a queue, without a silo around it.</summary>
public sealed class HistoryReceiverTests : IAsyncLifetime
{
    private static readonly StateReference<Basket> Reference = new(GrainId.Create("stock", "1"), "basket");
    private static readonly StreamId Stream = StateStreams.IdOf(Reference.Grain, Reference.StateName);

    private readonly FakeTimeProvider _time = new();
    private readonly RaftStreamOptions _options = new() { Queues = 1 };
    private readonly HashRingBasedStreamQueueMapper _mapper = new(new HashRingStreamQueueMapperOptions { TotalQueueCount = 1 }, "p");

    private TestGroup _group = null!;
    private HistoryCache _cache = null!;
    private HistoryReceiver _receiver = null!;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private RaftGroup Group => _group.Members[0].Group;

    private QueueId Queue => _mapper.GetAllQueues().Single();

    private StreamPositions Positions => new("p", 1, Group);

    public async ValueTask InitializeAsync()
    {
        _group = await TestGroup.StartAsync(1, new() { HistoryChanges = 10 });
        await Positions.BeginAsync([Queue], Cancelled);
        _cache = new HistoryCache(Group, SiloServices.Provider);
        var logs = new InMemoryGroup("logs", StateServices.Shared.GetRequiredService<OperationRunner>(), _time);
        var leads = new LeadStore(EventLogs.Open("p", "lead", _ => logs, _time));
        var status = new DeliveryStatus("p", _time, NullLogger.Instance);
        var progress = new Progress(leads, rewinds: null, status, _options.CheckpointInterval, _time, NullLogger.Instance);
        _receiver = new HistoryReceiver("p", Queue, _mapper, Group, _cache, progress, _options, NullLogger.Instance);
    }

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    public async Task A_subscriber_is_informed_about_missing_changes_before_its_first_event()
    {
        for (var total = 1; total <= 30; total++)
            await WriteAsync(total);
        var news = Assert.Single(await _receiver.GetQueueMessagesAsync(256, Cancelled));
        var cursor = _cache.GetCacheCursor(news.StreamId, news.SequenceToken);
        Assert.Equal((StateChangeKind.Compacted, 30), Next(cursor) is { } change ? (change.Kind, _group.Members[0].Transactions.Read<Basket>(change).Value.Total) : default);
    }

    [Fact]
    public async Task A_new_subscriber_gets_a_change_that_the_agent_is_just_receiving()
    {
        await WriteAsync(1);
        await _receiver.GetQueueMessagesAsync(256, Cancelled);
        var version = await WriteAsync(2);
        await _receiver.GetQueueMessagesAsync(256, Cancelled);
        Assert.Equal(version, Next(_cache.GetCacheCursor(Stream, null))?.Version);
        await _receiver.GetQueueMessagesAsync(256, Cancelled);
        Assert.Null(Next(_cache.GetCacheCursor(Stream, null)));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_position_of_delivered_events_is_saved_after_an_interval()
    {
        var version = await WriteAsync(1);
        var news = Assert.Single(await _receiver.GetQueueMessagesAsync(256, Cancelled));
        var cursor = _cache.GetCacheCursor(news.StreamId, news.SequenceToken);
        Next(cursor);
        await PassAsync();
        await PassAsync();
        Assert.InRange(Positions.Find(Queue)!.Value, 0, version - 1);
        Next(cursor);
        await PassAsync();
        Assert.InRange(Positions.Find(Queue)!.Value, 0, version - 1);
        await PassAsync();
        await Eventually.TrueAsync("the position to be saved", () => Positions.Find(Queue) >= version);
    }

    private async Task PassAsync()
    {
        _time.Advance(_options.CheckpointInterval);
        await _receiver.GetQueueMessagesAsync(256, Cancelled);

        // What it saves is in the log before this is.
        await new StreamPositions("another", 1, Group).SaveAsync(Queue, 1, Cancelled);
    }

    private static GroupChange? Next(IQueueCacheCursor cursor) =>
        cursor.MoveNextWithResult().Kind == QueueCacheCursorMoveResultKind.Success ? Assert.IsType<StateChangeBatch>(cursor.GetCurrent(out _)).Change : null;

    private async Task<long> WriteAsync(long total) =>
        (await _group.Members[0].Transactions.TransactAsync(new GroupTransaction().Write(Reference, new Basket { Total = total }), Cancelled)).Version;
}
