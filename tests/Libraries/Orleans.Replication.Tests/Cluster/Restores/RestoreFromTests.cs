using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Backups.Restores;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Restores;

/// <summary>New silos found their cluster from a backup. The simulator has whole backups, discovery and interruptions.</summary>
public sealed class RestoreFromTests : IDisposable
{
    private readonly TestFolder _folder = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string Backup => _folder.Sub("backup");

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_single_silo_restores_once_and_watches_from_lost_versions_get_the_restored_state()
    {
        long kept, lost;
        await using (var original = await TestSilo.StartOneAsync(_folder.Sub("original")))
        {
            kept = await State(original, "a").WriteAsync(1, cancellationToken: Cancelled);
            await original.Group.BackupAsync(Backup, Cancelled);
            await State(original, "b").WriteAsync(2, cancellationToken: Cancelled);
            lost = await State(original, "a").WriteAsync(3, cancellationToken: Cancelled);
        }

        await using (var silo = await TestSilo.StartOneAsync(_folder.Sub("new"), options => options.RestoreFrom = Backup))
        {
            await using var watch = State(silo, "a").WatchAsync(lost, Cancelled).GetAsyncEnumerator(Cancelled);
            Assert.True(await watch.MoveNextAsync());
            Assert.Equal((StateChangeKind.Compacted, 1, true), (watch.Current.Kind, watch.Current.Value, watch.Current.Version > lost));
            var gone = await State(silo, "b").WatchAsync(lost, Cancelled).FirstAsync(Cancelled);
            Assert.Equal((StateChangeKind.Compacted, 0), (gone.Kind, gone.Value));
            var all = await silo.Services.GetRequiredService<IReplicationGroup>().WatchAsync(lost, Cancelled).FirstAsync(Cancelled);
            Assert.Equal((StateChangeKind.Compacted, kept), (all.Kind, all.Version));

            var next = await State(silo, "a").WriteAsync(4, kept, Cancelled);
            Assert.True(await watch.MoveNextAsync());
            Assert.Equal((StateChangeKind.Written, next), (watch.Current.Kind, watch.Current.Version));
        }

        await using var restarted = await TestSilo.StartOneAsync(_folder.Sub("new"), options => options.RestoreFrom = Backup);
        Assert.Equal(4, await State(restarted, "a").ReadAsync(cancellationToken: Cancelled));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_founds_no_cluster_with_a_missing_or_damaged_backup_and_no_missing_group_unless_it_is_named()
    {
        Assert.Contains("cannot be opened", await RefusalAsync(), StringComparison.Ordinal);
        await using (var original = await TestSilo.StartOneAsync(_folder.Sub("original"), Configure))
        {
            await State(original, "a").WriteAsync(1, cancellationToken: Cancelled);
            await original.Group.BackupAsync(Backup, Cancelled);
        }

        Assert.EndsWith("RestoreWithout=ledger,orders", await RefusalAsync(), StringComparison.Ordinal);
        var bytes = await File.ReadAllBytesAsync(Backup, Cancelled);
        await File.WriteAllBytesAsync(Backup, bytes[..^100], Cancelled);
        Assert.Contains("is damaged", await RefusalAsync("ledger", "orders"), StringComparison.Ordinal);
        var withoutSetting = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => TestSilo.StartOneAsync(_folder.Sub("new")));
        Assert.Contains("is not finished", withoutSetting.Message, StringComparison.Ordinal);

        await File.WriteAllBytesAsync(Backup, bytes, Cancelled);
        await using var silo = await StartAsync("ledger", "orders");
        Assert.Equal(1, await State(silo, "a").ReadAsync(cancellationToken: Cancelled));
        await Wait.UntilAsync("the empty groups serve", () => Task.FromResult(silo.Replication.Groups.Count(group => group.IsServing) == 3));

        static void Configure(Configuration.RaftReplicationOptions options) =>
            (options.Groups, options.Shards["orders"]) = (["ledger"], new() { Count = 1, Replicas = 1 });

        Task<TestSilo> StartAsync(params string[] without) => TestSilo.StartOneAsync(_folder.Sub("new"), options =>
        {
            Configure(options);
            (options.RestoreFrom, options.RestoreWithout) = (Backup, without);
        });

        async Task<string> RefusalAsync(params string[] without) =>
            (await Assert.ThrowsAsync<ReplicationConfigurationException>(() => StartAsync(without))).Message;
    }

