using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Model;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A read lease only delays a change, and unused leases go in time however many there are.</summary>
internal static class LeasedChanges
{
    [Scenario]
    public static async Task Readers_that_store_new_leases_do_not_delay_a_transaction_again(Simulation sim)
    {
        var it = await StartAsync(sim);
        await LeaseAsync(it, 0);
        var began = sim.Now;
        var committing = CommitAsync(it, 1, 60);
        for (var key = 1; key < 60 && !committing.IsCompleted; key++, await sim.Delay(Ms(40)))
            await LeaseAsync(it, key);
        sim.Require(
            await committing && sim.Now - began < 1.5 * PermitGrain.Short, $"The transaction has taken {sim.Now - began}.");
        await sim.Delay(Ms(50));
        sim.Require(
            (await LeasedWorld.FindLeasesAsync(it.World.Deployment))
                .TrueForAll(lease => lease is { Length.Ticks: > 0, Open: [] }),
            "A record of the announcement is left.");
    }

    [Scenario]
    public static async Task The_largest_transaction_still_commits_with_one_leased_state(Simulation sim)
    {
        var it = await StartAsync(
            sim, silo => silo.Configure<Configuration.RaftReplicationOptions>(options => options.MaxCommandBytes = 16 << 10));
        var (fits, tooMany) = (1, 1000);
        while (tooMany - fits > 1 && (fits + tooMany) / 2 is var states)
            (fits, tooMany) = (await Task.WhenAny(CommitAsync(it, states, states))).IsCompletedSuccessfully
                ? (states, tooMany)
                : (fits, states);

        // The ticket of the one leased state needs the room of another step.
        await LeaseAsync(it, 0);
        sim.Require(fits > 50 && await CommitAsync(it, 1, fits - 1), $"{fits - 1} states do not commit.");
    }

