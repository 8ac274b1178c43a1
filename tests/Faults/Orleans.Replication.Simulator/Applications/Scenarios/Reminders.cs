namespace Orleans.Replication.Simulator.Applications;

/// <summary>Orleans' reminder service on the table, while silos stop.</summary>
internal static class Reminders
{
    [Scenario]
    public static async Task Reminders_of_a_stopped_silo_fire_on_the_others(Simulation sim)
    {
        var trace = new GrainTrace();
        var cluster = new Deployment(sim, Settings.Default(sim) with { More = trace.AddTo });
        await cluster.StartAsync();
        var keys = Enumerable.Range(0, 12).Select(i => $"{i}").ToList();
        foreach (var key in keys)
            await cluster.Silos[0].CallAsync(key, grain => grain.Remind(TracedGrain.Period, TracedGrain.Period));
        await cluster.Silos[2].StopAsync();
        var before = keys.ToDictionary(key => key, key => trace.Count(key, "reminder"));
        var haveFired = await sim.UntilAsync(Seconds(10), () => keys.All(key => trace.Count(key, "reminder") > before[key]));
        sim.Require(haveFired, "A reminder has not fired again.");
    }

    [Scenario]
    public static async Task A_reminder_whose_first_tick_was_missed_fires_at_its_next_period(Simulation sim)
    {
        var trace = new GrainTrace();
        var cluster = new Deployment(sim, Settings.Default(sim) with { Silos = 1, More = trace.AddTo });
        await cluster.StartAsync();
        await cluster.Silos[0].CallAsync("often", grain => grain.Remind(Seconds(5), TracedGrain.Period));
        await cluster.Silos[0].CallAsync("daily", grain => grain.Remind(Seconds(5), TimeSpan.FromDays(1)));
        await cluster.Silos[0].StopAsync();
        await sim.Delay(Seconds(10));
        await cluster.StartAsync();
        sim.Require(await sim.UntilAsync(Seconds(10), () => trace.Count("often", "reminder") > 2), "The reminder has not fired.");
        sim.Require(trace.Count("daily", "reminder") == 0, "The missed tick has fired.");
    }
}
