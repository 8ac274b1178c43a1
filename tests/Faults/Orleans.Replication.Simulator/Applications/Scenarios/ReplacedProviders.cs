using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A later registration replaces a Raft provider that has never stored anything.</summary>
internal static class ReplacedProviders
{
    public enum Replacement
    {
        MemoryGrainStorage,
        InMemoryReminderTable,
    }

    [Scenario]
    public static async Task A_provider_in_memory_gets_one_warning_and_no_alarm(Simulation sim, Replacement replacement)
    {
        sim.Warnings = [];
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { Silos = 1, More = Replace });
        await CallAllAsync(cluster.Silos[0], grains: 1, grain => grain.Add(1));
        await sim.Delay(Seconds(130));

        var warnings = sim.Warnings.Count(text => text.Contains($"{replacement} in place of", StringComparison.Ordinal));
        sim.Require(warnings == 1, $"{warnings} warnings name the class.");
        var alarm = await cluster.Silos[0].FindAlarmAsync();
        sim.Require(alarm is null, $"There is an alarm: {alarm}");

        void Replace(ISiloBuilder silo) => _ = replacement == Replacement.MemoryGrainStorage
            ? silo.AddMemoryGrainStorage(OrdinaryGrain.Provider)
            : silo.UseInMemoryReminderService();
    }
}
