using Microsoft.Extensions.DependencyInjection;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A silo outside UTC stores local times.</summary>
internal static class LocalTimes
{
    /// <summary><c>DateTime.Now.AddDays(30)</c> gives such a time for one hour in each year.</summary>
    [Scenario]
    public static async Task A_time_that_the_clock_skips_comes_back_as_the_same_instant(Simulation sim)
    {
        using var zone = new LocalZone("Europe/Berlin");
        var skipped = new DateTime(2031, 3, 30, 2, 30, 0, DateTimeKind.Local);
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1 }, []);
        await world.StartAsync();

        var copies = await world.Deployment.Silos[0].CallAsync(services => StoreAndReadAsync(services, skipped));

        foreach (var copy in copies)
            sim.Require(copy.Kind == DateTimeKind.Local && copy == skipped.AddHours(1), $"{skipped:O} has come back as {copy:O}.");
    }

    /// <returns>The time from grain storage, which uses JSON, and from a replicated state, which is binary.</returns>
    private static async Task<DateTime[]> StoreAndReadAsync(IServiceProvider services, DateTime time)
    {
        var grain = GrainId.Create("coupon", "1");
        var storage = services.GetRequiredService<IGrainStorage>();
        await storage.WriteStateAsync("stored", grain, new GrainState<List<DateTime>>([time]));
        var stored = new GrainState<List<DateTime>>([]);
        await storage.ReadStateAsync("stored", grain, stored);

        var state = services.GetRequiredService<IReplicationGroup>().GetState(new StateReference<List<DateTime>>(grain, "replicated"));
        await state.OverwriteAsync([time]);
        var replicated = await state.ReadAsync();
        return [stored.State!.Single(), replicated.Single()];
    }
}
