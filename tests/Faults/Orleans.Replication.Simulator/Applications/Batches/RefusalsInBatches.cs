using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A state whose operations, and whose index, use processor time.</summary>
[GenerateSerializer, Alias("Hall"), BatchedOperations]
internal sealed class Hall
{
    public static Action OnOperation { get; set; } = () => { };

    [Id(0)]
    public string Title { get; set; } = "";

    [Id(1)]
    public int Seated { get; set; }

    [Operation]
    public int Seat()
    {
        OnOperation();
        return ++Seated;
    }

    /// <summary>The index refuses such a key, but only when the state is stored.</summary>
    [Operation]
    public int GetLongTitle()
    {
        Title = new string('x', 600);
        return ++Seated;
    }

    [Operation]
    public int Throw() => throw new InvalidOperationException($"It fails after seat {++Seated}.");
}

internal interface IHall : IGrainWithStringKey
{
    Task<int> Seated();
}

[Replicated, GrainType("hall")]
internal sealed class HallGrain([ReplicatedState("seats")] IReplicatedState<Hall> state) : Grain, IHall
{
    public async Task<int> Seated() => await state.ReadAsync(s => s.Seated);
}

/// <summary>What a few refused operations cost the others in their batches.</summary>
internal static class RefusalsInBatches
{
    private const int Calls = 1000;

    public enum Refusal
    {
        OneKey,
        EachHundredthKey,
        EachHundredthThrows,
    }

    [Scenario]
    public static async Task Slow_operations_keep_half_of_their_rate(Simulation sim, Refusal refusal)
    {
        var silo = await StartAsync(sim, operationTime: Ms(1), storeTime: TimeSpan.Zero);
        var usual = await MeasureAsync(silo, refusal: null);
        var disturbed = await MeasureAsync(silo, refusal);
        sim.Count("percent of the usual time", (long)(100 * disturbed / usual));
        sim.Require(disturbed < 2 * usual, $"The calls took {disturbed}, and {usual} without refusals.");
    }

    [Scenario]
    public static async Task Operations_on_a_large_state_still_share_its_stores(Simulation sim, Refusal refusal)
    {
        var storeTime = Ms(4);
        var silo = await StartAsync(sim, operationTime: Ms(0.01), storeTime);
        var disturbed = await MeasureAsync(silo, refusal);
        sim.Count("times of a store", (long)(disturbed / storeTime));
        sim.Require(disturbed < Calls / 5 * storeTime, $"The calls took as long as {disturbed / storeTime:F0} stores.");
    }

    private static async Task<Node> StartAsync(Simulation sim, TimeSpan operationTime, TimeSpan storeTime)
    {
        Hall.OnOperation = () => sim.Scheduler.Compute(operationTime);
        var index = new StateIndex<Hall, string>("title", "hall", "seats", hall => Spend(sim, storeTime, hall.Title));
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Silos = 1, More = silo => silo.AddStateIndex(index) });
        await it.Silos[0].CallAsync(services => StateIn(services).ApplyAsync(s => s.Seat()).AsTask());

        // The index must be built before it refuses a key.
        await sim.Delay(Seconds(10));
        return it.Silos[0];
    }

    private static string Spend(Simulation sim, TimeSpan time, string result)
    {
        sim.Scheduler.Compute(time);
        return result;
    }

    private static IReplicatedState<Hall> StateIn(IServiceProvider services) => services
        .GetRequiredService<IReplicationGroup>().GetState(new StateReference<Hall>(GrainId.Create("hall", "one"), "seats"));

    /// <summary>Sends all calls at once. Requires that only the bad ones fail, and that those leave no trace.</summary>
    private static Task<TimeSpan> MeasureAsync(Node silo, Refusal? refusal) => silo.CallAsync(async services =>
    {
        var sim = silo.Sim;
        var state = StateIn(services);
        var before = await services.GetRequiredService<IGrainFactory>().GetGrain<IHall>("one").Seated();
        var began = sim.Now;
        var calls = Enumerable.Range(0, Calls).Select(i => CallAsync(state, IsBad(i) ? refusal : null)).ToList();
        await ((Task)Task.WhenAll(calls)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var took = sim.Now - began;

        var wrong = calls.Index().Where(call => call.Item.IsCompletedSuccessfully == IsBad(call.Index)).ToList();
        sim.Require(wrong.Count == 0, $"{wrong.Count} calls have another outcome: {wrong.FirstOrDefault().Item?.Exception?.Message}");
        var seats = calls.Where(call => call.IsCompletedSuccessfully).Select(call => call.Result).Order().ToList();
        sim.Require(seats.SequenceEqual(Enumerable.Range(before + 1, seats.Count)), "A seat is missing, or was given twice.");
        return took;

        // The leader gives the parts of an entry 100 ms. So this call comes near the end of a long run.
        bool IsBad(int call) => refusal is not null && (refusal == Refusal.OneKey ? call : call % 100) == 80;
    });

    private static Task<int> CallAsync(IReplicatedState<Hall> state, Refusal? refusal) => refusal switch
    {
        null => state.ApplyAsync(s => s.Seat()).AsTask(),
        Refusal.EachHundredthThrows => state.ApplyAsync(s => s.Throw()).AsTask(),
        _ => state.ApplyAsync(s => s.GetLongTitle()).AsTask(),
    };
}
