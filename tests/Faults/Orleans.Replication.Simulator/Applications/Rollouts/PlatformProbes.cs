using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What the health checks report before a platform discards the disk of a silo.</summary>
internal static class PlatformProbes
{
    [Scenario]
    public static async Task A_disposable_disk_raises_its_alarm_below_a_fifth_and_takes_writes(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var lasting = (await fleet.SurgeAsync(1, new() { IsDisposable = false }))[0].Node;
        var disposable = (await fleet.SurgeAsync(1, new() { IsDisposable = true }))[0].Node;
        foreach (var percent in (int[])[19, 21])
        {
            foreach (var disk in fleet.Pods.Select(pod => pod.Node.Machine.Disk))
                disk.FreeBytes = disk.Space.Size * percent / 100;
            await sim.Delay(Seconds(2));
            var expected = percent < 20 ? HealthStatus.Degraded : HealthStatus.Healthy;
            sim.Require(await ProbeAsync(disposable, "ready") == expected, $"With {percent} % free, it is not {expected}.");
            sim.Require(await ProbeAsync(lasting, "ready") == HealthStatus.Healthy, "A disk that stays has the alarm.");
            sim.Require(await ProbeAsync(disposable, "established") == HealthStatus.Healthy, "It would be replaced.");
            await fleet.RequireDataAsync();
        }
    }

    [Scenario]
    public static async Task A_silo_stays_established_without_a_majority(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var last = fleet.Pods[0].Node;
        sim.Require(await ProbeAsync(last, "established") == HealthStatus.Healthy, "A ready silo is not established.");

        fleet.Pods.Skip(1).ToList().ForEach(pod => pod.Kill());
        await sim.Delay(Seconds(30));

        sim.Require(await ProbeAsync(last, "ready") == HealthStatus.Unhealthy, "It is ready without a majority.");
        sim.Require(await ProbeAsync(last, "established") == HealthStatus.Healthy, "The last copy would be discarded.");
    }

    [Scenario]
    public static async Task A_silo_with_a_hanging_disk_is_no_longer_established(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var pod = fleet.Pods.First(one => one != fleet.Leader);
        var silo = pod.Node;
        sim.Require(await ProbeAsync(silo, "established") == HealthStatus.Healthy, "A ready silo is not established.");

        // A simulated flush blocks no thread, so it is not listed while it hangs.
        silo.Machine.Disk.Fault = DiskFault.Hangs;
        using var flush = Raft.Storage.DiskWork.Begin(pod.Folder, bytes: 0);
        await sim.Delay(Seconds(40));

        sim.Require(await ProbeAsync(silo, "live") == HealthStatus.Unhealthy, "It is live.");
        sim.Require(await ProbeAsync(silo, "established") == HealthStatus.Unhealthy, "A silo that is not live is established.");
    }

    [Scenario]
    public static async Task A_new_silo_is_established_only_when_it_is_ready(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var lost = fleet.Pods[2];
        lost.Kill();
        await fleet.DeleteAsync(lost);

        var added = fleet.Add();
        await sim.Delay(Seconds(20));

        sim.Require(await ProbeAsync(added.Node, "live") == HealthStatus.Healthy, "It is not live.");
        sim.Require(await ProbeAsync(added.Node, "established") == HealthStatus.Unhealthy, "The rollout would go on without its vote.");
        await fleet.Terminal.RequireAsync($"members remove {lost.Id}");
        await fleet.RequireReadyAsync(added);
        sim.Require(await ProbeAsync(added.Node, "established") == HealthStatus.Healthy, "A ready silo is not established.");
    }

    /// <returns>Null if no check has the tag.</returns>
    private static Task<HealthStatus?> ProbeAsync(Node silo, string tag) => silo.CallAsync<HealthStatus?>(async services =>
    {
        var report = await services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Tags.Contains(tag));
        return report.Entries.Count > 0 ? report.Status : null;
    });
}
