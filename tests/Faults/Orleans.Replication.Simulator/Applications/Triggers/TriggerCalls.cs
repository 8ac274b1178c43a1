namespace Orleans.Replication.Simulator.Applications;

/// <summary>How many calls a trigger makes, and which calls it leaves out.</summary>
internal static class TriggerCalls
{
    private const int MaxCalls = 32;

    internal enum Place
    {
        Group,
        Shards,
    }

    internal enum Kind
    {
        Stored,
        Replicated,
    }

    internal enum Zone
    {
        East,
        West,
    }

    [Scenario]
    public static async Task A_call_that_waits_behind_a_deletion_does_not_store_the_state_again(Simulation sim, Place place)
    {
        var it = await SenderCluster.StartAsync(
            sim, SenderRules.Triggers, settings => place == Place.Group ? settings : settings with { HasShards = true, Place = Settings.Set });
        await it.RequireDeliveredAsync();
        var grains = Enumerable.Range(0, 12).Select(number => Grain(number, Senders.Types[number % 2])).ToList();

        var errors = await Task.WhenAll(
            grains.Select(grain => it.Deployment.TryCallAsync(services => Senders.In(services, grain).PostAndClear(new(0)))));
        sim.Require(errors.All(error => error is null), "A deletion has failed.");
        await sim.Delay(Seconds(5));

        foreach (var grain in grains)
            sim.Require(!await it.Silos[0].CallAsync(services => Senders.In(services, grain).IsStored()), $"{grain} is stored again.");
        await it.PostAsync(grains[0]);
        await it.RequireDeliveredAsync();
    }

