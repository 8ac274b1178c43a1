using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Providers.Clustering.Membership;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Silos that differ in their default grain directory, or in that of a class, never serve together.</summary>
internal static class DirectorySwitches
{
    private const int Grains = 8;
    private const string Refusal = "Grains would be active twice";

    internal enum Switch
    {
        ToRaft,
        FromRaft,
    }

    [Scenario]
    public static async Task A_switch_with_all_silos_stopped_works_both_ways(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { HasRaftAsDefaultDirectory = false });
        for (var round = 1; round <= 3; round++)
        {
            await CallAllAsync(cluster.Silos[round - 1], Grains, grain => grain.Add(round));
            await cluster.RestartAsync(cluster.Settings with { HasRaftAsDefaultDirectory = round != 2 });
            await cluster.WaitForAsync(cluster.Silos, "settings");
            foreach (var silo in cluster.Silos)
            {
                sim.Require(silo.LastExit is null, $"{silo} has ended: {silo.LastExit}");
                await RequireNumbersAsync(silo, Grains, [.. Enumerable.Range(1, round)]);
            }
        }
    }

    /// <summary>The row of the killed worker stays active, and has the other directory.</summary>
    [Scenario]
    public static async Task A_silo_that_was_killed_does_not_hinder_a_switch(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { Silos = 1, HasWorker = true, HasRaftAsDefaultDirectory = false });
        var worker = cluster.Nodes[1];
        worker.Retire();
        cluster.Remove(worker);
        cluster.Silos[0].Machine.Kill();

        await cluster.RestartAsync(cluster.Settings with { HasRaftAsDefaultDirectory = true });

        sim.Require(cluster.Silos[0].LastExit is null, $"The silo has ended: {cluster.Silos[0].LastExit}");
    }

    [Scenario]
    public static Task A_rolling_switch_is_refused_at_its_first_silo(Simulation sim, Switch direction) =>
        RefuseRolloutAsync(sim, ForAllGrains(sim) with { HasRaftAsDefaultDirectory = direction == Switch.FromRaft });

    /// <summary>Silos of the last release write such rows, and so does each other clustering provider.</summary>
    [Scenario]
    public static Task Rows_without_a_mark_are_judged_by_the_manifest(Simulation sim, Switch direction) => RefuseRolloutAsync(
        sim, ForAllGrains(sim) with { HasRaftAsDefaultDirectory = direction == Switch.FromRaft, More = RemoveMark });

    [Scenario]
    public static async Task A_class_changes_its_directory_only_with_all_silos_stopped(Simulation sim, Switch direction)
    {
        var plain = ForAllGrains(sim) with { More = silo => NameDirectory(silo, name: null) };
        var named = ForAllGrains(sim) with { More = silo => NameDirectory(silo, Settings.Directory) };
        var changed = direction == Switch.ToRaft ? named : plain;
        var cluster = await StartAsync(sim, direction == Switch.ToRaft ? plain : named);
        var first = cluster.Silos[0];
        await CallAllAsync(cluster.Silos[1], Grains, grain => grain.Add(1));
        await first.StopAsync();
        first.OwnSettings = changed;

        await first.StartAsync();
        await sim.Delay(Seconds(1));

        var exit = first.LastExit ?? "nothing";
        sim.Require(!first.IsServing && exit.Contains(Refusal) && exit.Contains("[GrainDirectory]"), $"{first} reports: {exit}");
        first.OwnSettings = null;
        await cluster.WaitForAsync(cluster.Silos, "ready", "settings", "catalog");
        await cluster.RestartAsync(changed);
        await cluster.WaitForAsync(cluster.Silos, "ready", "settings", "catalog");
        await RequireNumbersAsync(first, Grains, 1);
    }

    /// <summary>The silos are held until both are joining, so that neither finds an active silo.</summary>
    [Scenario]
    public static async Task Of_silos_that_differ_and_start_together_only_one_kind_serves(Simulation sim)
    {
        var arrived = 0;
        var settings = ForAllGrains(sim) with { Silos = 1, HasWorker = true, More = HoldBeforeCheck };
        var cluster = new Deployment(sim, settings);
        cluster.Nodes[1].OwnSettings = settings with { HasRaftAsDefaultDirectory = false };
        foreach (var node in cluster.Nodes)
        {
            node.MayFailToStart = true;
            sim.Spawn(node.StartAsync);
        }

        for (var began = sim.Now; sim.Now - began < Seconds(60); await sim.Delay(Ms(20)))
            sim.Require(!cluster.Nodes.All(node => node.IsServing), "Silos with different directories serve together.");
        sim.Require(arrived >= 2, "The silos have not reached the check.");

        void HoldBeforeCheck(ISiloBuilder silo) => silo.AddStartupTask(
            async (_, cancellationToken) =>
            {
                arrived++;
                while (arrived < 2)
                    await Task.Delay(Ms(1), cancellationToken);
            },
            Lifecycle.ReplicationStages.BeforeValidation + 1);
    }

    private static async Task RefuseRolloutAsync(Simulation sim, Settings settings)
    {
        var cluster = await StartAsync(sim, settings);
        var first = cluster.Silos[0];
        await CallAllAsync(cluster.Silos[1], Grains, grain => grain.Add(1));
        await first.StopAsync();
        first.OwnSettings = settings with { HasRaftAsDefaultDirectory = !settings.HasRaftAsDefaultDirectory };

        await first.StartAsync();
        await sim.Delay(Seconds(1));

        var step = settings.HasRaftAsDefaultDirectory ? "call UseRaftGrainDirectoryAsDefault()" : "options.UseRaftDirectory = false";
        var exit = first.LastExit ?? "nothing";
        sim.Require(!first.IsServing && exit.Contains(Refusal) && exit.Contains(step), $"{first} reports: {exit}");
        await CallAllAsync(cluster.Silos[2], Grains, grain => grain.Add(2));

        // The supervisor starts the silo again, with the former directory.
        first.OwnSettings = null;
        await cluster.WaitForAsync(cluster.Silos, "ready", "settings", "catalog");
        await RequireNumbersAsync(first, Grains, 1, 2);
    }

    private static void NameDirectory(ISiloBuilder silo, string? name) =>
        silo.Services.AddSingleton<IGrainPropertiesProvider>(new OrdinaryDirectory(name));

    private static void RemoveMark(ISiloBuilder silo)
    {
        var registration = silo.Services.Single(service => service.ServiceType == typeof(RaftMembershipTable));
        silo.Services.AddSingleton(services =>
        {
            var table = (RaftMembershipTable)registration.ImplementationFactory!(services);
            table.BeforeInsert = null;
            return table;
        });
    }

    /// <summary>Gives the ordinary grain this directory, and each other class that is not replicated the default one.</summary>
    private sealed class OrdinaryDirectory(string? name) : IGrainPropertiesProvider
    {
        public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
        {
            const string Key = WellKnownGrainTypeProperties.GrainDirectory;
            if (properties.GetValueOrDefault(Key) == Settings.Directory)
                properties.Remove(Key);
            if (name is not null && grainClass.IsAssignableTo(typeof(IOrdinary)))
                properties[Key] = name;
        }
    }
}
