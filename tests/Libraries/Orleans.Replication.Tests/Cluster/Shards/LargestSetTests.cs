using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Replication.Groups;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Providers.GrainDirectories;
using Orleans.Replication.Tests.Providers.Journals;
using Orleans.Replication.Tests.Providers.Reminders;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Providers.Transactions;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>All providers on the largest set. Each shard has one replica, so a silo reaches most of them through others.</summary>
public sealed class LargestSetTests
{
    private const string Set = ShardSilos.Set;
    private const int Count = ShardSets.MaxCount;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Every_provider_works_on_every_shard_while_the_application_watches_all_of_them()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, Configure);
        var (one, other) = (cluster.Grains(0), cluster.Grains(1));
        var watches = Enumerable.Range(0, Count).Select(shard => cluster.Services(1).GetRequiredKeyedService<IReplicationGroup>($"{Set}.{shard}")
            .WatchAsync(0, Cancelled).FirstAsync(Cancelled).AsTask()).ToList();

        // The part in braces decides the shard, whatever the type of the grain.
        var keys = Enumerable.Range(0, 100 * Count).Select(i => $"{{{i}}}")
            .DistinctBy(key => ShardKey.GetShard(GrainId.Create("any", key), Count)).ToList();
        Assert.Equal(Count, keys.Count);
        foreach (var key in keys)
            await Wait.UntilAsync("Orleans has loaded the reminders", () => TrySetAsync(one.GetGrain<IClockGrain>(key)));
        await Parallel.ForEachAsync(keys, new ParallelOptions { MaxDegreeOfParallelism = 16 }, async (key, _) =>
        {
            await other.GetGrain<IReplicatedLedgerGrain>(key).LookAsync();
            await one.GetGrain<IReplicatedLedgerGrain>(key).BookAsync(1);
            await one.GetGrain<IShardedBasketGrain>(key).Add(2);
            await one.GetGrain<IVaultGrain>(key).SetAsync(3);
            await one.GetGrain<IAccountGrain>(key).AddAsync(4);
            var (activation, _) = await one.GetGrain<IPreciousGrain>(key).WhoAsync();

            var vault = new GrainState<Vault>();
            await cluster.Services(1).GetRequiredService<Orleans.Storage.IGrainStorage>()
                .ReadStateAsync("vault", one.GetGrain<IVaultGrain>(key).GetGrainId(), vault);
            Assert.Equal((3, 4), (vault.State!.Amount, await other.GetGrain<IAccountGrain>(key).GetAsync()));
            Assert.Equal(activation, (await other.GetGrain<IPreciousGrain>(key).WhoAsync()).Activation);
            await Wait.UntilAsync("the journal follows", async () => (await other.GetGrain<IReplicatedLedgerGrain>(key).LookAsync()).Sum == 1);
        });

        Assert.All(await Task.WhenAll(watches), change => Assert.Equal("basket", change.StateName));
        Assert.Equal(Count, (await cluster.Reminders(1).ReadRows(0, 0)).Reminders.Count);
        var directory = cluster.Services(1).GetRequiredKeyedService<IGrainDirectory>(PreciousGrain.DirectoryName);
        await directory.UnregisterSilos([cluster.Address(0), cluster.Address(1), cluster.Address(2)]);
        foreach (var key in keys)
            Assert.Null(await directory.Lookup(one.GetGrain<IPreciousGrain>(key).GetGrainId()));
    }

    /// <summary>
    /// At its start, each silo reads its 30 ranges of the hash ring from each shard. Orleans lets a new reminder wait for
    /// these reads for only 20 s, and then asks for a retry.
    /// </summary>
    private static async Task<bool> TrySetAsync(IClockGrain clock)
    {
        try
        {
            await clock.SetAsync(TimeSpan.FromDays(1));
            return true;
        }
        catch (OrleansException error) when (error.Message.Contains("is still initializing", StringComparison.Ordinal))
        {
            return false;
        }
    }

    private static void Configure(ISiloBuilder silo)
    {
        silo.AddRaftReplication(options =>
            {
                ShardSilos.BePatient(options);
                options.Shards[Set] = new() { Count = Count, Replicas = 1 };
            })
            .UseRaftReminderService(options => options.Group = Set)
            .AddRaftGrainDirectory(PreciousGrain.DirectoryName, options => options.Group = Set)
            .AddRaftLogConsistencyProvider(LedgerGrain.ProviderName, options => options.Group = Set)
            .UseTransactions()
            .AddRaftTransactionalStateStorageAsDefault(options => options.Group = Set)
            .Configure<ClusterMembershipOptions>(options => options.ProbeTimeout = TimeSpan.FromSeconds(20));
        silo.Services.ConfigureAll<RaftGrainStorageOptions>(options => options.Group = Set);
    }
}
