using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The leader evaluates a transaction on the changes of those before it, which are not committed yet.</summary>
internal static class CancelledTransfers
{
    [Scenario]
    public static async Task No_step_of_a_cancelled_transfer_stays_while_silos_are_killed(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 3 }, []);
        await world.StartAsync();
        var (silos, committed, cancelled) = (world.Deployment.Silos, 0, 0);
        await world.Deployment.CallAsync(services => GroupOf(services).GetState(Purse(0)).WriteAsync(10, 0).AsTask());

        foreach (var victim in silos)
        {
            foreach (var silo in silos)
                silo.Machine.Disk.FlushTime = Ms(20);
            var transfers = Task.WhenAll(Enumerable.Range(0, 40).Select(TransferAsync));
            await sim.Delay(Ms(150));
            victim.Machine.Kill();
            await transfers;
            world.Heal();
            await world.Deployment.WaitForAsync(silos, "ready");

            var coins = await world.Deployment.CallAsync(services =>
                Task.WhenAll(Enumerable.Range(0, 2).Select(one => GroupOf(services).GetState(Purse(one)).ReadAsync().AsTask())));
            sim.Require(coins.Sum() == 10 && coins.Min() >= 0, $"The purses have {coins[0]} and {coins[1]} of 10 coins.");
        }

        sim.Require(committed > 0 && cancelled > 0, $"{committed} transfers were committed, and {cancelled} cancelled.");

        async Task TransferAsync(int number)
        {
            await sim.Delay(Ms(5 * number));
            var transfer = new GroupTransaction()
                .ApplyOrCancel(Purse(number % 2), new AddCoins(number % 9))
                .ApplyOrCancel(Purse(1 - (number % 2)), new AddCoins(-(number % 9)));
            try
            {
                var result = await world.Deployment.CallAsync(services => GroupOf(services).TransactAsync(transfer).AsTask());
                _ = result.Committed ? committed++ : cancelled++;
            }
            catch (Exception error)
            {
                sim.Note($"Transfer {number} has failed: {error.Message}");
            }
        }
    }

    private static IReplicationGroup GroupOf(IServiceProvider services) => services.GetRequiredService<IReplicationGroup>();

    private static StateReference<int> Purse(int number) => new(GrainId.Create("coin-purse", $"{number}"), "coins");
}

[GenerateSerializer, Alias("Simulator.AddCoins")]
internal sealed record AddCoins(int Count) : IReplicatedOperation<int, bool>
{
    public OperationResult<int, bool> Apply(int state, in OperationContext context) => (state + Count, state + Count >= 0);
}
