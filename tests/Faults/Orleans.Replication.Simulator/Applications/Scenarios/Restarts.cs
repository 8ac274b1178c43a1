using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>All silos stop, one after another. The last one has no majority to record its end.</summary>
internal static class Restarts
{
    /// <summary>Orleans alone would try for a minute to record each of two states of that silo.</summary>
    [Scenario]
    public static async Task The_last_silo_stops_without_waiting_for_a_majority(Simulation sim)
    {
        var world = await StartAsync(sim);
        foreach (var silo in world.Deployment.Silos)
            await RequireWithinAsync(sim, Seconds(15), $"The stop of {silo}", silo.StopAsync);
    }

    /// <summary>Orleans alone would wait for 90 s, until it no longer expects an answer from the last old address.</summary>
    [Scenario]
    public static async Task Silos_start_at_new_addresses_without_waiting_for_the_old_ones(Simulation sim)
    {
        var world = await StartAsync(sim);
        var deployment = world.Deployment;
        foreach (var silo in deployment.Silos)
            await silo.StopAsync();
        deployment.Settings = deployment.Settings with { More = silo => silo.Configure<EndpointOptions>(ports => ports.SiloPort++) };
        await RequireWithinAsync(sim, Seconds(30), "The start", deployment.StartAsync);
        await world.Users.CheckAsync(wakesAll: true);
    }

    private static async Task<ApplicationWorld> StartAsync(Simulation sim)
    {
        var settings = Settings.Default(sim) with { IsRelaxed = false };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("placed")]);
        await world.StartAsync();
        return world;
    }

    private static async Task RequireWithinAsync(Simulation sim, TimeSpan limit, string what, Func<Task> act)
    {
        var began = sim.Now;
        await act();
        sim.Require(sim.Now - began < limit, $"{what} took {sim.Now - began}.");
    }
}