    [Scenario]
    public static async Task A_slow_call_keeps_its_slot(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 150, Misbehaviour.IsSlow);
        await it.RequireDeliveredAsync();
        sim.Require(it.Mailbox.MostRunning == MaxCalls, $"{it.Mailbox.MostRunning} calls ran at once.");
    }

    [Scenario]
    public static async Task A_call_that_hangs_keeps_its_slot_and_raises_the_alarm(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 100, Misbehaviour.Hangs);
        await sim.Delay(Seconds(400));
        sim.Require(it.Mailbox.MostRunning == MaxCalls, $"{it.Mailbox.MostRunning} calls ran at once.");
        await RequireAlarmAsync(it, "has failed with TimeoutException");

        it.Mailbox.Refused.Clear();
        await it.RequireDeliveredAsync();
        await it.RequireAsync(async () => $"[{await it.FindAlarmAsync()}]", "[]");
    }

    [Scenario]
    public static async Task A_method_that_outlasts_its_timeout_keeps_its_slot(Simulation sim, Kind kind)
    {
        var type = kind == Kind.Stored ? Senders.Stored : Senders.Replicated;
        var it = await StartImpatientAsync(sim, type);
        for (var number = 0; number < 8; number++)
            await it.PostAsync(Grain(number, type), refusal: Misbehaviour.IsSlow);

        await it.RequireDeliveredAsync();
        sim.Require(it.Mailbox.MostRunning == 2, $"{it.Mailbox.MostRunning} methods ran at once.");
    }

    [Scenario]
    public static async Task A_method_that_never_ends_does_not_block_its_trigger_for_good(Simulation sim)
    {
        var it = await StartImpatientAsync(sim, Senders.Stored, silos: 1);
        await it.PostAsync(Grain(1), refusal: Misbehaviour.Hangs);
        await it.PostAsync(Grain(2), refusal: Misbehaviour.Hangs);
        var good = await it.PostAsync(Grain(3));

        await sim.Delay(Seconds(500));
        sim.Require(!it.Mailbox.Received.Contains(good), "A third method has run beside two that hang.");
        await RequireAlarmAsync(it, "has failed with TimeoutException");
        await sim.Delay(Seconds(200));
        sim.Require(it.Mailbox.Received.Contains(good), "The stuck methods still have their slots.");
    }

    [Scenario]
    public static async Task Repeated_calls_leave_half_of_the_slots_to_new_work(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 60, Misbehaviour.ThrowsLate);
        await sim.Delay(Seconds(70));
        it.Mailbox.MostRunning = 0;
        await sim.Delay(Seconds(200));
        sim.Require(it.Mailbox.MostRunning == MaxCalls / 2, $"{it.Mailbox.MostRunning} repeated calls ran at once.");

        var good = await it.PostAsync(Grain(1000));
        await sim.Delay(Seconds(1));
        sim.Require(it.Mailbox.Received.Contains(good), "A new message waits behind repeated calls.");
    }

    [Scenario]
    public static async Task New_work_does_not_wait_behind_many_calls_that_fail_at_once(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 1500, Misbehaviour.Throws);
        var good = await it.PostAsync(Grain(-1));
        await sim.Delay(Seconds(1));
        sim.Require(it.Mailbox.Received.Contains(good), "A new message waits behind pauses.");
    }

    [Scenario]
    public static async Task The_alarm_does_not_wait_for_the_end_of_a_long_sweep(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 600, Misbehaviour.ThrowsLate);
        await sim.Delay(Seconds(70));
        await RequireAlarmAsync(it, "has failed with IOException");
    }

    [Scenario]
    public static async Task A_state_that_gets_a_new_time_in_the_past_is_paused_and_raises_the_alarm(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 1, Misbehaviour.StaysDueWithNewTime, TimeSpan.Zero);
        await sim.Delay(Seconds(70));

        // The pause allows ten calls a second, on a clock that may run fast.
        sim.Require(it.Mailbox.Calls is > 300 and < 800, $"{it.Mailbox.Calls} calls were made in 70 s.");
        await RequireAlarmAsync(it, "has stayed due for a minute");
    }

    [Scenario]
    public static async Task A_call_that_fails_after_it_has_set_a_time_in_the_past_waits_for_the_next_sweep(Simulation sim)
    {
        var it = await StartWithLettersAsync(sim, 1, Misbehaviour.ThrowsWithNewTime, TimeSpan.Zero);
        await sim.Delay(Seconds(70));
        sim.Require(it.Mailbox.Calls < 15, $"{it.Mailbox.Calls} calls were made in 70 s.");
        await RequireAlarmAsync(it, "has failed with InvalidOperationException");
    }

    [Scenario]
    public static async Task A_due_time_without_a_kind_counts_as_UTC(Simulation sim, Zone zone)
    {
        using var local = new LocalZone(zone == Zone.East ? "Europe/Berlin" : "America/Los_Angeles");
        var trigger = new StateTrigger<Sender, ISender>(
            "plain-time", Senders.Stored, Senders.State,
            due: state => state.Outbox.Min(letter => letter.NotBefore)?.DateTime,
            call: grain => grain.Send(isTimed: true));
        var it = await SenderCluster.StartAsync(
            sim, SenderRules.None, settings => settings with { Silos = 1, More = silo => silo.AddStateTrigger(trigger) });
        var earliest = await it.Deployment.TryCallAsync(services => Senders.In(services, Grain(1)).Post(new(0, DateTimeOffset.MinValue)));
        sim.Require(earliest is null, $"The earliest time is refused: {earliest}");
        var letter = await it.PostAsync(Grain(2), Seconds(30));

        await sim.Delay(Seconds(25));
        sim.Require(it.Mailbox.Received.SetEquals([0]), "A call is early, or that for the earliest time is missing.");
        await sim.Delay(Seconds(10));
        sim.Require(it.Mailbox.Received.Contains(letter), "The call is late.");
    }

    private static GrainId Grain(int number, string type = Senders.Stored) => GrainId.Create(type, $"{number}");

    private static async Task<SenderCluster> StartWithLettersAsync(Simulation sim, int count, Misbehaviour kind, TimeSpan? delay = null)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.Triggers, settings => settings with { Silos = 1 });
        await it.RequireDeliveredAsync();

        // The first sweep is over by then, so the commits cause the first calls.
        await sim.Delay(Seconds(2));
        await Task.WhenAll(Enumerable.Range(0, count).Select(number => it.PostAsync(Grain(number), delay, kind)));
        return it;
    }

    /// <summary>Starts silos with a trigger that has two slots, and whose calls time out after two seconds.</summary>
    private static async Task<SenderCluster> StartImpatientAsync(Simulation sim, string type, int silos = 3)
    {
        var trigger = new StateTrigger<Sender, ISender>(
            "impatient", type, Senders.State, when: state => state.Outbox.Length > 0, call: grain => grain.SendImpatiently())
        {
            MaxCalls = 2,
        };
        var it = await SenderCluster.StartAsync(
            sim, SenderRules.None, settings => settings with { Silos = silos, More = silo => silo.AddStateTrigger(trigger) });
        await it.RequireDeliveredAsync();
        await sim.Delay(Seconds(2));
        return it;
    }

    private static async Task RequireAlarmAsync(SenderCluster it, string expected)
    {
        var alarm = await it.FindAlarmAsync();
        it.World.Sim.Require(alarm.Contains(expected, StringComparison.Ordinal), $"The alarm is: '{alarm}'");
    }
}
