using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Reads of a bounded age.</summary>
internal static class RecentReads
{
    private static readonly TimeSpan MaxAge = Ms(50);

    [Scenario]
    public static async Task Idle_followers_answer_and_ask_the_leader_once_for_all_states(Simulation sim)
    {
        var world = await StartAsync(sim, roundTrip: Ms(1));
        foreach (var silo in world.Deployment.Silos)
        {
            var (waits, began) = (0, sim.Now);
            for (var i = 0; i < 300; i++, await sim.Delay(Ms(5)))
            {
                var state = new PermitHistory(sim, $"{i}");
                waits += await silo.CallAsync(async services =>
                {
                    var reading = state.In(services).ReadRecentAsync(MaxAge).AsTask();
                    var hasWaited = !reading.IsCompleted;
                    await reading;
                    return hasWaited ? 1 : 0;
                });
            }

            sim.Require(
                waits > 0 && waits <= 1.2 * ((sim.Now - began) / MaxAge), $"{waits} of 300 reads on {silo} have waited.");
        }
    }

    /// <summary>
    /// The answers to one silo take longer than the limit. So an age that counts from them would be too low.
    /// </summary>
    [Scenario]
    public static async Task No_read_misses_a_write_that_is_older_than_the_limit(Simulation sim)
    {
        var world = await StartAsync(sim, roundTrip: Ms(1));
        var (state, late) = (new PermitHistory(sim, "a"), await FindFollowerAsync(world));
        foreach (var link in sim.Network.LinksOf(late.Machine).Where(link => link.To == late.Machine))
            link.RoundTrip = 4 * MaxAge;
        List<(TimeSpan At, long Version)> writes = [(default, 0)];
        var readers = Task.WhenAll(world.Deployment.Nodes.Select(ReadAsync));
        for (var number = 1; !readers.IsCompleted; number++, await sim.Delay(Ms(10)))
        {
            var version = await world.Deployment.Silos.First(silo => silo != late)
                .CallAsync(services => state.In(services).ApplyAsync(new SetPermit(number)).AsTask());
            writes.Add((sim.Now, version));
        }

        await readers;

        // A clock may be 8 % slow.
        async Task ReadAsync(Node node)
        {
            for (var i = 0; i < 50; i++, await sim.Delay(Ms(sim.Between(1, 60))))
            {
                var needed = writes.Last(write => write.At < sim.Now - (1.1 * MaxAge)).Version;
                var read = await node.CallAsync(services => state.In(services).ReadRecentAsync(MaxAge).AsTask());
                sim.Require(read.Version >= needed, $"{node} has read version {read.Version} instead of {needed}.");
            }
        }
    }

    [Scenario]
    public static async Task Without_a_majority_they_fail_once_the_replica_is_too_old(Simulation sim)
    {
        var world = await StartAsync(sim, roundTrip: Ms(1));
        var (state, silos) = (new PermitHistory(sim, "a"), world.Deployment.Silos);
        sim.Require(await CanReadAsync(), "The read fails.");
        silos[1].Machine.Kill();
        silos[2].Machine.Kill();
        sim.Require(await CanReadAsync(), "The read fails within the limit.");
        await sim.Delay(Seconds(1.1));
        sim.Require(!await CanReadAsync(), "The read is answered beyond the limit.");
        world.Heal();
        await world.Deployment.WaitForAsync(silos, "ready");
        sim.Require(await CanReadAsync(), "The failure stays.");

        Task<bool> CanReadAsync() =>
            state.ReadAsync(silos[0], services => state.In(services).ReadRecentAsync(Seconds(1)).AsTask());
    }

    private static async Task<ApplicationWorld> StartAsync(Simulation sim, TimeSpan roundTrip)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { HasClient = true }, []);
        await world.StartAsync();
        sim.Network.RoundTrip = roundTrip;
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(1);
        await sim.Delay(Seconds(3));
        return world;
    }

    private static async Task<Node> FindFollowerAsync(ApplicationWorld world)
    {
        var silos = world.Deployment.Silos;
        var role = await silos[0].CallAsync(
            services => Task.FromResult(
                services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).Role));
        return role == RaftRole.Leader ? silos[1] : silos[0];
    }
}
