using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Groups.Tables;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>What a silo does on a disk that is nearly full.</summary>
public sealed class FullDiskTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_silo_with_a_nearly_full_disk_starts_reads_and_deletes_but_refuses_writes()
    {
        long? reserve = null;
        await using var cluster = await TestSilos.CreateAsync(
            1, silo => silo.Configure<RaftReplicationOptions>(options => options.MinFreeDiskBytes = reserve));
        await cluster.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);
        await Basket().ApplyAsync(new Add(5));
        await cluster.StopAsync(0);

        // No disk has so much.
        reserve = 1L << 60;
        await cluster.RestartAsync(0);
        var vault = cluster.Grains(0).GetGrain<IVaultGrain>("1");
        Assert.Equal(1, await vault.GetAsync());
        Assert.Contains("nearly full", (await Assert.ThrowsAsync<OrleansException>(() => vault.SetAsync(2))).Message, StringComparison.Ordinal);
        await cluster.Grains(0).GetGrain<IVaultGrain>("1").ClearAsync();
        await Assert.ThrowsAsync<ReplicationDiskFullException>(async () => await Basket().ApplyAsync(new Add(1)));
        Assert.True(await Basket().ApplyAsync(new Take(1)));
        await Assert.ThrowsAsync<ReplicationDiskFullException>(
            async () => await Basket().ApplyAsync(basket => basket.Double()));
        Assert.Equal(2, await Basket().ApplyAsync(basket => basket.Halve()));
        Assert.True(await Basket().ClearAsync());

        IReplicatedState<Basket> Basket() =>
            cluster.Services(0).GetRequiredService<IReplicationGroup>().GetState(new StateReference<Basket>(GrainId.Create("shop", "1"), "basket"));
    }

    /// <summary>One digit for each kind of command, in the order of the samples.</summary>
    [Theory]
    [InlineData("membership", "11111")]
    [InlineData("grain-directory", "11111")]
    [InlineData("grain-storage", "011")]
    [InlineData("reminders", "011")]
    [InlineData("transactions", "010")]
    [InlineData("journals", "01")]
    [InlineData("stream-positions", "1")]
    [InlineData("shards", "11")]
    public void With_a_nearly_full_disk_providers_accept_writes_that_free_space_or_that_the_cluster_needs(string table, string accepted) => Assert.Equal(accepted, string.Concat(
        CommandSamples.All.Where(command => command.Table == table)
            .Select(command => CommandSamples.Table(table).RunsOnFullDisk(command.Key.Span, command.Payload) ? '1' : '0')));
}
