namespace Orleans.Replication.Simulator.Silos;

/// <summary>Founders that are lost while they found a cluster.</summary>
internal static class FoundingScenarios
{
    [Scenario]
    public static async Task A_cluster_forms_if_a_founder_loses_its_disk_before_it_has_written_the_list(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Names = 3 });
        var lost = await StopSiloWithoutListAsync(cluster);
        lost.Wipe();
        cluster.Start([lost]);
        await cluster.RequireSettledAsync(cluster.Silos);
    }

    [Scenario]
    public static Task A_cluster_forms_if_a_founder_loses_its_disk_when_the_list_is_final(Simulation sim) =>
        LoseFirstFounderAsync(sim, keepsKey: false);

    [Scenario]
    public static Task A_cluster_forms_if_a_founder_loses_its_disk_and_keeps_its_key(Simulation sim) =>
        LoseFirstFounderAsync(sim, keepsKey: true);

    /// <summary>The silo is only down, but no name leads to it. Then a silo with the data is down, and the other one is emptied.</summary>
    [Scenario]
    public static async Task A_founder_that_was_taken_for_lost_founds_no_second_cluster_with_an_emptied_one(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new()) { Names = { ListsOnlyRunning = true } };
        var away = await StopSiloWithoutListAsync(cluster);
        var others = cluster.Silos.Where(silo => silo != away).ToList();
        sim.Require(await sim.UntilAsync(Seconds(60), () => cluster.LeaderOf("default") is not null), "The two others do not found.");
        sim.Require(await cluster.LeaderOf("default")!.Client("default")!.WriteAsync(), "The two others do not write.");
        var (emptied, whole) = (others[0], others[1]);
        whole.Machine.Kill();
        emptied.Wipe(keepsKey: true);
        cluster.Start([emptied, away]);
        sim.Require(!await sim.UntilAsync(Seconds(40), () => cluster.LeaderOf("default") is not null), "A leader lacks the data.");
        cluster.Start([whole]);
        await cluster.RequireSettledAsync(cluster.Silos);
    }

    private static async Task LoseFirstFounderAsync(Simulation sim, bool keepsKey)
    {
        var cluster = new SiloCluster(sim, new() { Names = 3 });
        cluster.Start(cluster.Silos);
        var lost = await FirstWithAsync(cluster, "groups/default/members");
        lost.Wipe(keepsKey);
        cluster.Start([lost]);
        await cluster.RequireSettledAsync(cluster.Silos);
    }

    /// <summary>Starts the silos. When one has written a list, kills one that has not.</summary>
    private static async Task<Silo> StopSiloWithoutListAsync(SiloCluster cluster)
    {
        cluster.Start(cluster.Silos.Skip(1));
        await cluster.Sim.Delay(Seconds(1));
        cluster.Start(cluster.Silos.Take(1));
        await FirstWithAsync(cluster, "founders");
        var silo = cluster.Silos.First(silo => !Has(silo, "founders"));
        silo.Machine.Kill();
        return silo;
    }

    private static async Task<Silo> FirstWithAsync(SiloCluster cluster, string file)
    {
        while (!cluster.Silos.Any(silo => Has(silo, file)))
            await cluster.Sim.Delay(Ms(0.1));
        return cluster.Silos.First(silo => Has(silo, file));
    }

    private static bool Has(Silo silo, string file) => File.Exists(Path.Combine(silo.Machine.Folder, file));
}
