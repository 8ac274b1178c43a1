using System.Globalization;
using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>How fast the loss of a silo without a replica is noticed.</summary>
internal static class Workers
{
    [Scenario]
    public static async Task A_worker_whose_process_has_ended_is_dead_within_two_seconds(Simulation sim)
    {
        var (world, silo, worker) = await StartAsync(sim, silos: 3);
        worker.Machine.Kill();
        await RequireActiveAsync(silo, 3);
        await worker.StartAsync();
        await sim.Delay(Seconds(10));

        // Two endpoints refuse, and only one member is disconnected.
        var leader = await silo.CallAsync(services =>
            Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().Leader));
        world.Deployment.Silos.Last(other => other.PeerId != leader).Machine.Kill();
        worker.Machine.Kill();
        await RequireActiveAsync(silo, 2);
    }

    [Scenario]
    public static async Task A_worker_whose_endpoint_refuses_does_not_delay_a_cold_start(Simulation sim)
    {
        var (_, silo, worker) = await StartAsync(sim, silos: 1);
        silo.Machine.Kill();
        worker.Machine.Kill();
        sim.Spawn(silo.StartAsync);
        await sim.Delay(Seconds(10));
        sim.Require(silo.IsServing, "The silo still waits.");
    }

    [Scenario]
    public static async Task A_worker_that_is_silent_is_awaited_and_status_says_for_how_long(Simulation sim)
    {
        var (world, silo, worker) = await StartAsync(sim, silos: 1);
        silo.Machine.LosePower();
        worker.Machine.LosePower();
        var starting = silo.StartAsync();
        await sim.Delay(Seconds(15));
        var (status, asked) = (await world.Terminal.RequireAsync("status"), sim.Now);
        var promise = Regex.Match(status.Output, $@"{worker.Address}:.* about (\d+) s more");
        sim.Require(promise.Success, $"{status}");
        await starting;
        var error = sim.Now - asked - Seconds(int.Parse(promise.Groups[1].Value, CultureInfo.InvariantCulture));
        sim.Require(silo.IsServing && error.Duration() < Seconds(20), $"'{promise.Value}' was wrong by {error}.");
    }

    private static async Task RequireActiveAsync(Node silo, int count)
    {
        await silo.Sim.Delay(Seconds(2));
        var active = await silo.CallAsync(services =>
            Task.FromResult(services.GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatuses(onlyActive: true).Count));
        silo.Sim.Require(active == count, $"{active} silos are active, not {count}.");
    }

    private static async Task<(ApplicationWorld World, Node Silo, Node Worker)> StartAsync(Simulation sim, int silos)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = silos, HasWorker = true }, []);
        await world.StartAsync();
        await sim.Delay(Seconds(10));
        return (world, world.Deployment.Silos[0], world.Deployment.Nodes[^1]);
    }
}