    [Scenario]
    public static async Task A_deletion_of_leased_and_other_states_runs_on_nearly_full_disks(Simulation sim)
    {
        var it = await StartAsync(sim);
        await CommitAsync(it, 1, 40);
        await LeaseAsync(it, 0);
        it.Silos[0].Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(5));
        sim.Require((await Task.WhenAny(CommitAsync(it, 2, 1))).IsFaulted, "The disk still accepts writes.");
        var reply = await it.World.Terminal.RunAsync($"state delete-all --type {PermitGrain.Type} --yes");
        sim.Require(reply.Says("Deleted 40") && await LeasedWorld.FindLeasesAsync(it.World.Deployment) is [_], $"{reply}");
    }

    /// <remarks>The requests of a client have no order even without a lease.</remarks>
    [Scenario]
    public static async Task The_changes_of_one_silo_keep_their_order(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { ReadLease = PermitGrain.Short });
        await LeaseAsync(it, 0);
        foreach (var (round, silo) in it.Silos.Index())
        {
            var (began, numbers) = (sim.Now, Enumerable.Range(1 + (50 * round), 50));
            var versions = await silo.CallAsync(
                services => Task.WhenAll(
                    numbers.Select(number => StateIn(services, 0).ApplyAsync(new SetPermit(number)).AsTask())));
            sim.Require(sim.Now - began > 0.9 * PermitGrain.Short, "The state has no lease.");
            sim.Require(versions.SequenceEqual(versions.Order()), $"On {silo}, the versions are {string.Join(' ', versions)}.");
        }
    }

    [Scenario]
    public static async Task A_step_that_would_change_nothing_yet_stays_behind_the_changes_that_wait(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { ReadLease = PermitGrain.Short });
        Func<IServiceProvider, Task> grant = services => SetAsync(services, 1), revoke = services => SetAsync(services, 0);
        await LeaseAsync(it, 0);
        await it.Silos[0].CallAsync(services => SetAsync(services, 9));
        await it.Silos[0].CallAsync(services => SetAsync(services, 0));

        await RequireAsync(0, Ms(0), grant, revoke);
        await RequireAsync(0, Ms(0), [grant, .. Enumerable.Repeat(revoke, 700)]);

        // Some of these steps begin when only a step that has changed nothing still waits.
        await RequireAsync(1, Ms(300), grant, revoke, grant);
        await RequireAsync(1, Ms(0), revoke, services => services.GetRequiredService<IReplicationGroup>()
            .TransactAsync(new GroupTransaction().Apply(StateIn(services, 0).Reference, new SetPermit(1))).AsTask());
        await RequireAsync(
            5, Ms(0), services => StateIn(services, 0).ClearAsync().AsTask(),
            services => StateIn(services, 0).WriteAsync(new(5), expectedVersion: 0).AsTask());

        async Task RequireAsync(int expected, TimeSpan pause, params Func<IServiceProvider, Task>[] steps)
        {
            await sim.Delay(Seconds(1));
            await LeaseAsync(it, 0);
            var began = sim.Now;
            var found = await sim.Pick(it.Silos).CallAsync(async services =>
            {
                List<Task> running = [];
                foreach (var step in steps)
                {
                    running.Add(step(services));
                    await (pause > TimeSpan.Zero ? Task.Delay(pause, SiloTime.Of(services)) : Task.CompletedTask);
                }

                await Task.WhenAll(running);
                return await StateIn(services, 0).ReadAsync();
            });
            sim.Require(sim.Now - began > 0.9 * PermitGrain.Short, "The state has no lease.");
            sim.Require(found.Number == expected, $"After {steps.Length} steps, the number is {found.Number}, not {expected}.");
        }
    }

    [Scenario]
    public static async Task Steps_that_change_nothing_do_not_keep_each_other_waiting(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { ReadLease = PermitGrain.Short });
        await LeaseAsync(it, 0);
        List<Task> steps = [];
        for (var began = sim.Now; sim.Now - began < 5 * PermitGrain.Short; await sim.Delay(Ms(50)))
            steps.Add(sim.Pick(it.Silos).CallAsync(services => SetAsync(services, 1)));
        await sim.Delay(Ms(50));

        sim.Require(steps.TrueForAll(step => step.IsCompletedSuccessfully), "Steps still wait, long after the only change.");
        sim.Require(await LeasedWorld.FindLeasesAsync(it.World.Deployment) is [{ Open: [] }], "An announcement is left.");
    }

    [Scenario]
    public static async Task Many_pages_of_unused_leases_wait_together(Simulation sim)
    {
        const int Leases = 12 * 512;
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Silos = 1, ReadLease = PermitGrain.Long });
        foreach (var some in Enumerable.Range(0, Leases).Chunk(512))
            await Task.WhenAll(some.Select(key => LeaseAsync(it, key)));
        await sim.Delay(Seconds(1));
        sim.Require((await LeasedWorld.FindLeasesAsync(it.World.Deployment)).Count == Leases, "Not all states have a lease.");
        while ((await LeasedWorld.FindLeasesAsync(it.World.Deployment)).Count == Leases)
            await sim.Delay(Seconds(1));
        await sim.Delay(2 * PermitGrain.Long);
        sim.Require(await LeasedWorld.FindLeasesAsync(it.World.Deployment) is [], "The sweep waits for each page.");
    }

    private static Task<RuledCluster> StartAsync(Simulation sim, Action<ISiloBuilder>? more = null) =>
        RuledCluster.StartAsync(sim, settings => settings with { Silos = 1, ReadLease = PermitGrain.Short, More = more });

    private static IReplicatedState<Permit> StateIn(IServiceProvider services, int key) =>
        services.GetRequiredService<IReplicationGroup>()
        .GetState(new StateReference<Permit>(GrainId.Create(PermitGrain.Type, $"{key}"), PermitGrain.State));

    private static Task<long> SetAsync(IServiceProvider services, int number) =>
        StateIn(services, 0).ApplyAsync(new SetPermit(number)).AsTask();

    /// <summary>The second read of a state stores its lease.</summary>
    private static async Task LeaseAsync(RuledCluster it, int key)
    {
        await it.Silos[0].CallAsync(
            async services => (await StateIn(services, key).ReadAsync(), await StateIn(services, key).ReadAsync()));
        await it.World.Sim.Delay(Ms(10));
    }

    /// <summary>Gives the first states a number, in one transaction.</summary>
    private static Task<bool> CommitAsync(RuledCluster it, int number, int states) => it.Silos[0].CallAsync(async services =>
    {
        var transaction = new GroupTransaction();
        foreach (var key in Enumerable.Range(0, states))
            transaction.Apply(StateIn(services, key).Reference, new SetPermit(number));
        return (await services.GetRequiredService<IReplicationGroup>().TransactAsync(transaction)).Committed;
    });
}
