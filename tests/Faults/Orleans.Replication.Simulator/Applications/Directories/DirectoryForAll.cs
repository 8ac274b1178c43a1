using Microsoft.Extensions.DependencyInjection;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The procedures and outages of a cluster whose default grain directory is the Raft directory.</summary>
internal static class DirectoryForAll
{
    private const int Grains = 8;

    [Scenario]
    public static async Task A_rollout_keeps_calls_linearizable_and_loses_no_save(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim));
        await new OrdinaryCalls(cluster, Grains, Ms(100))
            .AccompanyAsync(() => cluster.RollOutAsync(cluster.Settings), isPlanned: true);
    }

    // The reserve is 1 GiB, and a loan is an eighth of it.
    [Scenario]
    public static Task On_nearly_full_disks_grains_activate_while_the_reserve_lends(Simulation sim) =>
        UseUpLoanAsync(sim, fromMegabytes: 600, toMegabytes: 420);

    [Scenario]
    public static Task Activations_leave_half_of_a_late_loan_to_deletions(Simulation sim) =>
        UseUpLoanAsync(sim, fromMegabytes: 380, toMegabytes: 300);

    [Scenario]
    public static async Task A_single_silo_keeps_its_grains_through_five_minutes_in_a_debugger(Simulation sim)
    {
        var silo = (await StartAsync(sim, ForAllGrains(sim) with { Silos = 1 })).Silos[0];
        await CallAllAsync(silo, Grains, grain => grain.Note(1));
        var lease = await ReadLeaseAsync();
        silo.Machine.Process!.Pause();
        await sim.Delay(Seconds(300));
        silo.Machine.Process!.Resume();
        await RequireNumbersAsync(silo, Grains, 1);
        await sim.Delay(Seconds(15));
        sim.Require(await ReadLeaseAsync() == lease, "The silo has lost its lease, and so its grains.");
        await RequireNumbersAsync(silo, Grains, 1);

        Task<long> ReadLeaseAsync() => silo.CallAsync(
            services => Task.FromResult(services.GetRequiredService<Providers.GrainDirectories.SiloLease>().Number));
    }

    [Scenario]
    public static async Task Reminders_wake_the_grains_of_a_lost_silo(Simulation sim)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim))).Silos;
        await FillAsync(silos[2], Grains);
        await CallAllAsync(silos[2], Grains, grain => grain.Remind());
        silos[2].Machine.Kill();
        await sim.Delay(Seconds(130));
        await CallAllAsync(silos[0], Grains, async grain => sim.Require(await grain.Read() is [_, ..], $"{grain} had no tick."));
    }

    [Scenario]
    public static async Task Migrated_grains_outlive_their_former_silo(Simulation sim)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim))).Silos;
        var source = await FillAsync(silos[2], Grains);
        var target = await AddressOfAsync(silos[1]);
        await CallAllAsync(silos[0], Grains, grain => grain.Note(1));
        await CallAllAsync(silos[0], Grains, grain => grain.Migrate(target));
        await CallAllAsync(silos[0], Grains, grain => grain.Add(2));
        await silos[2].StopAsync();
        await RequireCleanupAsync(silos[0], source);
        await CallAllAsync(silos[0], Grains, async grain => sim.Require(target.Equals(await grain.Where()), $"{grain} has left."));
        await RequireNumbersAsync(silos[0], Grains, 1, 2);
    }

    [Scenario]
    public static async Task A_recovered_standby_takes_the_grains_of_the_lost_silos(Simulation sim)
    {
        var settings = ForAllGrains(sim) with { Silos = 4, HasStandby = true, StandbyJoinsOrleans = sim.Seed % 2 == 0 };
        var cluster = await StartAsync(sim, settings);
        var standby = cluster.Silos[^1];
        await cluster.WaitForAsync(cluster.Silos, "standby", "settings");
        await CallAllAsync(cluster.Silos[0], Grains, grain => grain.Add(1));
        await sim.Delay(Seconds(2));
        foreach (var silo in cluster.Silos.SkipLast(1))
            silo.Wipe();
        await standby.StopAsync();
        await new Terminal(cluster).RequireAsync($"recover --data {standby.Machine.Folder} --all --i-accept-data-loss");
        await standby.StartAsync();
        await cluster.WaitForAsync([standby], "ready");
        await RequireNumbersAsync(standby, Grains, 1);
    }

    [Scenario]
    public static async Task A_restore_of_several_silos_brings_no_entry_back(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim));
        var terminal = new Terminal(cluster);
        var backup = terminal.NewFile();
        var former = await FillAsync(cluster.Silos[1], Grains);
        await CallAllAsync(cluster.Silos[1], Grains, grain => grain.Add(1));
        await terminal.RequireAsync($"backup {backup}");
        await cluster.ReplaceAllAsync(cluster.Settings with { RestoreFrom = backup });
        sim.Require(await CountEntriesAsync(cluster.Silos[0], former) == 0, "The backup has brought entries back.");
        await CallAllAsync(cluster.Silos[0], Grains, grain => grain.Add(2));
        foreach (var silo in cluster.Silos)
            await RequireNumbersAsync(silo, Grains, 1, 2);
    }

    [Scenario]
    public static async Task Calls_stay_linearizable_when_a_lost_majority_returns(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim));
        await new OrdinaryCalls(cluster, Grains, Seconds(1)).AccompanyAsync(LoseMajorityAsync, isPlanned: false);

        async Task LoseMajorityAsync()
        {
            foreach (var silo in cluster.Silos.Skip(1))
                silo.Machine.Kill();
            await sim.Delay(Seconds(45));
            await Task.WhenAll(cluster.Silos.Skip(1).Select(silo => silo.StartAsync()));
            await cluster.WaitForAsync(cluster.Silos, "ready");
        }
    }

    private static async Task UseUpLoanAsync(Simulation sim, long fromMegabytes, long toMegabytes)
    {
        var silos = (await StartAsync(sim, ForAllGrains(sim))).Silos;
        await CallAllAsync(silos[2], 1, grain => grain.Add(1));
        await LeaveAsync(megabytes: 900);
        await FillAsync(silos[2], Grains / 2);
        await LeaveAsync(fromMegabytes);
        var stopped = await FillAsync(silos[2], Grains);

        await LeaveAsync(toMegabytes);
        var oneMore = await Task.WhenAny(FillAsync(silos[2], Grains + 1));
        sim.Require(oneMore.Exception is not null, "A registration has taken the share of deletions.");
        await CallAllAsync(silos[2], 1, grain => grain.Clear());
        await RequireNumbersAsync(silos[0], Grains);
        await silos[2].StopAsync();
        await RequireCleanupAsync(silos[0], stopped);

        await LeaveAsync(megabytes: 900);
        await RequireNumbersAsync(silos[0], Grains + 1);

        Task LeaveAsync(long megabytes)
        {
            foreach (var silo in silos)
                silo.Machine.Disk.FreeBytes = megabytes << 20;
            return sim.Delay(Seconds(30));
        }
    }
}
