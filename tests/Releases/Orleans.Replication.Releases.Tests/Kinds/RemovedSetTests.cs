using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Kinds;

[Trait("Takes", "long")]
public sealed class RemovedSetTests
{
    [Fact]
    public async Task A_move_of_the_last_release_to_a_deleted_set_ends_and_leaves_nothing_in_the_way()
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(3));
        var sample = new StorageSample();
        string[] move = ["move", sample.Provider, "--shards", "1", "--replicas", "1", "--yes"];
        await using var silo = new DataSilo(shards: 0);
        await silo.StartAsync();
        await sample.AddAsync(silo, "a", "1");
        await silo.SucceedAsync(move);
        await silo.SucceedAsync("move", sample.Provider, "--to", "default", "--yes");
        await silo.Get<IdentityKeeper>().RecordAsync(patience.Token);
        await silo.SucceedAsync("catalog", "forget", "group/default-1");
        await silo.RestartAsync();
        var data = silo.Get<IOptions<RaftReplicationOptions>>().Value.DataDirectory;
        Directory.Delete(Path.Combine(data, "groups", "default-1.0"), recursive: true);

        // That release did not look for a map.
        var routes = silo.Get<DataRoutes>();
        var catalog = await routes.ReadCatalogAsync(patience.Token);
        var plan = MovePlan.Of(catalog, new() { Name = sample.Provider, Shards = 1 }, _ => 0, _ => false)!;
        await routes.ClientOf("default").ProposeAsync(CatalogTable.Change(catalog, new() { Put = { plan.Entry, plan.Set } }), patience.Token);
        while (routes.View.Catalog.Find(sample.Provider)!.Move.Phase != MovePhase.Cancelled)
            await Task.Delay(50, patience.Token);

        Assert.Single(await silo.LinesAsync("a"));
        Assert.Contains("default-2-1", await silo.SucceedAsync(move), StringComparison.Ordinal);
        await silo.SucceedAsync("backup", silo.NewPath());
        await sample.AddAsync(silo, "a", "2");
        Assert.Equal("12", await sample.ReadAsync(silo, "a"));
    }
}
