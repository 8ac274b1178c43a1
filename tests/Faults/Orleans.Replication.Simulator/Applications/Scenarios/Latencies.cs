using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Simulator.Scenarios;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The <see cref="RoundTrips"/> of the providers, on each silo.</summary>
internal static class Latencies
{
    [Scenario]
    public static async Task A_write_of_any_kind_waits_for_one_round_trip(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("stored")]);
        await world.StartAsync();
        sim.Network.RoundTrip = RoundTrips.Length;
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(1);
        await sim.Delay(Seconds(3));
        var number = 0;
        (string Name, Func<IServiceProvider, Task> Write)[] kinds =
        [
            ("grain storage", services => services.GetRequiredService<IGrainStorage>()
                .WriteStateAsync("state", GrainId.Create("stored", $"new{++number}"), new GrainState<int>(number))),
            ("a state", services => Group(services).GetState<Numbers>(new(GrainId.Create("replicated", "one"), "numbers"))
                .ApplyAsync(new Added(++number)).AsTask()),
            ("a dictionary", services => Group(services).GetDictionary<int, int>(new(GrainId.Create("dictionary", "one"), "numbers"))
                .SetAsync(++number, 1).AsTask()),
            ("a queue", services => Group(services).GetQueue<int>(new(GrainId.Create("queue", "one"), "in"))
                .EnqueueAsync(++number).AsTask()),
            ("a stream", services => new Publisher(GrainId.Create("unheard", $"s{++number % 64}")).AddAsync(services, number)),
        ];
        foreach (var (name, write) in kinds)
        {
            foreach (var silo in world.Deployment.Silos)
                await RoundTrips.RequireAsync(sim, $"A write of {name} on {silo}", _ => silo.CallAsync(WriteAsync), 1.2);

            async Task<bool> WriteAsync(IServiceProvider services)
            {
                await write(services);
                return true;
            }
        }
    }

    private static IReplicationGroup Group(IServiceProvider services) => services.GetRequiredService<IReplicationGroup>();
}
