using System.Collections.Concurrent;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Raft;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>Where events are stored. The subscriber skips repeated tokens, so it misses an event whose token has not risen.</summary>
[Trait("Takes", "long")]
public sealed class StreamPlaceTests : IAsyncDisposable
{
    private const string Provider = "news";
    private const string Name = "streams/news";

    private readonly string _key = $"{Guid.NewGuid():N}";
    private readonly DataSilo _silo = new(shards: 2);
    private string? _group = "default";
    private Action<RaftReplicationOptions>? _replication;
    private Action<RaftStreamOptions>? _streams;
    private bool _delivers = true;
    private int _published;

    public StreamPlaceTests() => _silo.More = Configure;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private EventLogs Logs => _silo.Get<EventLogs>(Provider);

    private RaftGroup Cluster => _silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default);

    public ValueTask DisposeAsync() => _silo.DisposeAsync();

    [Fact]
    public async Task Another_place_waits_for_the_delivery_and_tokens_rise_there_and_back()
    {
        _delivers = false;
        await _silo.StartAsync();
        await AgeAsync("default", 1_000_000);
        await PublishAsync();
        await RefusedAsync("undelivered events", "catalog", "set", Name, "set");
        await RefusedAsync("no group or shard set 'typo'", "catalog", "set", Name, "typo");
        (_group, _replication) = ("set", options => options.CatalogChanges = [$"{Name}@1"]);
        var stopped = await Assert.ThrowsAsync<ReplicationConfigurationException>(_silo.RestartAsync);
        Assert.Contains("undelivered events", stopped.Message, StringComparison.Ordinal);

        (_group, _delivers) = ("default", true);
        await _silo.RestartAsync();
        await DeliverAsync();
        await UntilAsync(async () => (await ReadAsync(Logs.Open(EventLogs.SubscribersName))).Items.Count > 0);
        await _silo.SucceedAsync("catalog", "set", Name, "set");
        await Assert.ThrowsAnyAsync<ReplicationException>(() => PublishAsync());
        await RefusedAsync("silos use it", "catalog", "forget", Name);
        var shard = $"set.{ShardKey.GetShard(QueueKeys.OwnerOf(Provider, EventLogs.SubscribersName), 2)}";
        Assert.NotEmpty((await ReadAsync(Open(shard, EventLogs.SubscribersName))).Items);

        // The group also refuses a silo that has not seen the change.
        await UntilAsync(() => Task.FromResult(FenceTable.Of(Cluster)!.Gates.AreOpen));
        await Assert.ThrowsAnyAsync<ReplicationException>(() => Open("default", "0").AppendAsync([new byte[1]], null, Cancelled).AsTask());

        _group = "set";
        await _silo.RestartAsync();
        await DeliverAsync();
        await Task.WhenAll(AgeAsync("set.0", 2_000_000), AgeAsync("set.1", 2_000_000));
        await DeliverAsync();
        (_group, _replication) = ("default", options => options.CatalogChanges = [$"{Name}@2"]);
        await _silo.RestartAsync();
        await UntilAsync(() => Task.FromResult(FenceTable.Of(Cluster)!.IsEmpty));
        await DeliverAsync();
    }

    [Fact]
    public async Task A_change_of_place_that_stalls_after_its_check_cannot_finish_once_an_event_is_accepted()
    {
        _replication = options => options.ProposalTimeout = TimeSpan.FromSeconds(5);
        await _silo.StartAsync();
        await DeliverAsync();
        var catalog = await _silo.Get<DataRoutes>().ReadCatalogAsync(Cancelled);
        await new StreamHandover(catalog, Name, _silo.Get<IServiceProvider>()).PrepareAsync("set", Cancelled);

        await DeliverAsync();

        var late = CatalogTable.Change(catalog, new() { Put = { CatalogRules.Set(catalog.Find(Name)!, ["set"]) } });
        Assert.Equal(CommandStatus.VersionMismatch, (await Cluster.ProposeAsync(late, Cancelled)).Status);
    }

    [Fact]
    public async Task Events_that_an_old_move_has_taken_along_keep_their_tokens_and_stay_where_the_states_were()
    {
        _group = null;
        await _silo.StartAsync();
        await _silo.Grains.GetGrain<IShelfGrain>(_key).Add("one");

        // A move from before cluster version 4 does not own its place, and includes the logs of streams.
        var routes = _silo.Get<DataRoutes>();
        var catalog = await routes.ReadCatalogAsync(Cancelled);
        var plan = MovePlan.Of(catalog, new() { Name = "states/default", Shards = 1 }, _ => 0, _ => false)!;
        plan.Entry.Move.OwnsPlace = false;
        await Cluster.ProposeAsync(CatalogTable.Change(catalog, new() { Put = { plan.Entry, plan.Set } }), Cancelled);
        await _silo.SucceedAsync("move", "states/default");
        (_group, _delivers) = ("default", false);
        await _silo.RestartAsync();

        // Without rules, the log starts at 0, as those of 0.2.0 do.
        var first = EventBatch.Encode(Runtime.StreamId.Create("skipping", _key), [_published++], null, _silo.Get<Orleans.Serialization.Serializer>());
        await Logs.Open(0).AppendAsync([EventPack.Encode([first])], rules: null, Cancelled);
        await PublishAsync();
        await _silo.SucceedAsync("move", "states/default", "--to", "default", "--yes");
        await RefusedAsync("has the events", "catalog", "forget", "group/default-1");
        await StartAgentsAsync();
        await DeliverAsync();
        Assert.Equal(0, SkippingGrain.Of(_key).First().Token);
        Assert.Equal("1 one 1 one", await _silo.Grains.GetGrain<IShelfGrain>(_key).Read());

        // The settings name this place already, so the silo follows at once.
        await _silo.SucceedAsync("catalog", "set", Name, "default");
        await UntilAsync(() => Task.FromResult(FenceTable.Of(Cluster)!.IsEmpty));
        await DeliverAsync();
        Assert.Single((await ReadAsync(Open("default", EventLogs.LayoutName))).Items);
    }

    [Fact]
    public async Task States_move_without_the_events_and_tokens_rise_after_an_import_and_a_restore()
    {
        _streams = options => options.StateChanges = true;
        await _silo.StartAsync();
        await RefusedAsync("StateChanges", "move", "states/default", "--shards", "2", "--yes");
        (_streams, _delivers) = (null, false);
        await _silo.RestartAsync();
        await PublishAsync();
        await _silo.SucceedAsync("move", "states/default", "--shards", "2", "--yes");
        await AgeAsync("default", 1L << 40);
        await PublishAsync();
        var (backup, export) = (_silo.NewPath(), _silo.NewPath());
        await _silo.SucceedAsync("backup", backup);
        await StartAgentsAsync();
        await DeliverAsync();
        await _silo.Grains.GetGrain<IShelfGrain>(_key).Add("one");
        await _silo.SucceedAsync("export", export, "--prefix", _key);

        var (empty, restored) = (_silo.NewPath(), _silo.NewPath());
        (_delivers, _replication) = (true, options => options.DataDirectory = empty);
        await _silo.RestartAsync();
        await _silo.SucceedAsync("import", export);
        await DeliverAsync();

        _replication = options => (options.DataDirectory, options.RestoreFrom) = (restored, backup);
        await _silo.RestartAsync();
        await DeliverAsync();
    }

    [Fact]
    public async Task Forgetting_a_provider_names_its_events_and_keeps_them_for_its_return()
    {
        _delivers = false;
        await _silo.StartAsync();
        await PublishAsync();
        _group = null;
        await _silo.RestartAsync();
        var (_, text) = await Tool.RunAsync(["catalog", "forget", Name, .. _silo.At]);
        Assert.Contains($"Undelivered events of '{Name}'", text.ReplaceLineEndings(" "), StringComparison.Ordinal);
        (_group, _delivers) = ("default", true);
        await _silo.RestartAsync();
        await DeliverAsync();
    }

    [Fact]
    public async Task Lowered_limits_remove_only_delivered_events_without_a_new_one_on_a_full_disk()
    {
        _delivers = false;
        await _silo.StartAsync();
        for (var i = 0; i < 100; i++)
            await PublishAsync();
        var items = (await ReadAsync(Logs.Open(0))).Items;
        await Logs.Open(0).ConsumeAsync(items[0].Offset + 1, Cancelled);
        SkippingGrain.Of(_key).Enqueue((0, 0));

        (_streams, _replication) = (options => options.MaxQueueBytes = 1024, options => options.MinFreeDiskBytes = 1L << 60);
        await _silo.RestartAsync();
        await Assert.ThrowsAsync<ReplicationDiskFullException>(() => PublishAsync());
        await UntilAsync(async () => (await ReadAsync(Logs.Open(0))).Items.Count == 99);
        await StartAgentsAsync();
        await RequireDeliveredAsync();
        Assert.InRange((await ReadAsync(Logs.Open(0))).Extent.Bytes, 1025 - items[^1].Value.Length, 1024);

        _streams = options => options.Retention = TimeSpan.FromSeconds(1);
        await _silo.RestartAsync();
        var records = CollectionKeys.ItemsOf(CollectionKeys.OfLog(QueueKeys.OwnerOf(Provider, "0"), "events"));
        await UntilAsync(() => Task.FromResult(!Cluster.GetReader("collections").Scan(records).Any()));
    }

    private static async Task UntilAsync(Func<Task<bool>> condition)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (!await condition())
            await Task.Delay(50, patience.Token);
    }

    private static ValueTask<LogPage> ReadAsync(OffsetLog log) => log.ReadAsync(0, 1000, OffsetLog.PageBytes, null, Cancelled);

    private void Configure(ISiloBuilder silo)
    {
        silo.Configure<RaftReplicationOptions>(options => _replication?.Invoke(options));
        if (_group is not { } group)
            return;
        var state = _delivers ? StreamLifecycleOptions.RunState.AgentsStarted : StreamLifecycleOptions.RunState.AgentsStopped;
        silo.AddRaftStreams(Provider, options =>
        {
            (options.Group, options.Queues, options.StateChanges) = (group, 1, false);
            options.CheckpointInterval = TimeSpan.FromMilliseconds(100);
            _streams?.Invoke(options);
        }, stream =>
        {
            stream.ConfigureLifecycle(lifecycle => lifecycle.Configure(options => options.StartupState = state));
            stream.ConfigureStreamPubSub(StreamPubSubType.ImplicitOnly);
        });
    }

    private OffsetLog Open(string group, string log) => EventLogs.Open(Provider, log, _ => _silo.Get<IGroupClient>(group), Logs.Time);

    /// <summary>Gives a group the counter of a long history.</summary>
    private async Task AgeAsync(string group, long counter) =>
        await new BulkLoad(_silo.Get<IGroupClient>(group), 1 << 16, Logs.Time).RaiseAsync(counter, default, Cancelled);

    private async Task RefusedAsync(string reason, params string[] command)
    {
        var (code, text) = await Tool.RunAsync([.. command, .. _silo.At]);
        Assert.True(code != 0 && text.ReplaceLineEndings(" ").Contains(reason, StringComparison.Ordinal), text);
    }

    private async Task StartAgentsAsync() =>
        await ((IControllable)_silo.Get<IStreamProvider>(Provider)).ExecuteCommand((int)PersistentStreamProviderCommand.StartAgents, null);

    private async Task PublishAsync()
    {
        await _silo.Get<IStreamProvider>(Provider).GetStream<int>("skipping", _key).OnNextAsync(_published);
        _published++;
    }

    private async Task DeliverAsync()
    {
        await PublishAsync();
        await RequireDeliveredAsync();
    }

    private async Task RequireDeliveredAsync()
    {
        await UntilAsync(async () => await ReadAsync(Logs.Open(0)) is var log && log.Consumed == log.Extent.NextOffset);
        Assert.Equal(Enumerable.Range(0, _published), SkippingGrain.Of(_key).Select(seen => seen.Number));
    }
}

public interface ISkippingGrain : IGrainWithStringKey;

/// <summary>Keeps its tokens outside the cluster.</summary>
[ImplicitStreamSubscription("skipping")]
public sealed class SkippingGrain : Grain, ISkippingGrain, IStreamSubscriptionObserver
{
    private static readonly ConcurrentDictionary<string, ConcurrentQueue<(int, long)>> Received = [];

    public static ConcurrentQueue<(int Number, long Token)> Of(string key) => Received.GetOrAdd(key, _ => []);

    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => handleFactory.Create<int>().ResumeAsync((number, token) =>
    {
        var seen = Of(this.GetPrimaryKeyString());
        if (seen.All(earlier => earlier.Token < token!.SequenceNumber))
            seen.Enqueue((number, token!.SequenceNumber));
        return Task.CompletedTask;
    });
}
