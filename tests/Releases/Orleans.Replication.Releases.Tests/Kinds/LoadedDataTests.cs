using System.Threading.Channels;
using Orleans.Hosting;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Recipes;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Streams;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>Whoever holds loaded data notices the load, and no token falls.</summary>
[Trait("Takes", "long")]
public sealed class LoadedDataTests(KindsSilo shared) : IClassFixture<KindsSilo>
{
    private static readonly TimeSpan Lease = TimeSpan.FromHours(1);

    private readonly DataSilo _silo = shared.Silo;

    [Fact]
    public async Task An_overwrite_brings_back_values_but_no_former_token()
    {
        var (gate, permits) = (_silo.Grains.GetGrain<ILockGrain>("tokens"), _silo.Grains.GetGrain<ISemaphoreGrain>("tokens"));
        var fenced = _silo.Grains.GetGrain<IFencedRegisterGrain<string>>("tokens");
        var (register, settings) = (_silo.Grains.GetGrain<IRegisterGrain<int>>("tokens"), _silo.Grains.GetGrain<IConfigurationGrain>("tokens"));
        await permits.SetPermits(1);
        var (first, permit) = ((await gate.TryAcquire("first", Lease))!, (await permits.TryAcquire("first", Lease))!);
        _ = (await fenced.Write(first.Token, "kept"), await register.Set(1), await settings.Set("a", "kept"));
        var file = await _silo.ExportAsync("tokens");
        _ = (await gate.Release("first", first.Token), await permits.Release("first", permit.Token));
        var second = (await gate.TryAcquire("second", Lease))!;
        var (_, version, changed) = (await fenced.Write(second.Token, "wrong"), await register.Set(2), await settings.Set("a", "wrong"));

        await _silo.SucceedAsync("import", file, "--overwrite");

        Assert.Equal(second, await gate.Get());
        Assert.True((await permits.TryAcquire("first", Lease))!.Token > permit.Token);
        Assert.Equal(new(false, new("kept", first.Token, second.Token)), await fenced.Write(first.Token, "late"));
        Assert.True(await register.Get() is (1, var higher) && higher > version);
        Assert.True(await settings.Get() is var now && now.Values["a"] == "kept" && now.Version > changed.Version);
    }

    [Fact]
    public async Task A_collection_that_its_grain_type_has_left_behind_is_still_exported()
    {
        await _silo.Grains.GetGrain<IShelfGrain>("left").Add("one");
        await _silo.SucceedAsync("catalog", "set", "grain/shelf/notes", "outside");
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (FenceTable.Of(_silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default))!.IsEmpty)
            await Task.Delay(50, patience.Token);

        Assert.Contains(await _silo.LinesAsync("left"), line => (string?)line["name"] == "notes");
    }

    [Fact]
    public async Task A_stream_in_use_gets_new_subscribers_after_its_subscriptions_were_loaded()
    {
        await using var silo = new DataSilo(shards: 0);
        silo.More = builder => builder.AddRaftGrainStorage("PubSubStore").AddRaftStreams("news", options => options.Queues = 1);
        await silo.StartAsync();
        var stream = silo.Get<IClusterClient>().GetStreamProvider("news").GetStream<int>("numbers", "a");
        var first = await SubscribeAsync();

        // No agent has registered for the stream yet.
        var file = await silo.ExportAsync("news/");
        await PublishAsync(1, first);
        Assert.DoesNotContain("may still", await silo.SucceedAsync("import", file, "--overwrite"), StringComparison.Ordinal);

        await PublishAsync(2, first, await SubscribeAsync());

        async Task<ChannelReader<int>> SubscribeAsync()
        {
            var received = Channel.CreateUnbounded<int>();
            await stream.SubscribeAsync((int number, StreamSequenceToken? _) => received.Writer.WriteAsync(number).AsTask());
            return received.Reader;
        }

        async Task PublishAsync(int number, params ChannelReader<int>[] subscribers)
        {
            using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
            await stream.OnNextAsync(number);
            foreach (var subscriber in subscribers)
                Assert.True(await subscriber.ReadAllAsync(patience.Token).ContainsAsync(number));
        }
    }
}
