using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>Silos of a Raft cluster that stop and come back. The simulator's <c>Restarts</c> check how long that takes.</summary>
[Trait("Takes", "long")]
public sealed class SiloRestartTests
{
    [Fact]
    public async Task A_stopped_silo_is_dead_in_the_table_and_can_return_and_the_others_continue()
    {
        await using var cluster = await SiloCluster.CreateAsync(3);
        await cluster.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);
        var stopped = cluster.Address(2);

        // By default, a stopping silo does not wait for a slow election to record its end.
        cluster.Services(2).GetRequiredService<IOptions<RaftReplicationOptions>>().Value.ShutdownTimeout = TimeSpan.FromMinutes(1);
        await cluster.StopAsync(2);

        Assert.Equal(SiloStatus.Dead, (await cluster.ReadTableAsync(0)).TryGet(stopped)!.Item1.Status);
        await cluster.WaitUntilAllSeeAsync(stopped, SiloStatus.Dead);
        Assert.Equal(1, await cluster.Grains(1).GetGrain<IVaultGrain>("1").GetAsync());
        await cluster.Grains(1).GetGrain<IVaultGrain>("2").SetAsync(2);

        await cluster.StartAsync(2);
        var back = cluster.Address(2);
        Assert.Equal(stopped.Endpoint, back.Endpoint);
        Assert.True(back.Generation > stopped.Generation);
        await cluster.WaitUntilAllSeeAsync(back, SiloStatus.Active);
        Assert.Equal(2, await cluster.Grains(2).GetGrain<IVaultGrain>("2").GetAsync());
    }

    [Fact]
    public async Task All_silos_can_restart_on_the_same_endpoints()
    {
        await using var cluster = await SiloCluster.CreateAsync(3);
        await cluster.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        for (var i = 0; i < 3; i++)
            await cluster.WaitUntilAllSeeAsync(cluster.Address(i), SiloStatus.Active);
        Assert.Equal(1, await cluster.Grains(1).GetGrain<IVaultGrain>("1").GetAsync());
    }

    [Fact]
    public async Task All_silos_can_restart_at_new_addresses()
    {
        await using var cluster = await SiloCluster.CreateAsync(3);
        await cluster.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);
        for (var i = 0; i < 3; i++)
        {
            // The last one has no majority to record its end.
            await cluster.StopAsync(i);
            cluster.Move(i);
        }

        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        Assert.Equal(1, await cluster.Grains(1).GetGrain<IVaultGrain>("1").GetAsync());
    }

    [Fact]
    public async Task When_all_silos_stop_together_the_last_one_still_saves_the_state_of_its_deactivating_grains()
    {
        await using var cluster = await SiloCluster.CreateAsync(3);
        for (var i = 0; i < 3; i++)
            await cluster.Grains(i).GetGrain<ISaverGrain>($"{i}").PrepareAsync(deactivationTime: i * TimeSpan.FromSeconds(3));

        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));

        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        for (var i = 0; i < 3; i++)
            Assert.True(await cluster.Grains(0).GetGrain<ISaverGrain>($"{i}").IsSavedAsync(), $"The grain on silo {i} did not save its state.");
    }
}