    [Theory]
    [InlineData("https://store.invalid/backups/monday.backup?sv=1&sig=secret")]
    [InlineData("https:/store.invalid/backups/monday.backup?sv=1&sig=secret")]
    [InlineData("store.invalid/backups/monday.backup?sv=1&sig=secret")]
    public async Task An_address_with_a_signature_is_refused_without_showing_it(string address)
    {
        var refused = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            () => TestSilo.StartOneAsync(_folder.Sub("new"), options => options.RestoreFrom = address));
        Assert.Contains("has a query", refused.Message, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", refused.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Peers_restore_together_and_refuse_another_backup_while_their_cluster_serves()
    {
        await using (var original = await SiloCluster.CreateAsync(1))
        {
            await original.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);
            var group = original.Services(0).GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
            await group.BackupAsync(Backup, Cancelled);
            await group.BackupAsync(_folder.Sub("other"), Cancelled);
        }

        var given = Backup;
        await using var cluster = await SiloCluster.CreateAsync(3, silo => silo.AddRaftReplication(options => options.RestoreFrom = given));
        Assert.Equal(1, await cluster.Grains(1).GetGrain<IVaultGrain>("1").GetAsync());
        await cluster.Grains(1).GetGrain<IVaultGrain>("1").SetAsync(2);

        await cluster.StopAsync(2);
        Array.ForEach(Directory.GetDirectories(cluster.Folder(2)), folder => Directory.Delete(folder, recursive: true));
        given = _folder.Sub("other");
        var refused = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => cluster.StartAsync(2));
        Assert.Contains("has the data of a cluster with the name", refused.Message, StringComparison.Ordinal);
        given = Backup;
        await cluster.StartAsync(2);
        Assert.Equal(2, await cluster.Grains(2).GetGrain<IVaultGrain>("1").GetAsync());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task After_a_restore_of_only_default_the_first_start_founds_no_missing_group_unless_it_is_named()
    {
        await using (var original = await TestSilo.StartOneAsync(_folder.Sub("original")))
            await original.Group.BackupAsync(Backup, Cancelled);
        var data = _folder.Sub("new");
        var peer = TestSilo.MakePeer(data, 1).Split('/')[^1];
        var restored = await RaftBackup.RestoreAsync(Backup, new() { DataDirectory = data, Member = peer, Voters = [peer] }, Cancelled);
        PartialRestore.Mark(data, restored.Incarnation);

        var refused = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            () => TestSilo.StartOneAsync(data, options => options.Groups = ["ledger"]));
        Assert.EndsWith("RestoreWithout=ledger", refused.Message, StringComparison.Ordinal);
        await (await TestSilo.StartOneAsync(data, options => (options.Groups, options.RestoreWithout) = (["ledger"], ["ledger"]))).DisposeAsync();
        await using var later = await TestSilo.StartOneAsync(data, options => options.Groups = ["ledger", "added"]);
        await Wait.UntilAsync("all groups serve", () => Task.FromResult(later.Replication.Groups.Count(group => group.IsServing) == 3));
    }

    [Fact]
    public void The_folder_of_a_waiting_silo_is_in_use()
    {
        var data = _folder.Sub("new");
        StartLock.RequireFree(data);
        using (StartLock.Hold(data))
            Assert.Throws<RaftStorageException>(() => StartLock.RequireFree(data));
        StartLock.RequireFree(data);
        Assert.Empty(Directory.GetFiles(data));
    }

    [Fact]
    public void A_silo_that_answers_without_the_backup_is_not_called_silent()
    {
        var unfit = AbsentSilos.Unfit(new(System.Net.IPAddress.Loopback, 1), "no backup");

        Assert.StartsWith("127.0.0.1:1 answers", FoundersRules.Next("a", 1, null, [], [unfit]).Reason, StringComparison.Ordinal);
        Assert.Equal($"No answer from b; {unfit}", AbsentSilos.Describe([unfit, "b"]));
    }

    private static IReplicatedState<int> State(TestSilo silo, string key) =>
        silo.Services.GetRequiredService<IReplicationGroup>().GetState(new StateReference<int>(GrainId.Create("number", key), "number"));
}
