using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Hosting;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Which silo runs which build, as <c>status</c> shows it.</summary>
internal static class SiloBuilds
{
    private const string Commit = "0123456789abcdef0123456789abcdef01234567";

    [Scenario]
    public static async Task Status_shows_the_build_of_each_silo_during_a_rollout(Simulation sim)
    {
        var settings = Settings.Default(sim) with { Silos = 4, HasStandby = true, StandbyJoinsOrleans = false, HasWorker = true };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        var (updated, worker) = (world.Deployment.Silos[1], world.Deployment.Nodes[^1]);
        await sim.Delay(Seconds(30));
        await world.Deployment.RollOutAsync(WithVersion(settings, $"2.0.0\u001b[2J\n+{Commit}"), only: [updated, worker]);
        await sim.Delay(Seconds(10));

        var silos = await ListAsync(world);
        sim.Require(silos.Count == 5, $"{silos.Count} silos are listed.");
        var newer = silos.Where(silo => $"{silo["applicationVersion"]}".EndsWith(Commit, StringComparison.Ordinal)).ToList();
        var older = silos.Where(silo => $"{silo["applicationVersion"]}" == "1.0.0").ToList();
        var newerIds = newer.Select(silo => $"{silo["peerId"]}").Order(StringComparer.Ordinal);
        sim.Require(newerIds.SequenceEqual(["", updated.PeerId]) && older.Count == 3, string.Join(' ', silos));
        sim.Require(newer.Min(StartOf) - older.Max(StartOf) >= Seconds(25), string.Join(' ', silos));

        var status = await world.Terminal.RequireAsync($"status --at {world.Deployment.Seeds.First()}");
        sim.Require(status.Says(@"2.0.0\u001b[2J\u000a+01234567 ") && status.Says("(no replica)"), $"{status}");
        sim.Require(!status.Says("unknown") && !status.Output.Contains('\u001b', StringComparison.Ordinal), $"{status}");
    }

    [Scenario]
    public static async Task Status_shows_no_build_for_a_silo_that_does_not_answer(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), []);
        await world.StartAsync();
        var lost = world.Deployment.Silos[1];
        lost.Machine.LosePower();

        var silos = await ListAsync(world);
        var silent = silos.Where(silo => (bool)silo["isSilent"]! && silo["started"] is null).Select(silo => $"{silo["peerId"]}");
        sim.Require(silos.Count == 3 && silent.SequenceEqual([lost.PeerId]), string.Join(' ', silos));
    }

    [Scenario]
    public static async Task Status_with_a_short_time_limit_shows_the_alarms_beside_a_silent_silo(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), []);
        await world.StartAsync();
        var paused = world.Deployment.Silos[1];
        paused.Machine.Process!.Pause();

        var status = await world.Terminal.RequireAsync($"status --json --timeout 2 --at {world.Deployment.Seeds.First()}");

        var silos = JsonNode.Parse(status.Output)!["silos"]!.AsArray().OfType<JsonNode>().ToList();
        var silent = silos.Where(silo => (bool)silo["isSilent"]!).Select(silo => $"{silo["peerId"]}");
        sim.Require(!status.Says("Its alarms are unknown"), $"{status}");
        sim.Require(silent.SequenceEqual([paused.PeerId]) && silos.Count(silo => silo["started"] is not null) == 2, $"{status}");
    }

    private static Settings WithVersion(Settings settings, string version) => settings with
    {
        More = silo => silo.Services.AddSingleton(
            services => new LocalBuild(version, "1.0.0", services.GetRequiredService<TimeProvider>().GetUtcNow())),
    };

    private static DateTimeOffset StartOf(JsonNode silo) => silo["started"]!.GetValue<DateTimeOffset>();

    private static async Task<List<JsonNode>> ListAsync(ApplicationWorld world)
    {
        var status = await world.Terminal.RequireAsync($"status --json --at {world.Deployment.Seeds.First()}");
        return [.. JsonNode.Parse(status.Output)!["silos"]!.AsArray().OfType<JsonNode>()];
    }
}
