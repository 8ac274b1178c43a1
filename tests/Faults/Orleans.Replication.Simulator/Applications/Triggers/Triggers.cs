using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>When triggers call, what they report, and what bad grains do to the others.</summary>
internal static class Triggers
{
    private const string Outbox = $"{Senders.Stored}-outbox";

    [Scenario]
    public static async Task Existing_states_in_shards_are_called_and_status_counts_them(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.None, settings => settings with { HasShards = true, Place = Settings.Set });
        await Task.WhenAll(Enumerable.Range(0, 60).Select(number => it.PostAsync(Grain(number, Senders.Types[number % 2]))));
        it.Deployment.Settings = With(it.World.Settings, options => options.RunTriggers = false);
        await it.RollOutAsync(SenderRules.Triggers, it.Silos[0]);
        await it.RequireOutputAsync($"status --at {it.Deployment.Seeds.First()}", $"Trigger '{Outbox}': unknown. It waits for these silos");

        await it.RollOutAsync(SenderRules.Triggers, it.Silos[1], it.Silos[2]);
        await it.RequireOutputAsync("status", $"Trigger '{Outbox}': 30 due, since");
        await it.RequireAsync(it.FindAlarmAsync, "It is paused by the setting RunTriggers");
        await sim.Delay(Seconds(100));
        var since = (DateTimeOffset)(await it.ReadTriggersAsync())[Outbox]["dueSince"]!;
        var now = await it.Silos[0].CallAsync(_ => Task.FromResult(DateTimeOffset.UtcNow));
        sim.Require(now - since > Seconds(70) && now - since < Seconds(200), $"The states are due for {now - since}.");
        sim.Require(it.Mailbox.Calls == 0, "A paused trigger has called.");

