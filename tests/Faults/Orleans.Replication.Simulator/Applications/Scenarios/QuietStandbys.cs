using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A standby without <c>StandbyJoinsOrleans</c>.</summary>
internal static class QuietStandbys
{
    private static readonly string[] Kinds = ["stored", "placed", "replicated", "reminded", "subscriber"];

    [Scenario]
    public static async Task A_cut_standby_delays_no_call_reminder_or_event(Simulation sim)
    {
        var (world, standby) = await StartAsync(sim, joinsOrleans: false, hasWorker: true);
        foreach (var other in world.Deployment.Nodes.Where(node => node != standby))
            sim.Network[standby.Machine, other.Machine].Fault = sim.Network[other.Machine, standby.Machine].Fault = LinkFault.Cut;
        for (var round = 0; round < 12; round++, await sim.Delay(Seconds(3)))
            await Task.WhenAll(Kinds.Select(kind => RequireAsync(new(world.Deployment, world.Findings, Kind.Named(kind), $"{round}"))));

        world.Heal();
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "standby");

        async Task RequireAsync(Row row)
        {
            var began = sim.Now;
            sim.Require(await row.AddAsync(), $"{row}: {row.LastError}");
            await row.CheckAsync();
            sim.Require(sim.Now - began < Seconds(5), $"{row} has taken {sim.Now - began}.");
        }
    }

    [Scenario]
    public static async Task An_existing_standby_leaves_Orleans_and_keeps_its_name_and_its_health(Simulation sim)
    {
        var (world, standby) = await StartAsync(sim, joinsOrleans: true);
        await world.Deployment.RollOutAsync(world.Settings with { StandbyJoinsOrleans = false }, [standby]);
        await world.Users.CheckAsync();
        await world.Deployment.WaitForAsync(world.Deployment.Silos);

        // Reminders, queues and the directory are shared among the active silos.
        var hosts = await world.Deployment.CallAsync(
            services => services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0).GetHosts(onlyActive: true));
        sim.Require(hosts.Count == 3, $"Orleans has {hosts.Count} silos.");
        var call = await Task.WhenAny(standby.CallAsync(async services =>
        {
            await services.GetRequiredService<IGrainFactory>().GetGrain<IJanitor>(0).RemoveOwnSilo();
            return true;
        }));
        sim.Require($"{call.Exception}".Contains("StandbyJoinsOrleans is false", StringComparison.Ordinal), $"{call.Exception}");

        // It could not tell the active grains about a change.
        var (row, at) = (world.Users.Rows[0], $"--at {world.Deployment.Seeds.Last()}");
        await world.Terminal.RequireAsync($"state get {row} {at}");
        var deletion = await world.Terminal.RunAsync($"state delete-all --type stored --yes {at}");
        sim.Require(!deletion.IsDone && deletion.Says("does not join Orleans"), $"{deletion}");

        var name = await standby.CallAsync(services => Task.FromResult(services.GetRequiredService<ILocalSiloDetails>().Name));
        await standby.StopAsync();
        var removal = await world.Terminal.RequireAsync($"members remove {name}");
        sim.Require(removal.Says($"{standby.PeerId} is no longer a member"), $"{removal}");
        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task A_cluster_is_recovered_from_it_with_unchanged_settings(Simulation sim)
    {
        var (world, standby) = await StartAsync(sim, joinsOrleans: false);
        await sim.Delay(Seconds(2));
        foreach (var silo in world.Deployment.Silos.SkipLast(1))
            silo.Wipe();
        await standby.StopAsync();
        await world.Terminal.RequireAsync($"recover --data {standby.Machine.Folder} --all --i-accept-data-loss");
        await standby.StartAsync();
        await world.Users.CheckAsync(wakesAll: true);
    }

    private static async Task<(ApplicationWorld, Node)> StartAsync(Simulation sim, bool joinsOrleans, bool hasWorker = false)
    {
        var settings = Settings.Default(sim) with
        {
            Silos = 4,
            HasStandby = true,
            StandbyJoinsOrleans = joinsOrleans,
            HasWorker = hasWorker,
            HasShards = true,
            Place = Settings.Set,
            StreamPlace = Settings.Set,
        };
        var world = new ApplicationWorld(sim, settings, Kinds.Select(Kind.Named));
        await world.StartAsync();
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "standby", "shards");
        return (world, world.Deployment.Silos[^1]);
    }
}
