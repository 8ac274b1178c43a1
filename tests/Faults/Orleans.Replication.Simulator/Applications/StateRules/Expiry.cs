using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.StateRules.Expiry;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>When states expire, and what applications see of it.</summary>
internal static class Expiry
{
    private static readonly TimeSpan Period = Declarations.Long;

    [Scenario]
    public static async Task A_state_expires_after_its_period_and_only_a_write_renews_it(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Period });
        await it.RequireHitsAsync(true, "");
        var began = sim.Now;
        await Task.WhenAll(it.WriteAsync("a", false, "x"), it.WriteAsync("a", true, "x"), it.WriteAsync("renewed", true, "y"));
        var reference = new StateReference<Visit>(GrainId.Create(VisitorGrain.Type, "a"), VisitorGrain.Replicated);
        var version = await it.Client.CallAsync(async services => (await StateIn(services).ReadVersionedAsync()).Version);
        var watching = it.Client.CallAsync(services => StateIn(services).WatchAsync(version).FirstAsync().AsTask());
        await sim.Delay(Period / 2);
        await it.WriteAsync("renewed", true, "y");
        while (await it.ExistsAsync("a", true) && sim.Now - began < 2 * Period)
            await sim.Delay(Ms(500));
        sim.Require(sim.Now - began > 0.92 * Period && sim.Now - began < 1.3 * Period, $"It has lived for {sim.Now - began}.");
        await sim.Delay(Period / 8);
        sim.Require(await it.Silos[0].CallAsync(services => RuledCluster.GrainIn(services, "a").ReadCopy()) == 0,
            "The grain is still active.");
        sim.Require(watching is { IsCompletedSuccessfully: true, Result.Kind: StateChangeKind.Cleared },
            "The watcher has seen no deletion.");
        var late = await Task.WhenAny(it.Client.CallAsync(services => StateIn(services).WriteAsync(new(), version).AsTask()));
        sim.Require(late.IsFaulted, "A write with the former version has succeeded.");
        await it.RequireHitsAsync(true, "y:renewed");
        await it.RequireHitsAsync(false, "");
        await it.RequireAsync(
            () => it.RunAsync("status"), "State 'seen' of 'visitor' expires 40 s after its last write; 1 deleted.");

        IReplicatedState<Visit> StateIn(IServiceProvider services) =>
            services.GetRequiredService<IReplicationGroup>().GetState(reference);
    }

    [Scenario]
    public static async Task A_wrong_date_and_a_long_stop_delete_nothing(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Seconds(400), Silos = 1 });
        await it.WriteAsync("a", true);
        await sim.Delay(Seconds(60));
        it.Silos[0].Machine.Clock.WallError = TimeSpan.FromDays(400);
        await sim.Delay(Seconds(40));
        sim.Require(await it.ExistsAsync("a", true), "The date has deleted the state.");
        foreach (var node in it.World.Deployment.Nodes)
            node.Machine.Kill();
        await sim.Delay(TimeSpan.FromHours(2));
        await it.World.Deployment.StartAsync();
        await sim.Delay(Seconds(60));
        sim.Require(await it.ExistsAsync("a", true), "The stop has deleted the state.");
    }

    [Scenario]
    public static async Task A_write_between_the_search_and_the_deletion_keeps_the_state(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Declarations.Short });
        await Task.WhenAll(Enumerable.Range(100, 700).Select(i => it.WriteAsync($"g{i}", true)));
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(40);
        while (await it.ExistsAsync("g100", true))
            await sim.Delay(Ms(10));
        await it.WriteAsync("g799", true);
        await sim.Delay(Seconds(4));
        sim.Require(await it.ExistsAsync("g799", true) && !await it.ExistsAsync("g798", true),
            "The renewed state is gone, or another stays.");
    }

    [Scenario]
    public static async Task A_moved_state_is_not_judged_by_the_marks_of_its_new_group(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Period, Place = Settings.Group });

        // The versions of the target are then far above those of the source.
        await Task.WhenAll(Enumerable.Range(0, 500).Select(i => it.WriteAsync($"g{i}", true)));
        await sim.Delay(1.5 * Period);
        await it.WriteAsync("a", false);
        await it.World.Terminal.RequireAsync("move storage/Default --to default --yes");
        await sim.Delay(Period / 2);
        sim.Require(await it.ExistsAsync("a", false), "The moved state has expired early.");
        await sim.Delay(Period);
        sim.Require(!await it.ExistsAsync("a", false), "The moved state stays.");
    }

    [Scenario]
    public static async Task A_shortened_period_waits_for_the_former_one_or_for_a_confirmation(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Seconds(300) });
        await Task.WhenAll(it.WriteAsync("a", false), it.WriteAsync("a", true));
        await sim.Delay(Seconds(15));
        await it.RollOutAsync(Declarations.Short, it.Silos[0], it.Silos[1]);
        await it.RequireAsync(() => it.RunAsync("expiry confirm visitor seen --yes"), "No shorter period");
        await it.RollOutAsync(Declarations.Short, it.Silos[2]);
        await it.World.Terminal.RequireAsync("move states/default --shards 2 --yes");
        await sim.Delay(Seconds(30));
        sim.Require(
            await it.ExistsAsync("a", false) && await it.ExistsAsync("a", true), "The short period has applied at once.");
        await it.RequireAsync(() => it.RunAsync("expiry"), "The period of 10 s applies in");
        await it.World.Terminal.RequireAsync("expiry confirm visitor seen --yes");
        await sim.Delay(Seconds(3));
        sim.Require(
            !await it.ExistsAsync("a", false) && await it.ExistsAsync("a", true), "The confirmation has the wrong effect.");
        await it.RequireAsync(async () => $"{await it.ExistsAsync("a", true)}", "False");
        await it.RollOutAsync(null);
        await it.RequireAsync(
            async () => $"{(await it.ReadVersionsAsync(ExpiryTable.TableName)).Count} records.", "0 records.");
    }

    [Scenario]
    public static async Task A_longer_period_protects_at_once_against_a_shorter_one(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Seconds(4), Silos = 1 });
        await sim.Delay(Seconds(5));
        await it.RollOutAsync(TimeSpan.FromHours(1));
        await it.WriteAsync("a", false);
        await sim.Delay(Seconds(2));
        await it.RollOutAsync(Seconds(3));
        await sim.Delay(Seconds(30));
        sim.Require(await it.ExistsAsync("a", false), "The hour was forgotten.");
    }

    [Scenario]
    public static async Task A_migrated_state_expires_although_its_grain_is_never_called(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Store = StorePhase.Before });
        await it.WriteAsync("with/slash", false);

        // An index would give the row to its grain too.
        await it.World.Deployment.RestartAsync(it.World.Settings with
        {
            Store = StorePhase.MovingIn,
            More = silo => silo.ExpireState<VisitorGrain>(VisitorGrain.Stored, Declarations.Short),
        });
        await it.RequireAsync(() => it.RunAsync("expiry"), "1 deleted");
        sim.Require(!await it.ExistsAsync("with/slash", false), "The row has brought the state back.");
    }

    [Scenario]
    public static async Task Migrated_states_expire_on_full_disks_and_only_they_leave_a_record(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Store = StorePhase.Before });
        await it.WriteAsync("migrated", false, "x");
        await it.World.Deployment.RestartAsync(it.World.Settings with { Store = StorePhase.MovingIn, Expiry = Period });
        await it.RequireHitsAsync(false, "x:migrated");
        await it.World.Deployment.RollOutAsync(it.World.Settings with { Store = StorePhase.Here });
        await Task.WhenAll(it.WriteAsync("migrated", false, "x"), it.WriteAsync("fresh", false, "y"));
        foreach (var silo in it.Silos)
            silo.Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(5));
        sim.Require((await Task.WhenAny(it.WriteAsync("other", false))).IsFaulted, "The disks still accept writes.");
        await sim.Delay(1.5 * Period);
        sim.Require(!await it.ExistsAsync("migrated", false) && !await it.ExistsAsync("fresh", false), "A state stays.");
        await it.RequireHitsAsync(false, "");
        var left = await StoredRecord.FindAsync(it.World.Deployment, ".visitor.");
        sim.Require(left.Count(record => record.Key.Contains(".Default.visitor.", StringComparison.Ordinal)) == 1,
            string.Join(", ", left));
    }
}
