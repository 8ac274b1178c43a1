using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Journaling;
using Orleans.Journaling.Json;
using Orleans.Replication.Groups;
using Orleans.Replication.Journaling.Tests.Storage;
using Orleans.Replication.Providers.DurableJournals;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Journaling.Tests.Grains;

/// <summary>Orleans' durable grains on the provider.</summary>
[Trait("Takes", "medium")]
public sealed class DurableGrainTests
{
    [Fact]
    public async Task The_state_survives_a_deactivation_and_a_restart_of_the_silo()
    {
        using var folder = new TestFolder();
        await using (var silo = await StartAsync(folder.Path))
        {
            var notebook = Notebook(silo);
            await notebook.PutAsync("a", "1");
            await notebook.PutAsync("б", "два");
            await notebook.RemoveAsync("a");
            var activation = await notebook.ActivationAsync();
            await notebook.DeactivateAsync();
            await Wait.UntilAsync("another activation answers", async () => await notebook.ActivationAsync() != activation);
            Assert.Equal(("б=два", 3), await notebook.LookAsync());
        }

        await using var restarted = await StartAsync(folder.Path);
        Assert.Equal(("б=два", 3), await Notebook(restarted).LookAsync());
        Assert.Equal(4, await Notebook(restarted).PutAsync("c", "3"));
        Assert.Equal(("c=3 б=два", 4), await Notebook(restarted).LookAsync());
    }

    [Fact]
    public async Task A_journal_above_the_threshold_is_replaced_by_a_snapshot_with_the_same_content()
    {
        using var folder = new TestFolder();
        await using (var silo = await StartAsync(folder.Path, ("Orleans:Journaling:Default:CompactionThresholdBytes", "500")))
        {
            for (var i = 0; i < 60; i++)
                await Notebook(silo).PutAsync("key", $"{i}");
            using var snapshot = silo.Group.OpenSnapshot(SegmentKeys.TableName);
            Assert.InRange(snapshot.Scan(ReadOnlyMemory<byte>.Empty).Count(), 1, 30);
        }

        await using var restarted = await StartAsync(folder.Path);
        Assert.Equal(("key=59", 60), await Notebook(restarted).LookAsync());
    }

    [Fact]
    public async Task Reading_a_damaged_journal_fails_until_the_journal_is_deleted()
    {
        using var folder = new TestFolder();
        await using var silo = await StartAsync(folder.Path);
        await Notebook(silo).PutAsync("a", "1");
        var provider = silo.Services.GetRequiredService<IJournalStorageProvider>();
        var journal = Assert.Single(await ((IJournalStorageCatalog)provider).ListAsync(null, TestContext.Current.CancellationToken).ToListAsync(TestContext.Current.CancellationToken)).Id;
        await provider.CreateStorage(journal).AppendAsync(Reading.Bytes("unreadable\n"), TestContext.Current.CancellationToken);

        await Notebook(silo).DeactivateAsync();
        await Wait.UntilAsync("an error from the next activation", async () => await Record.ExceptionAsync(Notebook(silo).LookAsync) is not null);
        await Assert.ThrowsAnyAsync<Exception>(() => Notebook(silo).PutAsync("b", "2"));

        await provider.CreateStorage(journal).DeleteAsync(TestContext.Current.CancellationToken);
        Assert.Equal(("", 0), await Notebook(silo).LookAsync());
        Assert.Equal(1, await Notebook(silo).PutAsync("c", "3"));
    }

