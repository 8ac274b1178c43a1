using Microsoft.Extensions.DependencyInjection;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>JSON writes a sequence of LINQ, but cannot read it.</summary>
internal static class UnreadableWrites
{
    [Scenario]
    public static async Task A_class_that_was_unreadable_once_is_decoded_at_each_write(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, StoresBinary = false }, []);
        await world.StartAsync();
        var (grain, state) = (GrainId.Create("list", "1"), new GrainState<IEnumerable<int>[]>());

        sim.Require(await TryWriteAsync(new List<int> { 1 }), "A list was refused.");
        await sim.Delay(Seconds(2));
        sim.Require(!await TryWriteAsync(Enumerable.Repeat(2, 2)), "The first write after a pause was not decoded.");
        sim.Require(await TryWriteAsync(new List<int> { 3 }), "A list was refused after a failure.");
        sim.Require(!await TryWriteAsync(Enumerable.Repeat(4, 2)), "A write after a failure was not decoded.");

        await world.Deployment.StartAsync();
        var isRead = await TryAsync(storage => storage.ReadStateAsync("list", grain, state));
        sim.Require(isRead && state.State is [List<int> and [3]], "The last acknowledged value is not there.");

        Task<bool> TryWriteAsync(IEnumerable<int> list)
        {
            state.State = [list];
            return TryAsync(storage => storage.WriteStateAsync("list", grain, state));
        }

        Task<bool> TryAsync(Func<IGrainStorage, Task> call) => world.Deployment.Silos[0].CallAsync(async services =>
        {
            try
            {
                await call(services.GetRequiredService<IGrainStorage>());
                return true;
            }
            catch (RaftGrainStorageException error) when (error.InnerException is ArgumentException)
            {
                return false;
            }
        });
    }
}
