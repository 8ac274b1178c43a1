using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cli;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Machines are replaced with their disks. Readiness and <c>can-stop</c> each must keep the data alone.</summary>
internal static class NewMachines
{
    [Scenario]
    public static Task All_of_three_are_replaced_by_the_documented_steps(Simulation sim) => ReplaceAllAsync(sim, 3);

    [Scenario]
    public static Task All_of_five_are_replaced_by_the_documented_steps(Simulation sim) => ReplaceAllAsync(sim, 5);

    [Scenario]
    public static async Task An_orchestrator_that_waits_only_for_readiness_loses_nothing(Simulation sim)
    {
        var world = await StartAsync(sim, 4, options => options.DeadVoterGracePeriod = Seconds(30));
        world.Users.Start();
        foreach (var silo in world.Deployment.Silos)
        {
            await silo.StopAsync();
            silo.Wipe(keepsKey: silo == world.Deployment.Silos[1]);
            await silo.StartAsync();
            await world.Deployment.WaitForAsync([silo], "ready");
        }

        await world.Users.CheckAsync(wakesAll: true);
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "shards");
    }

    [Scenario]
    public static async Task A_new_silo_waits_for_the_shards_across_restarts_and_only_once(Simulation sim)
    {
        var world = await StartAsync(sim, 4);
        var silo = await FindLearnerAsync(world);
        var (lost, other) = (silo.PeerId, world.Deployment.Silos.Last(one => one != silo));
        await silo.StopAsync();
        silo.Wipe();
        for (var starts = 0; starts < 2; starts++)
        {
            await silo.StopAsync();
            await silo.StartAsync();
            await sim.Delay(Seconds(20));
            var reason = await silo.FindAlarmAsync("ready") ?? "The silo is ready.";
            sim.Require(reason.Contains($"'{Settings.Set}.", StringComparison.Ordinal) && reason.Contains(lost, StringComparison.Ordinal), reason);
        }

        var refusal = await world.Terminal.RunAsync($"can-stop {other.PeerId}");
        sim.Require(refusal.ExitCode == ExitCodes.NotDone && refusal.Says(lost), $"{refusal}");
        await world.Terminal.RequireAsync($"members remove {lost}");
        await world.Deployment.WaitForAsync([silo], "ready", "shards");
        await other.StopAsync();
        await sim.Delay(Seconds(10));
        sim.Require(await silo.FindAlarmAsync("ready") is null, "A later failure has made the silo unready.");
    }

    /// <summary>An orchestrator takes its next step when the removal returns. With two voters, one more loss would end the cluster.</summary>
    /// <remarks>It has no shards. Those of a lost silo must be copied first, which readiness and <c>can-stop</c> await.</remarks>
    [Scenario]
    public static async Task After_a_removal_the_cluster_survives_the_next_loss_at_once(Simulation sim)
    {
        var (world, voters, spare) = await StartWithSpareAsync(sim);
        await voters[0].StopAsync();

        await world.Terminal.RequireAsync($"members remove {voters[0].PeerId}");
        voters[1].Machine.Kill();

        await world.Deployment.WaitForAsync([voters[2], spare], "ready");
        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task A_spare_with_a_hanging_disk_delays_a_removal_by_four_election_timeouts(Simulation sim)
    {
        var (_, voters, spare) = await StartWithSpareAsync(sim);
        await voters[0].StopAsync();
        spare.Machine.Disk.FlushTime = Seconds(60);

        // At first, the spare still counts as up to date.
        await sim.Delay(Seconds(15));
        var began = sim.Now;

        var timeout = await voters[1].CallAsync(async services =>
        {
            var group = services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
            await group.RemoveAsync(voters[0].PeerId);
            return group.Settings.MaxElectionTimeout;
        });

        var waited = sim.Now - began;

        // The clock of a silo drifts.
        sim.Require(waited > 3 * timeout && waited < 6 * timeout, $"The removal has taken {waited}.");
    }

    [Scenario]
    public static async Task A_shard_beyond_repair_keeps_no_silo_unready(Simulation sim)
    {
        var world = await StartAsync(sim, 4, options => options.Shards[Settings.Set].Replicas = 1, ReplicationGroups.Default);
        var silo = await FindLearnerAsync(world);
        var refusal = await world.Terminal.RunAsync($"can-stop {silo.PeerId} --destroy");
        sim.Require(refusal.ExitCode == ExitCodes.NotDone && refusal.Says("shards --leave"), $"{refusal}");
        await silo.StopAsync();
        refusal = await world.Terminal.RunAsync($"can-stop {silo.PeerId} --destroy");
        sim.Require(refusal.ExitCode == ExitCodes.NotDone && refusal.Says("no leader"), $"{refusal}");
        silo.Wipe();
        await silo.StartAsync();
        await world.Deployment.WaitForAsync([silo], "ready");
    }

    private static async Task ReplaceAllAsync(Simulation sim, int silos)
    {
        var world = await StartAsync(sim, silos);
        foreach (var silo in world.Deployment.Silos)
        {
            var old = silo.PeerId;
            await world.Terminal.RequireAsync($"can-stop {old} --destroy --wait 5m");
            await world.Users.PauseAsync();
            world.Users.Start();
            await silo.StopAsync();
            silo.Wipe();
            sim.Spawn(silo.StartAsync);
            await world.Terminal.RequireAsync($"members remove {old}");
        }

        await world.Deployment.WaitForAsync(world.Deployment.Silos, "ready", "shards");
        await world.Users.CheckAsync(wakesAll: true);
    }

    private static async Task<(ApplicationWorld World, List<Node> Voters, Node Spare)> StartWithSpareAsync(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 4 }, [Kind.Named("stored"), Kind.Named("replicated")]);
        await world.StartAsync();
        var spare = await FindLearnerAsync(world);
        return (world, [.. world.Deployment.Silos.Where(silo => silo != spare)], spare);
    }

    private static async Task<Node> FindLearnerAsync(ApplicationWorld world)
    {
        var members = await world.Deployment.CallAsync(services =>
            Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().Members));
        return world.Deployment.Silos.Single(silo => members.Any(member => member.Id == silo.PeerId && member.Role == RaftMemberRole.Learner));
    }

    private static async Task<ApplicationWorld> StartAsync(
        Simulation sim, int silos, Action<RaftReplicationOptions>? configure = null, string place = Settings.Set)
    {
        var settings = Settings.Default(sim) with
        {
            Silos = silos,
            HasShards = true,
            Place = place,
            More = silo => silo.AddRaftReplication(options => options.Shards[Settings.Set].Count = 4).AddRaftReplication(configure),
        };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("replicated")]);
        await world.StartAsync();

        // The silos that are not founders receive their share.
        await sim.Delay(Seconds(20));
        return world;
    }
}
