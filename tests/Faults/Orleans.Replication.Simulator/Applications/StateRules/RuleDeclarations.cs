using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Providers.StateRules;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A declaration counts, or gets an alarm: also on a silo that is down, has no replica, or hosts other classes.</summary>
internal static class RuleDeclarations
{
    private static readonly TimeSpan Period = Declarations.Short;

    [Scenario]
    public static async Task A_silo_that_has_stopped_a_rule_keeps_it_stopped_while_it_is_down(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Period });
        await it.RollOutAsync(null, it.Silos[2]);
        await it.WriteAsync("a", false);
        await it.Silos[2].StopAsync();
        await sim.Delay(6 * Period);
        sim.Require(await it.ExistsAsync("a", false), "The rule has resumed.");
        await it.RequireAsync(it.FindAlarmAsync, $"did not declare it when they last ran: {it.Silos[2].PeerId}");

        await it.World.Terminal.RequireAsync($"members remove {it.Silos[2].PeerId}");
        await it.RequireAsync(async () => $"{await it.ExistsAsync("a", false)}", "False");
        await it.RequireAsync(
            async () => $"{(await it.ReadVersionsAsync(MemberRulesTable.TableName)).Count} records", "2 records");
        await it.RollOutAsync(null, it.Silos[0], it.Silos[1]);
        await it.RequireAsync(
            async () => $"{(await it.ReadVersionsAsync(MemberRulesTable.TableName)).Count} records", "0 records");
    }

    [Scenario]
    public static async Task An_absent_member_that_has_agreed_blocks_nothing(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Period });
        await it.Silos[2].StopAsync();
        await it.WriteAsync("a", false);
        await sim.Delay(3 * Period);
        sim.Require(!await it.ExistsAsync("a", false), "The state stays.");
    }

    [Scenario]
    public static async Task A_silo_without_a_replica_can_lengthen_a_period_but_not_veto_or_add_a_rule(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Silos = 1, HasWorker = true, Expiry = Period });
        var worker = it.World.Deployment.Nodes[1];
        await it.RollOutAsync(null, worker);
        await it.WriteAsync("a", false);
        await sim.Delay(2 * Period);
        sim.Require(!await it.ExistsAsync("a", false), "The silence of the worker has stopped the rule.");

        await it.RollOutAsync(TimeSpan.FromDays(1), worker);
        await it.WriteAsync("a", false);
        await sim.Delay(4 * Period);
        sim.Require(await it.ExistsAsync("a", false), "The period of the worker does not count.");

        await it.RollOutAsync(null, it.Silos[0]);
        await it.RequireAsync(it.FindAlarmAsync, "state 'seen' of grain type 'visitor': A silo without a replica declares it");
    }

    [Scenario]
    public static async Task A_silo_keeps_the_index_and_the_expiry_of_a_class_that_it_does_not_host(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with
        {
            Silos = 1,
            HasWorker = true,
            Expiry = Declarations.Long,
            More = silo =>
            {
                if (silo.Services.Any(service => service.ServiceType == typeof(IReplicationHost)))
                    silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.Remove(typeof(VisitorGrain)));
            },
        });
        await it.RequireHitsAsync(false, "");
        await it.WriteAsync("a", false, "x");
        await it.RequireHitsAsync(false, "x:a");
        await it.RequireAsync(
            () => it.Client.CallAsync(async services => (string?)$"{await VisitorGrain.In(services, "a").ReadCopy()}"), "0");
    }
}
