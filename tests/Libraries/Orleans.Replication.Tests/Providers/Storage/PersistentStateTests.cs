using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>Grains with ordinary persistent state, in a silo that is a group of its own.</summary>
public sealed class PersistentStateTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_state_of_a_grain_survives_a_restart_of_the_silo()
    {
        await using var cluster = await TestSilos.CreateAsync(1);
        await cluster.Grains(0).GetGrain<IVaultGrain>("сейф/1").SetAsync(5);
        await cluster.RestartAsync(0);
        Assert.Equal(5, await cluster.Grains(0).GetGrain<IVaultGrain>("сейф/1").GetAsync());
    }

    [Fact]
    public async Task A_conflict_deactivates_the_grain_and_the_next_call_reads_the_stored_state()
    {
        await using var cluster = await TestSilos.CreateAsync(1);
        var vault = cluster.Grains(0).GetGrain<IVaultGrain>("1");
        await vault.SetAsync(5);
        var before = await vault.WhoAsync();
        await WriteBehindTheGrainsBackAsync(cluster, vault.GetGrainId(), 6);

        await Assert.ThrowsAsync<InconsistentStateException>(() => vault.SetAsync(7));
        Assert.Equal(6, await vault.GetAsync());
        Assert.NotEqual(before, await vault.WhoAsync());
        await vault.SetAsync(8);
    }

    [Fact]
    public async Task A_cleared_state_can_be_written_again()
    {
        await using var cluster = await TestSilos.CreateAsync(1);
        var vault = cluster.Grains(0).GetGrain<IVaultGrain>("1");
        await vault.SetAsync(5);
        await vault.ClearAsync();
        Assert.Equal(0, await vault.GetAsync());
        await vault.SetAsync(6);
        Assert.Equal(6, await vault.GetAsync());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_unreadable_state_causes_an_error_until_its_grain_clears_it()
    {
        await using var cluster = await TestSilos.CreateAsync(1);
        var vault = cluster.Grains(0).GetGrain<IVaultGrain>("1");
        var storage = cluster.Services(0).GetRequiredService<IGrainStorage>();
        await storage.WriteStateAsync("vault", vault.GetGrainId(), new GrainState<string>("no vault"));

        await Assert.ThrowsAsync<UnreadableRecordException>(vault.GetAsync);
        await Assert.ThrowsAsync<UnreadableRecordException>(() => vault.SetAsync(1));
        var read = new GrainState<string>();
        await storage.ReadStateAsync("vault", vault.GetGrainId(), read);
        Assert.Equal("no vault", read.State);

        await vault.ClearAsync();
        Assert.Equal(0, await vault.GetAsync());
        await vault.SetAsync(6);
        Assert.Equal(6, await vault.GetAsync());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_state_that_becomes_readable_again_has_its_old_value()
    {
        await using var cluster = await TestSilos.CreateAsync(1);
        var vault = cluster.Grains(0).GetGrain<IVaultGrain>("1");
        var storage = cluster.Services(0).GetRequiredService<IGrainStorage>();
        var state = new GrainState<string>("no vault");
        await storage.WriteStateAsync("vault", vault.GetGrainId(), state);
        await Assert.ThrowsAsync<UnreadableRecordException>(vault.GetAsync);

        await storage.WriteStateAsync("vault", vault.GetGrainId(), new GrainState<Vault>(new() { Amount = 5 }, state.ETag));
        await Wait.UntilAsync("an activation that can read the state", async () => await Record.ExceptionAsync(vault.GetAsync) is null);
        Assert.Equal(5, await vault.GetAsync());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_grain_keeps_its_state_when_it_moves_to_another_silo()
    {
        await using var cluster = await TestSilos.CreateAsync(3);
        var vault = cluster.Grains(0).GetGrain<IVaultGrain>("1");
        await vault.SetAsync(5);
        var before = await vault.WhoAsync();
        await vault.MoveAsync(Enumerable.Range(0, 3).Select(cluster.Address).First(address => address.ToParsableString() != before.Silo));
        await Wait.UntilAsync("the grain on the other silo", async () => (await vault.WhoAsync()).Silo != before.Silo);
        Assert.Equal(5, await vault.GetAsync());
        await vault.SetAsync(6);
        Assert.Equal(6, await vault.GetAsync());
    }

    private static async Task WriteBehindTheGrainsBackAsync(TestSilos cluster, GrainId grain, int amount)
    {
        var storage = cluster.Services(0).GetRequiredService<IGrainStorage>();
        var state = new GrainState<Vault>();
        await storage.ReadStateAsync("vault", grain, state);
        state.State = new() { Amount = amount };
        await storage.WriteStateAsync("vault", grain, state);
    }
}
