using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Backups;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Backups;

/// <summary>Backups of one silo with a further group and a shard set. The simulator has those with faults.</summary>
public sealed class ClusterBackupTests(ClusterBackupTests.Silos silos) : IClassFixture<ClusterBackupTests.Silos>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private IClusterBackup Backups => silos.Services(0).GetRequiredService<IClusterBackup>();

    [Fact]
    public async Task A_backup_has_all_groups_and_shards_and_replaces_no_file()
    {
        using var folder = new TestFolder();
        await silos.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(7);
        var path = folder.Sub("backup");
        var info = await Backups.WriteAsync(path, Cancelled);

        Assert.Equal(["default", "ledger", "orders.0", "orders.1"], info.Groups.Select(group => group.Name));
        Assert.Equal(("test", "orders", 2), (info.Service, info.Sets.Single().Name, info.Sets.Single().Count));
        var verified = await RaftBackup.VerifyAsync(path, cancellationToken: Cancelled);
        Assert.Equal((true, 1), (verified.IsWhole, verified.Groups[1].Records[Replication.Providers.Storage.GrainStorageTable.TableName]));
        await Assert.ThrowsAsync<IOException>(() => Backups.WriteAsync(path, Cancelled));
    }

    [Fact]
    public async Task A_destination_that_fails_leaves_no_copy_on_the_silo()
    {
        using var tooSmall = new MemoryStream(new byte[4096]);
        await Assert.ThrowsAsync<NotSupportedException>(() => Backups.WriteAsync(tooSmall, Cancelled));
        Assert.Empty(Directory.EnumerateDirectories(Path.Combine(silos.Folder(0), "backup-copies")));
    }

    [Fact]
    public async Task The_plan_follows_the_catalog_and_a_change_is_noticed()
    {
        var cluster = silos[0].Group;
        await Wait.UntilAsync("there is a catalog", async () => (await PlanAsync()).CatalogVersion > 0);
        var before = await PlanAsync();
        var elsewhere = new CatalogEntry { Name = "group/elsewhere", Places = { DataNames.Group }, Generation = 1 };
        var catalog = CatalogTable.Read(cluster.GetReader(CatalogTable.TableName));
        await cluster.ProposeAsync(CatalogTable.Change(catalog, new() { Put = { elsewhere } }), Cancelled);
        Assert.Equal(["default", "elsewhere", "ledger", "orders.0", "orders.1"], (await PlanAsync()).Groups.Select(group => group.Name));

        await silos.Services(0).GetRequiredService<CatalogCommands>().AnswerAsync(new() { Name = elsewhere.Name, Forget = true }, Cancelled);
        var after = await PlanAsync();
        Assert.Equal(before.Groups, after.Groups);
        Assert.False(before.IsSame(after));

        Task<BackupPlan> PlanAsync() => BackupPlan.ReadAsync(cluster, new(), Cancelled);
    }

    public sealed class Silos() : TestSilos(1, silo => silo
        .AddRaftGrainStorageAsDefault(options => options.Group = "ledger")
        .AddRaftReplication(options => (options.Groups, options.Shards["orders"]) = (["ledger"], new() { Count = 2, Replicas = 1 })));
}
