using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;
using static Orleans.Replication.Tests.Cluster.Catalog.CatalogSilos;

namespace Orleans.Replication.Tests.Cluster.Catalog;

/// <summary>Real silos whose settings and attributes change.</summary>
public sealed class CatalogTests
{
    private static readonly GrainId Cart = GrainId.Create("cart`1[[int]]", "1");

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_silo_with_another_group_does_not_start_until_the_change_is_allowed()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();
        await WriteAsync(silos.Services, 100);
        silos.Group = "a";

        var refusal = await silos.RefusalAsync();

        Assert.Contains("'storage/accounts' in 'default', but this silo looks for it in 'a'", refusal, StringComparison.Ordinal);
        Assert.Contains("orleans-replication catalog set storage/accounts a --at", refusal, StringComparison.Ordinal);
        silos.Options = options => options.CatalogChanges = [refusal[(refusal.LastIndexOf('=') + 1)..]];
        await silos.RestartAsync();
        Assert.Equal(0, await ReadAsync(silos.Services));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_first_call_after_a_place_was_set_back_waits_for_the_end_of_its_fence()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();
        await WriteAsync(silos.Services, 100);

        // The catalog has the data here. The leader finds this fence only at its next look.
        var fence = new Fence { Provider = "storage/accounts", Reason = "The data of 'storage/accounts' has left 'default': it was set." };
        for (var round = 0; round < 3; round++)
        {
            await silos.Replica("default").ProposeAsync(FenceTable.Add(fence), Cancelled);
            Assert.Equal(100, await ReadAsync(silos.Services));
        }
    }

    [Fact]
    public async Task After_a_change_on_purpose_running_silos_refuse_the_former_place_until_it_is_undone()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();
        await using var remote = silos.CreateWithoutReplica("shop", "default");
        await remote.StartAsync(Cancelled);
        await WriteAsync(remote.Services, 100);

        await silos.AskAsync(new() { Name = "storage/accounts", Places = { "a" } });

        await silos.WaitForFencesAsync("default", 1);
        foreach (var silo in (IServiceProvider[])[silos.Services, remote.Services])
        {
            var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => ReadAsync(silo));
            Assert.Contains("'a'", error.Message, StringComparison.Ordinal);
        }

        Assert.Equal(HealthStatus.Unhealthy, (await HealthAsync(silos.Services)).Status);
        await silos.AskAsync(new() { Name = "storage/accounts", Places = { "default" } });
        await silos.WaitForFencesAsync("default", 0);
        Assert.Equal(100, await ReadAsync(silos.Services));
        Assert.Equal(HealthStatus.Healthy, (await HealthAsync(silos.Services)).Status);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_group_refuses_a_state_that_has_left_it_to_callers_that_do_not_know_the_catalog()
    {
        await using var silos = new CatalogSilos { GrainClass = typeof(CartGrain<>) };
        await silos.RestartAsync();
        var (left, other) = (new StateReference<Basket>(Cart, "items"), new StateReference<Basket>(Cart, "other"));

        await silos.AskAsync(new() { Name = "grain/cart`1/items", Places = { "states/a" } });

        await silos.WaitForFencesAsync("default", 1);
        var client = await silos.ConnectAsync();
        var state = client.GetState(left);
        Func<Task>[] calls =
        [
            async () => await state.ReadAsync(cancellationToken: Cancelled),
            async () => await state.ReadAtAsync(1, Cancelled),
            async () => await state.WatchAsync(0, Cancelled).FirstAsync(Cancelled),
            async () => await state.WriteAsync(new(), 7, Cancelled),
            async () => await client.TransactAsync(new GroupTransaction().Write(other, new()).Write(left, new()), Cancelled),
            async () => await client.TransactAsync(new GroupTransaction().Require(left, 0).Write(other, new()), Cancelled),
            async () => await new LocalGroupClient(silos.Replica("default")).ReadStateAsync(
                Replication.Groups.States.StateKey.Encode(Cart, "items"), ReadConsistency.Stale, null, Cancelled),
        ];
        await client.GetState(other).WriteAsync(new(), 0, Cancelled);
        foreach (var call in calls)
            Assert.Contains("has left 'states/default'", (await Assert.ThrowsAnyAsync<ReplicationException>(call)).Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task After_a_move_silos_and_clients_reach_the_new_place_by_the_former_name()
    {
        await using var silos = new CatalogSilos { Options = options => options.Shards["set"] = new() { Count = 2, Replicas = 1 } };
        await silos.RestartAsync();
        var reference = new StateReference<Basket>(Cart, "items", "a");
        var local = silos.Services.GetRequiredKeyedService<IReplicationGroup>("a").GetState(reference);
        var remote = (await silos.ConnectAsync("a")).GetState(reference);
        await remote.WriteAsync(new() { Total = 1 }, null, Cancelled);
        var target = silos.Services.GetRequiredKeyedService<IReplicationGroup>("set").GetState(reference with { Group = "set" });
        await target.WriteAsync(new() { Total = 10 }, null, Cancelled);

        await silos.PutAsync(CatalogRules.Move(new() { Name = "states/a", Places = { "a" }, Generation = 1 }, "set"));

        await silos.WaitForFencesAsync("a", 1);
        Assert.Equal(12, await remote.ApplyAsync(new Add(2), Cancelled));
        Assert.Equal(15, await local.ApplyAsync(new Add(3), Cancelled));
        Assert.Equal(15, (await (await silos.ConnectAsync("a")).GetState(reference).ReadAsync(cancellationToken: Cancelled)).Total);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Another_service_is_refused_as_a_silo_without_a_replica_and_as_a_client()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();
        await using var other = silos.CreateWithoutReplica("bank", "default");
        var reference = new StateReference<Basket>(Cart, "items");

        Func<Task>[] calls =
        [
            () => other.StartAsync(Cancelled),
            async () => await (await silos.ConnectAsync(service: "bank")).GetState(reference).WriteAsync(new(), null, Cancelled),
        ];

        foreach (var call in calls)
        {
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(call);
            Assert.Matches("service 'shop', but .* ServiceId 'bank'", error.Message);
        }

        Assert.Equal(0, (await (await silos.ConnectAsync()).GetState(reference).ReadVersionedAsync(cancellationToken: Cancelled)).Version);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_backup_has_the_catalog_and_can_be_handed_to_another_service()
    {
        await using var original = new CatalogSilos { Options = options => options.Groups = [] };
        await original.RestartAsync();
        await WriteAsync(original.Services, 100);
        using var folder = new TestFolder();
        await original.Replica("default").BackupAsync(folder.Sub("backup"), Cancelled);
        await using var copy = new CatalogSilos { Service = "staging", Options = original.Options };
        var peer = copy.Cluster.Peer(0).Split('/')[^1];
        await RaftBackup.RestoreAsync(
            folder.Sub("backup"), new RaftRestoreOptions { DataDirectory = copy.Cluster.Folder(0), Member = peer, Voters = [peer] }, Cancelled);

        Assert.EndsWith("Orleans:Replication:CatalogChanges:0=service@1", await copy.RefusalAsync(), StringComparison.Ordinal);

        copy.Options += options => options.CatalogChanges = ["service@1"];
        await copy.RestartAsync();
        Assert.Equal(100, await ReadAsync(copy.Services));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_changed_attribute_or_name_stops_the_silo_and_an_accepted_name_is_an_alarm()
    {
        await using var silos = new CatalogSilos { GrainClass = typeof(CartGrain<>) };
        await silos.RestartAsync();
        await (await silos.ConnectAsync()).GetState(new StateReference<Basket>(Cart, "items")).WriteAsync(new(), null, Cancelled);

        silos.GrainClass = typeof(CartInOtherGroup<>);
        Assert.Contains("in 'states/default', but this silo looks for it in 'states/a'", await silos.RefusalAsync(), StringComparison.Ordinal);
        silos.GrainClass = typeof(CartWithOtherName<>);
        var refusal = await silos.RefusalAsync();
        Assert.Contains("its grains would start empty", refusal, StringComparison.Ordinal);
        silos.Options = options => options.CatalogChanges.Add(refusal[refusal.LastIndexOf("contract/", StringComparison.Ordinal)..^1]);
        await silos.RestartAsync();

        await Wait.UntilAsync("the alarm is raised", async () => (await HealthAsync(silos.Services)).Status == HealthStatus.Degraded);
        var alarm = Assert.Single((await silos.AskAsync(new())).Problems);
        Assert.EndsWith("catalog forget 'grain/cart`1/items' --at ADDRESS", alarm, StringComparison.Ordinal);
        await silos.AskAsync(new() { Name = "grain/cart`1/items", Forget = true });
        await Wait.UntilAsync("the alarm ends", async () => (await HealthAsync(silos.Services)).Status == HealthStatus.Healthy);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_group_cannot_become_a_shard_set_and_a_removed_group_is_an_alarm()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();

        silos.Options = options => (options.Groups, options.Shards["a"]) = ([], new() { Count = 2, Replicas = 1 });
        Assert.Contains("'group/a' as 'group', but", await silos.RefusalAsync(), StringComparison.Ordinal);
        silos.Options = options => options.Groups = [];
        await silos.RestartAsync();

        await Wait.UntilAsync("the alarm is raised", async () =>
            (await HealthAsync(silos.Services)).Description?.StartsWith("No silo claims the data of 'group/a'", StringComparison.Ordinal) == true);
        Assert.Matches("stopped or restarting.*renamed.*catalog forget", (await HealthAsync(silos.Services)).Description);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Before_the_cluster_has_a_catalog_the_stored_data_stops_a_silo_with_another_group()
    {
        await using var silos = new CatalogSilos { MayHaveCatalog = false };
        await silos.RestartAsync();
        await WriteAsync(silos.Services, 100);
        var removed = new Command(GrainStorageTable.TableName, GrainStorageTable.Key("removed", Account, "s"), GrainRecord.Encode([1]));
        await silos.Replica("a").ProposeAsync(removed, Cancelled);
        silos.MayHaveCatalog = true;
        silos.Group = "a";

        Assert.Contains("is in 'default', but this silo looks for it in 'a', which has none", await silos.RefusalAsync(), StringComparison.Ordinal);

        silos.Group = "default";
        await silos.RestartAsync();
        await Wait.UntilAsync("the catalog has the provider that was removed earlier", async () =>
            (await HealthAsync(silos.Services)).Description?.Contains("'storage/removed' in 'a'", StringComparison.Ordinal) == true);
    }

    // Releases of one grain. They are private, so that other silos do not find them.
    [GrainType("cart`1")]
    private sealed class CartGrain<T>([ReplicatedState("items")] IReplicatedState<T> items) : Release(items);

    [GrainType("cart`1")]
    private sealed class CartInOtherGroup<T>([ReplicatedState("items", "a")] IReplicatedState<T> items) : Release(items);

    [GrainType("cart`1")]
    private sealed class CartWithOtherName<T>([ReplicatedState("lines")] IReplicatedState<T> items) : Release(items);

    private abstract class Release(object state) : Grain, IGrainWithStringKey
    {
        public object State => state;
    }
}
