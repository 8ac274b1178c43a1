using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The replicas of shards move between silos, while each silo calls the replicated grains of these shards.</summary>
internal static class Relocations
{
    [Scenario]
    public static Task No_call_fails_while_the_only_replica_moves(Simulation sim) => RunAsync(sim, replicas: 1);

    [Scenario]
    public static Task No_call_fails_while_one_of_three_replicas_moves(Simulation sim) => RunAsync(sim, replicas: 3);

    private static async Task RunAsync(Simulation sim, int replicas)
    {
        var settings = Settings.Default(sim) with { Silos = replicas == 1 ? 3 : 4, More = Configure };
        var world = new ApplicationWorld(sim, settings, []);
        var silos = world.Deployment.Silos;
        await world.StartAsync();
        await world.Terminal.RequireAsync($"move states/default --shards 4 --replicas {replicas} --yes");

        var isDone = false;
        var callers = silos.SelectMany(silo => Enumerable.Range(0, 8).Select(key => CallAsync(silo, key))).ToList();
        foreach (var leaving in silos.Take(2))
        {
            // With slow disks, the silos see each step of a move at different times.
            foreach (var silo in silos)
                silo.Machine.Disk.FlushTime = Ms(silo == leaving ? 1 : replicas == 1 ? sim.Between(100, 400) : 550);
            await world.Terminal.RequireAsync($"shards --leave {leaving.PeerId}");
            await sim.Delay(Seconds(20));
            await world.Terminal.RequireAsync($"shards --stay {leaving.PeerId}");
        }

        isDone = true;
        await Task.WhenAll(callers);

        void Configure(ISiloBuilder silo) => silo
            .Configure<RaftReplicationOptions>(options => options.Voters = replicas)
            .AddIncomingGrainCallFilter(async call =>
            {
                if (call.Grain is ReplicatedGrain && call.TargetId.Key.AsSpan().Length == 1)
                    await Task.Delay(Ms(700));
                await call.Invoke();
            });

        async Task CallAsync(Node silo, int key)
        {
            for (var round = 0; !isDone; round++)
            {
                // Half of the callers share two busy grains. The others activate a new grain with each call.
                var grain = GrainId.Create("replicated", key < 4 ? $"{key % 2}" : $"{key}/{round}");
                var call = await Task.WhenAny(silo.CallAsync(services =>
                    services.GetRequiredService<IGrainFactory>().GetGrain<INumbers>(grain).Read()));
                sim.Require(call.IsCompletedSuccessfully, $"A call has failed: {call.Exception?.InnerException?.Message}");
                await sim.Delay(Ms(sim.Between(10, 200)));
            }
        }
    }
}
