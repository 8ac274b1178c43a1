using Microsoft.Extensions.DependencyInjection;
using Orleans.Storage;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A grain cancels a change while the disks flush it. The change takes effect, and the grain goes on.</summary>
internal static class CancelledChanges
{
    private static readonly TimeSpan FlushTime = Ms(300);
    private static readonly TimeSpan Patience = Ms(50);

    public enum Next
    {
        Write,
        LateWrite,
        Clear,
        Read,
        SaveAtDeactivation,
        Migration,
    }

    /// <summary>What a program does with its state object, before it writes another row with it.</summary>
    public enum Reuse
    {
        Read,

        /// <summary>It stops waiting by itself, and reads before the cancelled call has returned.</summary>
        ReadAtOnce,
        Reset,
        ResetOfStoredRow,
    }

    [Scenario]
    public static async Task A_cancelled_write_returns_at_once_and_causes_no_conflict(Simulation sim, Next next)
    {
        var cluster = await StartSlowAsync(sim);
        var silo = cluster.Silos[0];
        await CallAsync(silo, grain => grain.Remember(2));
        await CancelAsync(silo, OrdinaryChange.Write);
        switch (next)
        {
            case Next.Write or Next.LateWrite:
                await sim.Delay(next == Next.LateWrite ? 10 * FlushTime : TimeSpan.Zero);
                await CallAsync(silo, grain => grain.Add(3));
                await RequireStoredAsync(silo, 1, 2, 3);
                break;
            case Next.Clear:
                await CallAsync(silo, grain => grain.Clear());
                await RequireStoredAsync(silo);
                break;
            case Next.Read:
                await RequireStoredAsync(silo, 1, 2);
                break;
            case Next.SaveAtDeactivation:
                await CallAsync(silo, grain => grain.Note(3));
                await CallAsync(silo, grain => grain.Leave());
                await RequireStoredAsync(silo, 1, 2, 3);
                break;
            default:
                var target = await AddressOfAsync(cluster.Silos[1]);
                await CallAsync(silo, grain => grain.Migrate(target));
                await CallAsync(silo, grain => grain.Add(3));
                await RequireStoredAsync(silo, 1, 2, 3);
                break;
        }
    }

    [Scenario]
    public static async Task A_cancelled_clear_keeps_the_memory_and_causes_no_conflict(Simulation sim)
    {
        var silo = (await StartSlowAsync(sim)).Silos[0];
        await CancelAsync(silo, OrdinaryChange.Clear);
        await CallAsync(silo, grain => grain.Add(2));
        await RequireStoredAsync(silo, 1, 2);
    }

    [Scenario]
    public static async Task A_write_that_is_cancelled_while_it_waits_for_an_earlier_one_is_not_sent(Simulation sim)
    {
        var silo = (await StartSlowAsync(sim)).Silos[0];
        foreach (var number in (int[])[2, 3])
        {
            await CallAsync(silo, grain => grain.Remember(number));
            await CancelAsync(silo, OrdinaryChange.Write);
        }

        await RequireStoredAsync(silo, 1, 2);
        await CallAsync(silo, grain => grain.Add(4));
        await RequireStoredAsync(silo, 1, 2, 4);
    }

    [Scenario]
    public static async Task A_cancelled_write_leaves_an_object_alone_that_serves_another_row(Simulation sim, Reuse reuse)
    {
        var silo = (await StartSlowAsync(sim)).Silos[0];
        await silo.CallAsync(async services =>
        {
            var storage = services.GetRequiredKeyedService<IGrainStorage>(OrdinaryGrain.Provider);
            var first = GrainId.Create("row", "first");
            var second = GrainId.Create("row", "second");
            var state = new GrainState<int>(1);
            if (reuse == Reuse.ResetOfStoredRow)
                await storage.WriteStateAsync("value", first, state);
            using var patience = new CancellationTokenSource(Patience);
            var writing = storage.WriteStateAsync("value", first, state, patience.Token);
            var waiting = reuse == Reuse.ReadAtOnce ? writing.WaitAsync(patience.Token) : writing;
            await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            sim.Require(waiting.IsCanceled, "The write was not cancelled.");

            if (reuse is Reuse.Read or Reuse.ReadAtOnce)
                await storage.ReadStateAsync("value", second, state);
            else
                state.ETag = null;
            await Task.Delay(10 * FlushTime);
            state.State = 2;
            await storage.WriteStateAsync("value", second, state);

            await storage.ReadStateAsync("value", first, state);
            sim.Require(state.State == 1, "The cancelled write was not stored.");
            return true;
        });
    }

    /// <summary>Orleans' reminder service for most of these grains is on another silo.</summary>
    [Scenario]
    public static async Task A_reminder_whose_registration_was_cancelled_can_be_removed(Simulation sim)
    {
        var silo = (await StartSlowAsync(sim)).Silos[0];
        await CallAllAsync(silo, grains: 12, async grain =>
        {
            foreach (var cancellations in (int[])[1, 2])
            {
                if (cancellations > 1)
                    await grain.Remind();
                for (var i = 0; i < cancellations; i++)
                    sim.Require(await grain.Cancel(OrdinaryChange.Reminder, Patience), "The change was not cancelled.");
                sim.Require(await grain.Forget(), "The grain has not found its reminder.");
                await sim.Delay(10 * FlushTime);
                sim.Require(!await grain.Forget(), "The reminder has returned.");
            }
        });
    }

    /// <summary>Starts a cluster whose first silo has the grain, with the stored number 1.</summary>
    private static async Task<Deployment> StartSlowAsync(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim));
        sim.Network.RoundTrip = Ms(1);
        await CallAsync(cluster.Silos[0], grain => grain.Add(1));
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = FlushTime;
        return cluster;
    }

    private static Task CallAsync(Node node, Func<IOrdinary, Task> call) => CallAllAsync(node, grains: 1, call);

    private static Task CancelAsync(Node node, OrdinaryChange change) => CallAsync(node, async grain =>
    {
        var began = node.Sim.Now;
        node.Sim.Require(await grain.Cancel(change, Patience), "The change was not cancelled.");
        node.Sim.Require(node.Sim.Now - began < 2 * Patience, "The cancelled call has waited for its change.");
    });

    private static Task RequireStoredAsync(Node node, params int[] expected) => CallAsync(node, async grain =>
    {
        var numbers = await grain.Reload();
        node.Sim.Require(numbers.SequenceEqual(expected), $"The store has [{string.Join(' ', numbers)}].");
    });
}