    [Fact]
    public async Task A_silo_without_a_replica_stores_its_journals_on_the_silos_that_have_one()
    {
        const string Token = "what clients and silos share";
        using var folder = new TestFolder();
        await using var silo = await StartAsync(folder.Path, ("Orleans:Replication:AccessToken", Token));
        await using (var remote = Create(("Orleans:Replication:Seeds:0", silo.Replication.GetAddresses(silo.Replication.PeerId)[0]), ("Orleans:Replication:AccessToken", Token)))
        {
            await remote.StartAsync();
            await UntilActiveAsync(silo, silos: 2);
            RequestContext.Set(IPlacementDirector.PlacementHintKey, remote.Address);
            Assert.Equal(1, await Notebook(remote).PutAsync("a", "1"));
            RequestContext.Clear();
            Assert.Equal(remote.Address, await remote.Grains.GetGrain<IManagementGrain>(0).GetActivationAddress(Notebook(remote)));
            Assert.Equal(2, await Notebook(remote).PutAsync("б", "два"));
            Assert.Equal(("a=1 б=два", 2), await Notebook(silo).LookAsync());
        }

        // It lives on where the replica is.
        await UntilActiveAsync(silo, silos: 1);
        Assert.Equal(("a=1 б=два", 2), await Notebook(silo).LookAsync());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Journals_on_a_shard_set_are_in_the_shards_of_their_grains_and_are_listed_in_order()
    {
        const int Shards = 3;
        var cancelled = TestContext.Current.CancellationToken;
        (string, string)[] settings = [("Orleans:Replication:Shards:orders:Count", $"{Shards}"), ("Orleans:Replication:Shards:orders:Replicas", "1"), ("Orleans:Journaling:Default:Group", "orders")];
        using var folder = new TestFolder();
        await using (var silo = await StartAsync(folder.Path, settings))
        {
            for (var i = 0; i < 20; i++)
                Assert.Equal(1, await silo.Grains.GetGrain<INotebookGrain>($"{i}").PutAsync("a", $"{i}"));
        }

        await using var restarted = await StartAsync(folder.Path, settings);
        var grains = Enumerable.Range(0, 20).Select(i => restarted.Grains.GetGrain<INotebookGrain>($"{i}")).ToList();
        for (var i = 0; i < 20; i++)
            Assert.Equal(($"a={i}", 1), await grains[i].LookAsync());
        var catalog = (IJournalStorageCatalog)restarted.Services.GetRequiredService<IJournalStorageProvider>();
        var ids = grains.ConvertAll(grain => grain.GetGrainId());
        Assert.Equal(ids.Select(id => id.ToString()).Order(StringComparer.Ordinal), (await catalog.ListAsync(null, cancelled).ToListAsync(cancelled)).Select(journal => journal.Id.Value));
        for (var shard = 0; shard < Shards; shard++)
        {
            using var snapshot = restarted.Replication.GetGroup($"orders.{shard}").OpenSnapshot(SegmentKeys.TableName);
            Assert.Equal(ids.Count(id => ShardKey.GetShard(id, Shards) == shard), snapshot.Scan(SegmentKeys.Header("Default", string.Empty)).Count());
        }
    }

    [Fact]
    public async Task Options_that_cannot_work_are_refused_before_the_start()
    {
        using var folder = new TestFolder();
        var error = await Assert.ThrowsAsync<OrleansConfigurationException>(() => StartAsync(folder.Path, ("Orleans:Journaling:Default:CompactionThresholdBytes", "0")));
        Assert.Contains("CompactionThresholdBytes", error.Message, StringComparison.Ordinal);
        error = await Assert.ThrowsAsync<OrleansConfigurationException>(() => StartAsync(folder.Path, ("Orleans:Journaling:Default:Group", "none")));
        Assert.Contains("'none'", error.Message, StringComparison.Ordinal);
    }

    private static INotebookGrain Notebook(TestSilo silo) => silo.Grains.GetGrain<INotebookGrain>("Ада/1");

    private static Task UntilActiveAsync(TestSilo observer, int silos) =>
        Wait.UntilAsync($"{silos} silos are active", () => Task.FromResult(observer.Services
            .GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatuses(onlyActive: true).Count == silos));

    /// <summary>Starts a silo that has its providers from configuration, and a replica.</summary>
    private static async Task<TestSilo> StartAsync(string folder, params (string Key, string Value)[] settings)
    {
        var silo = Create([("Orleans:Replication:DataDirectory", folder), .. settings]);
        await silo.StartAsync();
        return silo;
    }

    private static TestSilo Create(params (string Key, string Value)[] settings) => TestSilo.Create(
        silo => silo.AddJournaling().UseJsonJournalFormat(new DefaultJsonTypeInfoResolver()),
        [("Orleans:Clustering:ProviderType", "Raft"), ("Orleans:Journaling:Default:ProviderType", "Raft"), .. settings]);
}
