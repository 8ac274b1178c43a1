using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Cluster.Shards;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>Silos with shards are removed from C#. The simulator does it under faults.</summary>
[Trait("Takes", "long")]
public sealed class SiloRemovalTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_removed_silo_passes_its_only_replicas_on_and_stops_its_application()
    {
        await using var cluster = new ShardSilos(count: 2, replicas: 1, maxSilos: 2);
        var stays = await cluster.StartAsync(1);
        var leaves = await cluster.StartAsync(1);
        await cluster.WaitUntilEvenAsync();
        var vaults = Enumerable.Range(1, 10).Select(i => (Value: i, Grain: stays.Grains.GetGrain<IVaultGrain>($"{i}"))).ToList();
        await Task.WhenAll(vaults.Select(vault => vault.Grain.SetAsync(vault.Value)));
        var (id, stopping) = (leaves.Replication.PeerId, leaves.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping);

        // The last voter is refused before any of its shards moves.
        var refusal = await Assert.ThrowsAsync<MembershipChangeException>(() => leaves.Group.RemoveAsync(stays.Replication.PeerId, Cancelled));
        Assert.Equal(MembershipChangeRefusal.LastVoter, refusal.Reason);
        Assert.Empty(cluster.Map.Leaving);

        await stays.Group.RemoveAsync(id, Cancelled);

        Assert.Equal(2, ShardSilos.ShardsOn(stays).Count(shard => shard.GetStatus().Members is [var only] && only.Id != id));
        await Wait.UntilAsync("the removed silo stops its application", () => Task.FromResult(stopping.IsCancellationRequested));
        await cluster.LoseAsync(leaves);
        await Wait.UntilAsync("the removed silo is declared dead", () => Task.FromResult(
            stays.Services.GetRequiredService<Orleans.Runtime.ISiloStatusOracle>().GetApproximateSiloStatuses(onlyActive: true).Count == 1));
        foreach (var (value, grain) in vaults)
            Assert.Equal(value, await grain.GetAsync());
    }
}
