using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A warning asks the operator to act. So the routine of a healthy cluster must cause none.</summary>
internal static class QuietLogs
{
    private static readonly string[] Kinds = ["stored", "placed", "replicated", "subscriber", "reminded", "rare"];

    [Scenario]
    public static Task A_healthy_cluster_in_zones_logs_no_warning(Simulation sim) =>
        RunAsync(sim, Settings.Default(sim) with { Silos = 5, HasZones = true, CallsOverLibp2p = sim.Chance(0.5) });

    [Scenario]
    public static Task A_healthy_cluster_with_a_worker_and_a_client_logs_no_warning(Simulation sim) =>
        RunAsync(sim, Settings.Default(sim) with { Silos = 4, HasWorker = true, HasClient = true });

    [Scenario]
    public static async Task A_long_wait_for_the_founders_is_a_warning(Simulation sim)
    {
        sim.Warnings = [];
        sim.Spawn(new Deployment(sim, Settings.Default(sim)).Silos[0].StartAsync);
        await sim.Delay(Seconds(45));
        sim.Require(sim.Warnings.Count == 0, string.Join('\n', sim.Warnings));
        sim.Require(await sim.UntilAsync(Seconds(45), () => sim.Warnings.Count > 0), "The silo waits without a warning.");
    }

    [Scenario]
    public static async Task A_wrong_secret_is_a_warning(Simulation sim)
    {
        var deployment = new Deployment(sim, Settings.Default(sim));
        await deployment.StartAsync();
        var silo = deployment.Silos[^1];
        await silo.StopAsync();
        silo.Wipe();
        sim.Warnings = [];
        deployment.Settings = deployment.Settings with
        {
            More = builder => builder.AddRaftReplication(options => options.ClusterSecret = "the secret of another cluster"),
        };
        sim.Spawn(silo.StartAsync);
        await sim.Delay(Seconds(10));
        sim.Require(
            sim.Warnings.Exists(line => line.Contains($"peer {silo.PeerId}", StringComparison.Ordinal)
                && line.Contains("differs", StringComparison.Ordinal)),
            $"No member has reported the wrong secret. {string.Join('\n', sim.Warnings)}");
    }

    [Scenario]
    public static async Task The_voters_wait_for_a_silo_that_stops_a_second_later(Simulation sim)
    {
        var deployment = new Deployment(sim, Settings.Default(sim) with { Silos = 4 });
        await deployment.StartAsync();
        var roles = await Task.WhenAll(deployment.Silos.Select(silo => silo.CallAsync(
            services => Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup("default").GetStatus().Role))));
        var late = deployment.Silos[Array.IndexOf(roles, Raft.RaftRole.Learner)];
        var voters = Task.WhenAll(deployment.Silos.Except([late]).Select(silo => silo.StopAsync()));
        await sim.Delay(Seconds(1));
        sim.Require(deployment.Silos.Count(silo => silo.IsStopping) >= 2, "The last silo has no majority for its last writes.");
        await Task.WhenAll(voters, late.StopAsync());
    }

    private static async Task RunAsync(Simulation sim, Settings settings)
    {
        sim.Warnings = [];
        settings = settings with { HasShards = true, Place = Settings.Set, StreamPlace = Settings.Set };
        var world = new ApplicationWorld(sim, settings, Kinds.Select(Kind.Named));
        var (deployment, last) = (world.Deployment, world.Deployment.Silos[^1]);

        // Three silos found the cluster. The others join, and receive replicas of the shards.
        await world.StartAsync();
        await SettleAsync();
        foreach (var direction in (string[])["leave", "stay"])
        {
            await world.Terminal.RequireAsync($"shards --{direction} {last.PeerId}");
            await SettleAsync();
        }

        world.Users.Start();
        await deployment.RollOutAsync(settings);
        await world.Users.CheckAsync();
        await deployment.RestartAsync(settings);
        await world.Users.CheckAsync(wakesAll: true);
        sim.Require(sim.Warnings.Count == 0, string.Join('\n', sim.Warnings));

        async Task SettleAsync()
        {
            await sim.Delay(Seconds(20));
            await deployment.WaitForAsync(deployment.Silos, "ready", "shards");
        }
    }
}
