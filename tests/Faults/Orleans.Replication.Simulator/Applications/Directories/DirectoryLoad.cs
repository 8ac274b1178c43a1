using Microsoft.Extensions.DependencyInjection;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The directory with more grains than fit into a command or a queue. Small limits stand for many grains.</summary>
internal static class DirectoryLoad
{
    [Scenario]
    public static Task The_entries_of_a_lost_silo_are_removed_in_steps(Simulation sim) => LoseSiloAsync(sim, grains: 700);

    [Scenario]
    public static Task Few_entries_that_do_not_fit_into_one_command_are_removed(Simulation sim) =>
        LoseSiloAsync(sim, grains: 240);

    [Scenario]
    public static async Task The_cleanup_continues_after_an_outage(Simulation sim)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim, options => options.MaxCommandBytes = 8 << 10))).Silos;
        var lost = await FillAsync(silos[2], 600);
        silos[2].Machine.Kill();
        silos[1].Machine.Disk.FlushTime = Ms(100);
        var end = sim.Now + Seconds(120);
        while (await CountEntriesAsync(silos[0], lost) >= 600 && sim.Now < end)
            await sim.Delay(Ms(100));

        silos[1].Machine.Disk.Fault = DiskFault.Hangs;
        await sim.Delay(Seconds(18));
        silos[1].Machine.Disk.Fault = DiskFault.None;
        await sim.Delay(Seconds(10));
        await RequireCleanupAsync(silos[0], lost);
    }

    [Scenario]
    public static async Task No_entry_stays_after_a_crash_of_all_silos(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { Silos = 1 });
        var lost = await FillAsync(cluster.Silos[0], 20);
        await cluster.StartAsync();
        await RequireCleanupAsync(cluster.Silos[0], lost);
    }

    [Scenario]
    public static async Task No_entry_stays_if_all_silos_crash_before_the_cleanup(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { Silos = 1 });
        var silo = cluster.Silos[0];
        var lost = await FillAsync(silo, 20);

        // After a reboot, the silo cannot end its former lease.
        silo.Machine.LosePower();
        await cluster.StartAsync();
        var status = await silo.CallAsync(
            services => Task.FromResult(services.GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatus(lost)));
        sim.Require(status == SiloStatus.Dead, $"The first incarnation is {status}.");
        sim.Require(await CountEntriesAsync(silo, lost) > 0, "The cleanup has not waited for the lease.");
        await cluster.StartAsync();
        await RequireCleanupAsync(silo, lost);
    }

    [Scenario]
    public static Task A_burst_of_activations_waits_for_room_and_so_does_the_stop(Simulation sim) =>
        ActivateAndStopAsync(sim, grains: 600, flushTime: Ms(1));

    [Scenario]
    public static Task A_burst_and_a_stop_wait_for_slow_disks(Simulation sim) =>
        ActivateAndStopAsync(sim, grains: 200, flushTime: Ms(150));

    /// <summary>One command for each entry would take longer than the host's time limit for a stop.</summary>
    [Scenario]
    public static async Task The_removals_of_a_stopping_silo_share_their_commands(Simulation sim)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim, options => options.MaxQueuedProposals = 16))).Silos;
        var stopped = await FillAsync(silos[2], 600);
        foreach (var silo in silos)
            silo.Machine.Disk.FlushTime = Ms(200);
        var began = sim.Now;
        sim.Require(await silos[2].TryStopAsync(TimeSpan.Zero), "The stop has not ended in time.");
        sim.Require(sim.Now - began < Seconds(20), $"The stop has taken {sim.Now - began}.");
        sim.Require(await CountEntriesAsync(silos[0], stopped) == 0, "The stop has left entries.");
    }

    [Scenario]
    public static async Task Removals_that_do_not_fit_into_one_command_run_alone(Simulation sim)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim, options => options.MaxCommandBytes = 8 << 10))).Silos;
        var stopped = await FillAsync(silos[2], 200);
        sim.Require(await silos[2].TryStopAsync(TimeSpan.Zero), "The stop has not ended in time.");
        sim.Require(await CountEntriesAsync(silos[0], stopped) == 0, "The stop has left entries.");
    }

    /// <summary>All grains save at their deactivation, and they are more than the queue holds.</summary>
    private static async Task ActivateAndStopAsync(Simulation sim, int grains, TimeSpan flushTime)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim, options => options.MaxQueuedProposals = 64))).Silos;
        foreach (var silo in silos)
            silo.Machine.Disk.FlushTime = flushTime;
        var stopped = await FillAsync(silos[2], grains);
        await CallAllAsync(silos[2], grains, grain => grain.Note(1));
        sim.Require(await silos[2].TryStopAsync(TimeSpan.Zero), "The stop has not ended in time.");
        await RequireCleanupAsync(silos[0], stopped);
        await RequireNumbersAsync(silos[0], grains, 1);
    }

    private static async Task LoseSiloAsync(Simulation sim, int grains)
    {
        var settings = ForAllGrains(sim, options => options.MaxCommandBytes = 8 << 10) with { HasWorker = true };
        var silos = (await StartAsync(sim, settings)).Silos;
        var survivor = await FillAsync(silos[0], 5);
        var lost = await AddressOfAsync(silos[2]);
        await CallAllAsync(silos[2], grains, grain => grain.Read());
        sim.Require(await CountEntriesAsync(silos[0], lost) >= grains - 5, "The grains are not on the silo.");
        silos[2].Machine.Kill();
        await RequireCleanupAsync(silos[0], lost);
        sim.Require(await CountEntriesAsync(silos[0], survivor) >= 5, "Entries of a running silo were removed.");
    }
}
