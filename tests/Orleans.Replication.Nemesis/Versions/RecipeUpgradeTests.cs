using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>A map and a scheduler of cluster version 2 keep their data through an upgrade.</summary>
public sealed class RecipeUpgradeTests
{
    private readonly StoredRecipes _recipes = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Both_releases_share_the_states_and_the_rise_converts_them()
    {
        var earlier = await EarlierBuild.GetAsync(EarlierBuild.OfVersion2, Cancelled);
        await using var cluster = new ShardedSilos(1) { Program = earlier.Silo, GracePeriod = TimeSpan.FromMinutes(10) };
        await cluster.AddAsync(3, Cancelled);
        var silos = cluster.Silos.ToArray();
        await UseAsync(silos[0]);

        // The leader runs the operations. It is of the earlier release first, and then of this one.
        var last = await cluster.FindLeaderAsync(Cancelled);
        foreach (var silo in silos.Where(silo => silo != last))
            await UpgradeAsync(silo);
        await UseAsync(last);
        await last.StopAsync(Cancelled);
        await cluster.HealAsync(Cancelled);
        await UseAsync(last);
        await UpgradeAsync(last);

        await Eventually.HoldsAsync(
            async token => (await cluster.AskAsync(last, ["raise-version"], token)).ExitCode == 0, "the version to rise", Cancelled);
        await UseAsync(last);
        var listed = (await cluster.AskAsync(last, ["state", "list", "--provider", "dictionaries/default"], Cancelled)).Done().Output;
        Assert.All((string[])["map", "scheduler"], name => Assert.Contains(name, listed, StringComparison.Ordinal));

        var leader = await cluster.FindLeaderAsync(Cancelled);
        leader.Kill();
        await UseAsync(silos.First(silo => silo != leader));
        cluster.IsDone = true;

        Task UseAsync(KeyValueSilo silo) => _recipes.UseAsync(cluster.GatewayPortOf(silo), Cancelled);

        async Task UpgradeAsync(KeyValueSilo silo)
        {
            await silo.StopAsync(Cancelled);
            silo.Program = ShardedSilos.CurrentBuild;
            await cluster.HealAsync(Cancelled);
            await UseAsync(silo);
        }
    }
}
