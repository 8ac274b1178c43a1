using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Configuration;
using Orleans.Replication.Cli;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What the health checks and the tool show to an operator.</summary>
internal static class Alarms
{
    [Scenario]
    public static async Task An_alarm_names_the_group_that_a_silo_without_a_replica_cannot_reach(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, HasWorker = true }, []);
        await world.StartAsync();
        var worker = world.Deployment.Nodes[^1];
        sim.Network[world.Deployment.Silos[0].Machine, worker.Machine].Fault = LinkFault.Cut;
        await RequireAlarmUntilHealedAsync(world, worker, "group 'default'");
    }

    [Scenario]
    public static async Task An_alarm_names_the_silo_that_only_one_other_cannot_reach(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { HasWorker = true }, []);
        await world.StartAsync();
        var (silo, worker) = (world.Deployment.Silos[2], world.Deployment.Nodes[^1]);
        sim.Network[silo.Machine, worker.Machine].Fault = sim.Network[worker.Machine, silo.Machine].Fault = LinkFault.Cut;
        await RequireAlarmUntilHealedAsync(world, silo, $"{worker.Address}");
    }

    /// <summary>Runs all registered checks, so it also holds for those that are added later.</summary>
    [Scenario]
    public static async Task No_health_check_waits_for_silent_silos(Simulation sim)
    {
        var settings = Settings.Default(sim) with { HasWorker = true, HasShards = true, Store = StorePhase.MovingIn };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        var nodes = world.Deployment.Nodes;
        foreach (var (from, to) in nodes.SelectMany(_ => nodes, (from, to) => (from, to)).Where(link => link.from != link.to))
            sim.Network[from.Machine, to.Machine].Fault = LinkFault.Cut;
        await Task.WhenAll(nodes.Select(async node =>
        {
            var first = await ProbeAsync(node);
            sim.Require(first.Entries["raft-replication-reach"].Status == HealthStatus.Degraded,
                $"The first probe of {node} shows nothing.");
            await sim.Delay(Seconds(3));
            var reach = (await ProbeAsync(node)).Entries["raft-replication-reach"];
            sim.Require(reach.Description?.Contains("do not answer", StringComparison.Ordinal) == true,
                $"{node}: {reach.Description}");
        }));

        async Task<HealthReport> ProbeAsync(Node node)
        {
            var began = sim.Now;
            var report = await node.CallAsync(services => services.GetRequiredService<HealthCheckService>().CheckHealthAsync());
            var slowest = report.Entries.MaxBy(entry => entry.Value.Duration).Key;
            sim.Require(sim.Now - began < Seconds(1), $"{node} misses the second that Kubernetes waits, because of {slowest}.");
            return report;
        }
    }

    [Scenario]
    public static async Task Status_shows_a_hung_disk_stalled_writes_and_a_lapsed_lease_with_their_remedies(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1 }, []);
        await world.StartAsync();
        var machine = world.Deployment.Silos[0].Machine;
        machine.Disk.Fault = DiskFault.Hangs;

        // A simulated flush blocks no thread, so it is not listed while it hangs.
        using var flush = Raft.Storage.DiskWork.Begin(machine.Folder, bytes: 0);
        await sim.Delay(Seconds(40));
        var status = await world.Terminal.RequireAsync("status");
        foreach (var alarm in Hosting.Health.Alarms.All.Where(alarm => alarm.Name is "disk" or "progress" or "lease"))
            sim.Require(status.Says(alarm.Title) && status.Says(alarm.Remedy), $"The alarm '{alarm.Name}' is missing: {status}");
        flush.Dispose();
        world.Heal();
        await world.Deployment.WaitForAsync(world.Deployment.Nodes);
        status = await world.Terminal.RequireAsync("status");
        sim.Require(!status.Says("What to do"), $"An alarm has stayed: {status}");
    }

    [Scenario]
    public static async Task A_lost_data_folder_raises_an_alarm_within_a_minute_and_fails_no_probe(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1 }, []);
        await world.StartAsync();
        var silo = world.Deployment.Silos[0];
        var aside = world.Terminal.NewFile();
        silo.Machine.HasLostFolder = true;
        Directory.Move(silo.Machine.Folder, aside);
        await sim.Delay(Seconds(10));
        var status = await world.Terminal.RequireAsync("status");
        sim.Require(status.Says("Alarm: A data folder is gone") && status.Says($"'{silo.Machine.Folder}' was deleted"), $"{status}");
        sim.Require(await silo.FindAlarmAsync("folder") is not null, "The health check passes.");
        sim.Require(await silo.FindAlarmAsync("live", "ready") is null, "The alarm would restart the only silo with the data.");
        Directory.Move(aside, silo.Machine.Folder);
        await world.Deployment.WaitForAsync([silo]);
    }

    [Scenario]
    public static async Task No_silo_may_stop_while_another_one_of_three_has_lost_its_folder(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 3 }, []);
        await world.StartAsync();
        var silos = world.Deployment.Silos;
        var aside = world.Terminal.NewFile();
        silos[0].Machine.HasLostFolder = true;
        Directory.Move(silos[0].Machine.Folder, aside);
        await sim.Delay(Seconds(10));

        var other = await world.Terminal.RequireAsync($"can-stop {silos[1].PeerId} --destroy", "is gone");
        sim.Require(!other.IsDone, $"One of the last two copies may be destroyed: {other}");
        await world.Terminal.RequireAsync($"can-stop {silos[0].PeerId} --destroy");
        Directory.Move(aside, silos[0].Machine.Folder);
        await world.Deployment.WaitForAsync(silos);
    }

    [Scenario]
    public static async Task Without_a_majority_status_does_not_call_a_complete_migration_incomplete(Simulation sim)
    {
        var settings = Settings.Default(sim) with { Store = StorePhase.MovingIn };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();

        // An operator can accept only what a pass has reported.
        foreach (var accept in (string[])["stores accept move-in/storage/Default", "stores accept move-in/reminders"])
        {
            await world.Terminal.RequireAsync("stores --check", accept);
            await world.Terminal.RequireAsync(accept);
        }

        await world.Terminal.RequireAsync("stores --check");
        world.Deployment.Silos[1].Machine.Kill();
        world.Deployment.Silos[2].Machine.Kill();
        await sim.Delay(Seconds(15));
        var status = await world.Terminal.RunAsync("status");
        sim.Require(status.Says("'stores' has no result") && !status.Says("is not complete"), $"{status}");
    }

    [Scenario]
    public static async Task Status_names_a_voter_that_is_down_until_it_is_back(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), []);
        await world.StartAsync();
        var silo = world.Deployment.Silos[1];
        silo.Machine.Kill();
        await sim.Delay(Seconds(15));
        var status = await world.Terminal.RequireAsync("status");
        sim.Require(status.Says($"no connection with voter {silo.PeerId}"), $"{status}");
        sim.Spawn(silo.StartAsync);
        await world.Deployment.WaitForAsync(world.Deployment.Nodes);
        status = await world.Terminal.RequireAsync("status");
        sim.Require(!status.Says("What to do"), $"An alarm has stayed: {status}");
    }

    [Scenario]
    public static async Task Status_says_what_a_founder_waits_for(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), []);
        sim.Spawn(world.Deployment.Silos[0].StartAsync);
        await sim.Delay(Seconds(20));
        var status = await world.Terminal.RunAsync("status");
        sim.Require(status.Says("3 silos are needed to found the cluster"), $"{status}");
    }

    [Scenario]
    public static async Task Status_of_a_silo_without_data_denies_no_backup_and_leads_to_the_recovery(Simulation sim)
    {
        var settings = Settings.Default(sim) with
        {
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.Backups.Folder = sim.PathOf("backups")),
        };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        var silos = world.Deployment.Silos;
        silos[1].Wipe();
        silos[2].Wipe();
        sim.Spawn(silos[1].StartAsync);
        await sim.Delay(Seconds(20));
        var status = await world.Terminal.RequireAsync($"status --at {world.Deployment.Seeds.ElementAt(1)}");
        string[] untrue = ["no good backup", "raise-version", "Finish the upgrade"];
        sim.Require(!untrue.Any(status.Says) && status.Says("lost-majority.md"), $"{status}");
    }

    [Scenario]
    public static async Task The_tool_takes_the_name_of_a_silo_that_is_down_and_refuses_an_ambiguous_or_unknown_one(Simulation sim)
    {
        var names = new Queue<string>(["twin", "twin", "shop-2"]);
        var settings = Settings.Default(sim) with { More = silo => silo.Configure<SiloOptions>(options => options.SiloName = names.Dequeue()) };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        var silos = world.Deployment.Silos;
        var named = await Task.WhenAll(silos.Select(silo => silo.CallAsync(
            services => Task.FromResult(services.GetRequiredService<ILocalSiloDetails>().Name))));
        var single = silos[Array.IndexOf(named, "shop-2")];
        await RequireAsync("transfer --to twin", ExitCodes.WrongArguments, "2 members have the name 'twin'");
        await RequireAsync("shards --leave shop", ExitCodes.WrongArguments, "The names are shop-2, twin.");
        single.Machine.Kill();
        await sim.Delay(Seconds(15));
        await RequireAsync("members", ExitCodes.Done, "shop-2");
        await RequireAsync("members remove SHOP-2", ExitCodes.Done, $"{single.PeerId} is no longer a member");

        async Task RequireAsync(string command, int exitCode, string text)
        {
            var reply = await world.Terminal.RunAsync(command);
            sim.Require(reply.ExitCode == exitCode && reply.Says(text), $"{command}: {reply}");
        }
    }

    private static async Task RequireAlarmUntilHealedAsync(ApplicationWorld world, Node node, string cause)
    {
        await world.Sim.Delay(Seconds(60));
        var alarm = await node.FindAlarmAsync();
        world.Sim.Require(alarm?.Contains(cause, StringComparison.Ordinal) == true, $"No alarm names {cause}. {alarm}");
        world.Sim.Require(await node.FindAlarmAsync("live", "ready") is null, "The alarm would stop the silo, or a rollout.");
        world.Heal();
        await world.Deployment.WaitForAsync(world.Deployment.Nodes, "reach");
    }
}
