using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>An import replaces a large entry through a second copy, while the disk is nearly full.</summary>
internal static class LargeOverwrites
{
    /// <summary>More parts than an entry may have that one command replaces.</summary>
    private const int Items = 4200;

    /// <summary>The copy itself can cause the shortage: its log takes space until the next snapshot.</summary>
    [Scenario]
    public static async Task An_overwrite_outlasts_a_short_lack_of_space(Simulation sim)
    {
        var (world, importing) = await BeginAsync(sim);

        await sim.Delay(Seconds(10));
        world.Deployment.Silos[0].Machine.Disk.Fault = DiskFault.None;

        var reply = await importing;
        sim.Require(reply.IsDone, $"{reply}");
        await RequireCountAsync(world, Items);
    }

    /// <summary>Other writes are refused while the copy fills the disk. So the import does not wait for minutes.</summary>
    [Scenario]
    public static async Task An_overwrite_without_room_soon_gives_up(Simulation sim)
    {
        var (world, importing) = await BeginAsync(sim);
        var began = sim.Now;

        var reply = await importing;

        sim.Require(!reply.IsDone && reply.Says("room for both copies"), $"{reply}");
        sim.Require(sim.Now - began < Seconds(45), $"The import has waited for {sim.Now - began}.");
        await RequireCountAsync(world, Items + 1);
    }

    /// <summary>Exports a dictionary, adds an item, and starts to import the export on a nearly full disk.</summary>
    private static async Task<(ApplicationWorld World, Task<Reply> Importing)> BeginAsync(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1 }, []);
        await world.StartAsync();
        var silo = world.Deployment.Silos[0];
        await silo.CallAsync(FillAsync);
        var file = world.Terminal.NewFile();
        await world.Terminal.RequireAsync($"export {file}");
        await silo.CallAsync(services => NumbersIn(services).SetAsync(-1, 0).AsTask());

        silo.Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(10));
        return (world, world.Terminal.RunAsync($"import {file} --overwrite"));
    }

    private static async Task<bool> FillAsync(IServiceProvider services)
    {
        foreach (var some in Enumerable.Range(0, Items).Chunk(200))
            await NumbersIn(services).SetManyAsync(some.Select(key => KeyValuePair.Create(key, key)));
        return true;
    }

    private static async Task RequireCountAsync(ApplicationWorld world, int expected)
    {
        var count = await world.Deployment.CallAsync(services => NumbersIn(services).CountAsync().AsTask());
        world.Sim.Require(count == expected, $"The dictionary has {count} items, and not {expected}.");
    }

    private static IReplicatedDictionary<int, int> NumbersIn(IServiceProvider services) => services.GetRequiredService<IReplicationGroup>()
        .GetDictionary(new DictionaryReference<int, int>(GrainId.Create("dictionary", "large"), "numbers"));
}