        await it.Deployment.RollOutAsync(it.World.Settings with { More = null });
        await it.RequireDeliveredAsync();
        sim.Require(it.Mailbox.Received.Count == 60, $"{it.Mailbox.Received.Count} letters have arrived.");
    }

    /// <summary>The former build may lack the called method, and Orleans could place the grain there.</summary>
    [Scenario]
    public static async Task The_calls_pause_from_the_first_silo_of_a_rollback(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers);
        await it.RequireDeliveredAsync();
        var follower = it.Silos[0];
        await it.Terminal.RequireAsync($"transfer --to {it.Silos[1].PeerId}");
        await it.RollOutAsync(SenderRules.None, follower);
        await sim.Delay(Seconds(5));
        await it.PostAsync(Grain(1));
        await sim.Delay(Seconds(5));
        sim.Require(it.Mailbox.Calls == 0, "A trigger has called during the rollback.");
        await it.RequireAsync(it.FindAlarmAsync, "It waits for these silos, which do not declare it");
        await it.RequireOutputAsync("status", $"Trigger '{Outbox}': 1 due");
        await it.RequireOutputAsync("status", "It waits for these silos, which do not declare it");

        await it.RollOutAsync(SenderRules.Triggers, follower);
        await it.RequireDeliveredAsync();
    }

    [Scenario]
    public static async Task A_call_follows_its_commit_at_once_and_only_once(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers);
        await it.RequireDeliveredAsync();
        await sim.Delay(Seconds(2));
        foreach (var type in Senders.Types)
        {
            var letter = await it.PostAsync(Grain(1, type));
            await sim.Delay(Ms(20));
            sim.Require(it.Mailbox.Received.Contains(letter), $"The letter of {type} is late.");
        }

        await sim.Delay(Seconds(120));
        sim.Require(it.Mailbox.Calls == 2, $"{it.Mailbox.Calls} calls were made.");
    }

    [Scenario]
    public static async Task A_deadline_is_not_early_and_an_outage_skips_none(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers, settings => settings with { Silos = 1 });
        var second = await it.PostAsync(Grain(1), Seconds(200));
        var first = await it.PostAsync(Grain(2), Seconds(50));
        await it.RequireOutputAsync("status", $"Trigger '{Senders.Stored}-deadline': 0 due; others wait for their time");
        await sim.Delay(Seconds(40));
        sim.Require(it.Mailbox.Calls == 0, "A call has come early.");
        await sim.Delay(Seconds(20));
        sim.Require(it.Mailbox.Received.SetEquals([first]), "The first deadline has passed without its call.");

        await it.Silos[0].StopAsync();
        await sim.Delay(Seconds(300));
        await it.Deployment.StartAsync();
        await sim.Delay(Seconds(5));
        sim.Require(it.Mailbox.Received.Contains(second), "The outage has skipped a deadline.");
    }

    [Scenario]
    public static async Task Bad_grains_stop_no_others_and_raise_the_alarm(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers, settings => settings with { Silos = 1 });
        (Misbehaviour Kind, int Count, string Alarm)[] cases =
        [
            (Misbehaviour.Throws, 40, "has failed with InvalidOperationException"),
            (Misbehaviour.Hangs, 31, "has failed with TimeoutException"),
            (Misbehaviour.ChangesNothing, 40, "has returned without a change"),
            (Misbehaviour.StaysDue, 1, "has stayed due for a minute"),
        ];
        foreach (var (kind, count, alarm) in cases)
        {
            await Task.WhenAll(Enumerable.Range(0, count).Select(number => it.PostAsync(Grain(number), refusal: kind)));
            await it.RequireAsync(it.FindAlarmAsync, alarm);
            sim.Require(!(await it.FindAlarmAsync()).Contains("secret", StringComparison.Ordinal), "The alarm quotes the exception.");
            var good = await it.PostAsync(Grain(100));
            await sim.Delay(Seconds(1));
            sim.Require(it.Mailbox.Received.Contains(good), $"A good grain waits behind those that {kind}.");

            it.Mailbox.Refused.Clear();
            await it.RequireDeliveredAsync();
            await it.RequireAsync(async () => $"[{await it.FindAlarmAsync()}]", "[]");
        }
    }

    [Scenario]
    public static async Task The_pauses_after_failures_grow_to_a_minute(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers, settings => settings with { Silos = 1 });
        await it.PostAsync(Grain(1), refusal: Misbehaviour.Throws);
        await sim.Delay(Seconds(300));
        sim.Require(it.Mailbox.Calls is >= 9 and <= 13, $"{it.Mailbox.Calls} calls were made in five minutes.");
    }

    [Scenario]
    public static async Task A_copy_for_another_service_calls_only_on_request(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers, settings => settings with { Silos = 1 });
        var letter = await it.PostAsync(Grain(1), refusal: Misbehaviour.Throws);
        await it.Silos[0].StopAsync();
        it.Mailbox.Refused.Clear();

        await it.Deployment.RestartAsync(AsCopy(runs: null));
        await it.RequireAsync(it.FindAlarmAsync, "the data is from another ServiceId");
        await sim.Delay(Seconds(60));
        sim.Require(!it.Mailbox.Received.Contains(letter), "The copy has sent a letter.");

        await it.Deployment.RestartAsync(AsCopy(runs: true));
        await it.RequireDeliveredAsync();

        Settings AsCopy(bool? runs) => it.World.Settings with
        {
            More = silo => silo.Configure<ClusterOptions>(options => options.ServiceId = "copy").Configure<RaftReplicationOptions>(options =>
            {
                options.CatalogChanges = ["service@1"];
                options.RunTriggers = runs;
            }),
        };
    }

    [Scenario]
    public static async Task A_member_cannot_be_removed_while_states_wait_also_after_a_rollback(Simulation sim)
    {
        var it = await StartConversionAsync(sim);
        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First)), "lacks the trigger 'level'");

        // The rollback drops the index.
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.WithLevel)));
        it.RequireWarnings(1, "This build lacks the trigger 'level'");
        await sim.Delay(Seconds(40));
        sim.Require((await it.Terminal.RequireAsync("indexes")).Says("has no index"), "The index has stayed.");
        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First)), "=trigger/level");

        await it.RequireStartAsync(it.Silos[0], WithConversion(it.With(typeof(DeviceBuilds.WithLevel)), runs: true));
        await sim.Delay(Seconds(1));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First)));
        await sim.Delay(Seconds(40));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First)));
        it.RequireWarnings(1, "This build lacks the trigger 'level'");
        await it.RequireActiveAsync();
    }

    [Scenario]
    public static async Task An_entry_gives_the_waiting_states_of_a_trigger_up(Simulation sim)
    {
        var it = await StartConversionAsync(sim);
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First), refuses: false));
        sim.Require((await it.Terminal.RequireAsync("status")).Says("lacks the trigger 'level'"), "'status' shows no break.");

        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First), refuses: true, "trigger/level"));
        await sim.Delay(Seconds(40));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First)));
        sim.Require(!(await it.Terminal.RequireAsync("status")).Says("trigger"), "The break has stayed.");
        it.RequireWarnings(1, "This build lacks the trigger 'level'");
    }

    private static GrainId Grain(int number, string type = Senders.Stored) => GrainId.Create(type, $"{number}");

    private static Settings With(Settings settings, Action<RaftReplicationOptions> configure) => settings with
    {
        More = silo =>
        {
            settings.More?.Invoke(silo);
            silo.Configure(configure);
        },
    };

    /// <summary>Starts one silo with a device that waits for a paused trigger.</summary>
    private static async Task<DeviceCluster> StartConversionAsync(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(
            sim, settings => WithConversion(settings with { Silos = 1, DeviceClass = typeof(DeviceBuilds.WithLevel) }, runs: false), stores: false);
        await it.ResetAsync();
        return it;
    }

    private static Settings WithConversion(Settings settings, bool runs) => settings with
    {
        More = silo =>
        {
            settings.More?.Invoke(silo);
            silo.Configure<RaftReplicationOptions>(options => options.RunTriggers = runs);
            silo.AddStateTrigger(new StateTrigger<DeviceBuilds.Extended<DeviceBuilds.Status, int>, IDevice>(
                "level", DeviceBuilds.Type, DeviceBuilds.State, when: state => state.Extra == 0, call: device => device.Activate()));
        },
    };
}
