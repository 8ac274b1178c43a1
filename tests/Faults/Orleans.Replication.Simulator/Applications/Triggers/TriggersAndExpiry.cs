using System.Text.Json.Nodes;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>An expiry deletes no state for which a trigger still has a call to make (SAFETY 41).</summary>
internal static class TriggersAndExpiry
{
    private const string Overdue = "have waited for a trigger";

    private static readonly TimeSpan Period = Seconds(40);
    private static readonly GrainId Idle = GrainId.Create(Senders.Stored, "idle");
    private static readonly GrainId Unsent = GrainId.Create(Senders.Stored, "unsent");

    internal enum Gap
    {
        /// <summary>A build without the trigger has dropped the index.</summary>
        Rollback,

        /// <summary>Only some silos declare the trigger, so its index does not exist yet.</summary>
        Rollout,
    }

    [Scenario]
    public static async Task An_unsent_message_outlasts_the_period_and_raises_the_alarm_after_another(Simulation sim)
    {
        var it = await StartAsync(sim, SenderRules.Triggers);
        await it.PostAsync(Idle);
        await it.PostAsync(Unsent, refusal: Misbehaviour.Throws);
        await it.PostAsync(GrainId.Create(Senders.Replicated, "later"), delay: 6 * Period);

        await sim.Delay(1.5 * Period);
        sim.Require(!await IsStoredAsync(it, Idle), "A state without a message has not expired.");
        sim.Require(await IsStoredAsync(it, Unsent), "The expiry has deleted an unsent message.");
        await it.RequireOutputAsync("status", "1 deleted; 1 kept for a trigger.");
        sim.Require(!(await it.FindAlarmAsync()).Contains(Overdue, StringComparison.Ordinal), "The alarm has come early.");

        // The next leader must know how long the states have waited.
        await it.Deployment.RollOutAsync(it.World.Settings);
        await sim.Delay(0.75 * Period);
        sim.Require((await it.FindAlarmAsync()).Contains(Overdue, StringComparison.Ordinal), "The kept states raise no alarm.");

        it.Mailbox.Refused.Clear();
        await it.RequireDeliveredAsync();
        await sim.Delay(1.5 * Period);
        sim.Require(!await IsStoredAsync(it, Unsent), "The state has not expired after its message was sent.");
        sim.Require(await it.FindAlarmAsync() == "", "The alarm has stayed.");
        var rules = JsonNode.Parse((await it.Terminal.RequireAsync("expiry --json")).Output)!["expiries"]!.AsArray();
        sim.Require(rules.All(rule => (long)rule!["kept"]! == 0), $"{rules}");
    }

    [Scenario]
    public static async Task The_expiry_pauses_while_a_trigger_has_no_index(Simulation sim, Gap gap)
    {
        var it = await StartAsync(sim, gap == Gap.Rollback ? SenderRules.Triggers : SenderRules.None);
        await it.PostAsync(Unsent, refusal: Misbehaviour.Throws);
        if (gap == Gap.Rollback)
            await it.RollOutAsync(SenderRules.None);
        else
            await it.RollOutAsync(SenderRules.Triggers, it.Silos[0]);

        await sim.Delay(4 * Period);
        sim.Require(await IsStoredAsync(it, Unsent), "The expiry has deleted an unsent message.");
        await it.RequireOutputAsync("expiry", $"trigger '{Senders.Stored}-");
        await it.RequireAsync(it.FindAlarmAsync, "It is paused");

        it.Mailbox.Refused.Clear();
        await it.RollOutAsync(SenderRules.Triggers);
        await it.RequireDeliveredAsync();
        await sim.Delay(1.5 * Period);
        sim.Require(!await IsStoredAsync(it, Unsent), "The expiry has not resumed.");
    }

    [Scenario]
    public static async Task The_expiry_resumes_when_a_dropped_trigger_is_given_up(Simulation sim)
    {
        var it = await StartAsync(sim, SenderRules.Triggers);
        await it.PostAsync(Unsent, refusal: Misbehaviour.Throws);
        await it.RollOutAsync(SenderRules.None);
        await sim.Delay(2 * Period);

        await it.Deployment.RollOutAsync(it.World.Settings with
        {
            More = silo => AddExpiry(silo.Configure<RaftReplicationOptions>(
                options => options.CatalogChanges = [$"trigger/{Senders.Stored}-outbox", $"trigger/{Senders.Stored}-deadline"])),
        });
        await sim.Delay(Period);
        sim.Require(!await IsStoredAsync(it, Unsent), "The expiry has not resumed.");
    }

    private static Task<SenderCluster> StartAsync(Simulation sim, SenderRules rules) =>
        SenderCluster.StartAsync(sim, rules, settings => settings with { More = AddExpiry });

    private static void AddExpiry(ISiloBuilder silo) =>
        silo.ExpireState<StoredSender>(Senders.State, Period).ExpireState<ReplicatedSender>(Senders.State, Period);

    private static Task<bool> IsStoredAsync(SenderCluster it, GrainId grain) =>
        it.Silos[0].CallAsync(services => Senders.In(services, grain).IsStored());
}
