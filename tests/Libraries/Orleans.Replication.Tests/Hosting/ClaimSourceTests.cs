using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Tests.Grains;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>The names that a silo finds in its settings and attributes. The silo is built but not started.</summary>
public sealed class ClaimSourceTests
{
    private static readonly Lazy<IReadOnlyList<CatalogEntry>> Claims = new(Read);

    [Theory]
    [InlineData("service", "shop")]
    [InlineData("group/default", "group")]
    [InlineData("group/a", "group")]
    [InlineData("group/orders", "shards:4")]
    [InlineData("clustering", "a")]
    [InlineData("reminders", "orders")]
    [InlineData("storage/Default", "orders")]
    [InlineData("journals/ledgers", "a")]
    [InlineData("transactions/Default", "a")]
    [InlineData("streams/changes", "a")]
    [InlineData("directory/raft", "a")]
    [InlineData("grain/vault/vault", "storage/Default")]
    [InlineData("grain/account/balance", "transactions/Default")]
    [InlineData("grain/ledger", "journals/ledgers")]
    [InlineData("grain/shardedbasket/basket", "states/orders")]
    [InlineData("grain/plain/state", "storage/named")]
    [InlineData("grain/plain/unnamed", "storage/Default")]
    [InlineData("grain/plain/foreign", "outside")]
    [InlineData("grain/plain/unknown", null)]
    [InlineData("grain/versionstore/state", null)]
    public void A_silo_claims_each_name_with_its_place(string name, string? place) =>
        Assert.Equal(place, Claims.Value.SingleOrDefault(claim => claim.Name == name)?.Places.Single());

    [Fact]
    public void Claims_have_the_types_and_serializers()
    {
        var state = Claims.Value.Single(claim => claim.Name == "grain/shardedbasket/basket");

        Assert.Equal([typeof(Basket).FullName!], state.StateTypes);
        Assert.Equal(["Orleans.Serialization.Serializer"], state.Serializers);
        Assert.Equal([typeof(JsonGrainStorageSerializer).FullName!], Claims.Value.Single(claim => claim.Name == "storage/Default").Serializers);
    }

    private static IReadOnlyList<CatalogEntry> Read()
    {
        using var host = TestHosts.Silo(silo => silo
            .Configure<ClusterOptions>(cluster => cluster.ServiceId = "shop")
            .Configure<GrainTypeOptions>(types => types.Classes.Add(typeof(PlainGrain)))
            .AddRaftReplication(options => (options.Groups, options.Shards["orders"]) = (["a"], new() { Count = 4 }))
            .UseRaftClustering(options => options.Group = "a")
            .UseRaftReminderService(options => options.Group = "orders")
            .AddRaftGrainStorageAsDefault(options => options.Group = "orders")
            .AddRaftGrainStorage("named")
            .AddMemoryGrainStorage("memory")
            .AddRaftLogConsistencyProvider("ledgers", options => options.Group = "a")
            .AddRaftTransactionalStateStorageAsDefault(options => options.Group = "a")
            .AddRaftStreams("changes", options => options.Group = "a")
            .AddRaftGrainDirectory("raft", options => options.Group = "a"));
        return host.Services.GetRequiredService<IClaimSource>().Own;
    }

    /// <summary>Private, so that other silos do not find it.</summary>
    [StorageProvider(ProviderName = "named")]
    private sealed class PlainGrain(
        [PersistentState("")] IPersistentState<Basket> unnamed,
        [PersistentState("foreign", "memory")] IPersistentState<Basket> foreign,
        [PersistentState("unknown", "missing")] IPersistentState<Basket> unknown) : Grain<Basket>, IGrainWithStringKey
    {
        public object[] States => [unnamed, foreign, unknown];
    }
}
