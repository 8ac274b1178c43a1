using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Subscribers that are away, dead or failing. Orleans gives up on an event after 10 s here.</summary>
internal static class Streams
{
    [Scenario]
    public static Task Events_wait_for_an_absent_class(Simulation sim) => AbsentAsync(sim, restartsAll: false);

    [Scenario]
    public static Task Events_wait_for_a_class_that_is_absent_at_a_cold_start(Simulation sim) =>
        AbsentAsync(sim, restartsAll: true);

    [Scenario]
    public static async Task Events_wait_for_an_explicit_subscriber_of_an_absent_class(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim)));
        await app.SubscribeAsync("rareinbox", "inbox");
        await app.Cluster.Silos[0].StopAsync();
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1], seconds: 8);
        await sim.Delay(Seconds(45));
        await app.Cluster.Silos[0].StartAsync();
        await app.RequireAsync("rareinbox", [1]);
    }

    [Scenario]
    public static Task A_full_disk_skips_no_event(Simulation sim) => FullDiskAsync(sim, hidesCauses: false);

    [Scenario]
    public static Task A_full_disk_skips_no_event_of_a_subscriber_that_hides_the_cause(Simulation sim) =>
        FullDiskAsync(sim, hidesCauses: true);

    [Scenario]
    public static async Task A_subscribers_own_failure_ends_after_the_delivery_time(Simulation sim)
    {
        // Without an incoming filter, Orleans clears a local request that has failed.
        var settings = Settings.Default(sim) with { Silos = 1, More = silo => silo.Services.RemoveAll<IIncomingGrainCallFilter>() };
        var app = await StartAsync(new(sim, settings));
        var outageEnd = sim.Now + Seconds(30);
        app.Before = number => sim.Now < outageEnd ? throw new ReplicationUnavailableException("No majority.")
            : number == 2 || sim.Now < outageEnd + Seconds(6) ? throw new CollectionFullException("The cart is full.")
            : Task.CompletedTask;
        for (var number = 1; number <= 3; number++)
            await app.PublishAsync("inbox", number);
        await app.RequireAsync("inbox", [1, 3]);
        sim.Require(app.Errors == Inboxes.Streams, $"{app.Errors} errors were reported.");
    }

    [Scenario]
    public static async Task A_cut_between_two_living_silos_skips_no_event(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim)));
        await app.SubscribeAsync("rareinbox", "users");
        await app.PublishAsync("users", 1);
        await app.RequireAsync("rareinbox", [1]);
        var link = sim.Network[app.Cluster.Silos[1].Machine, app.Cluster.Silos[0].Machine];
        link.Fault = LinkFault.Cut;
        await sim.Delay(Seconds(10));
        await app.PublishAsync("users", 2);
        await sim.Delay(Seconds(70));
        link.Fault = LinkFault.None;
        await app.RequireAsync("rareinbox", [1, 2]);
    }

    [Scenario]
    public static async Task A_silo_stops_while_events_wait(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }));
        app.Before = _ => throw new ReplicationUnavailableException("No majority.");
        await app.PublishAsync("inbox", 1);
        await sim.Delay(Seconds(30));
        var began = sim.Now;
        await app.Cluster.Silos[0].StopAsync();
        sim.Require(sim.Now - began < Seconds(10), $"The stop took {sim.Now - began}.");
        app.Before = _ => Task.CompletedTask;
        await app.Cluster.StartAsync();
        await app.RequireAsync("inbox", [1]);
        sim.Require(app.Errors == 0, $"{app.Errors} errors were reported.");
    }

    [Scenario]
    public static async Task A_killed_client_delays_no_other_stream(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1, HasClient = true }));
        var client = app.Cluster.Nodes[^1];
        await Inboxes.ForEachKeyAsync(
            client, (services, key) => Inboxes.StreamOf(services, "users", key).SubscribeAsync((_, _) => Task.CompletedTask));
        client.Machine.Kill();
        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(1));
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1], seconds: 4);
    }

    [Scenario]
    public static async Task A_key_that_fits_no_subscriber_is_refused(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }));
        var publishing = await Task.WhenAny(app.PublishAsync("numbered", 1));
        await sim.Delay(Seconds(1));
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1]);
        sim.Require(publishing.Exception?.InnerException is ArgumentException, "The events were acknowledged.");
    }

    [Scenario]
    public static async Task A_subscriber_resumes_after_its_token_also_within_a_batch(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }) { SleepsAfterEachEvent = true });
        var calls = new List<int>();
        app.Before = number =>
        {
            calls.Add(number);
            return number == 3 && calls.Count(3.Equals) <= Inboxes.Streams ? throw new InvalidOperationException() : Task.CompletedTask;
        };
        await app.PublishAsync("inbox", 1);
        await app.PublishAsync("inbox", 2, 3, 4);
        await app.RequireAsync("inbox", [1, 2, 3, 4], seconds: 20);
        await sim.Delay(Seconds(5));
        await app.Cluster.StartAsync();
        await app.PublishAsync("inbox", 5);
        await app.RequireAsync("inbox", [1, 2, 3, 4, 5], seconds: 20);
        sim.Require(calls.Count(number => number != 3) == 4 * Inboxes.Streams, $"Events came again: {string.Join(' ', calls)}");
    }

    [Scenario]
    public static async Task An_agent_learns_of_a_subscriber_that_came_while_it_was_unreachable(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim)));
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1]);
        app.Refuses = "AddSubscriber";
        var subscribing = app.SubscribeAsync("rareinbox", "inbox");
        await sim.Delay(Seconds(5));
        app.Refuses = null;
        await subscribing;
        await app.PublishAsync("inbox", 2);
        await app.RequireAsync("rareinbox", [2]);
    }

    [Scenario]
    public static async Task A_subscriber_that_does_not_name_its_start_in_time_misses_nothing(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }) { Refuses = "GetSequenceToken" });
        var (early, late) = (new List<int>(), new List<int>());
        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(5));
        await SubscribeAsync(early, StreamSubscriptionStartPosition.EarliestAvailable);
        await SubscribeAsync(late, StreamSubscriptionStartPosition.Latest);
        await app.PublishAsync("users", 2);
        await sim.Delay(Seconds(5));
        sim.Require(
            early.Sum() == 3 * Inboxes.Streams && late.Sum() == 2 * Inboxes.Streams,
            $"From the start: {string.Join(' ', early)}. From the end: {string.Join(' ', late)}.");

        Task SubscribeAsync(List<int> received, StreamSubscriptionStartPosition start) => Inboxes.ForEachKeyAsync(
            app.Cluster.Silos[0],
            (services, key) => Inboxes.StreamOf(services, "users", key).SubscribeAsync(new Collector(received), start));
    }

    [Scenario]
    public static async Task A_rewind_goes_on_after_the_loss_of_its_agent_and_its_subscriber(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }) { Rewinds = true });
        var (all, calls) = (Enumerable.Range(1, 20).ToArray(), 0);
        foreach (var number in all)
            await app.PublishAsync("users", number);
        await sim.Delay(Seconds(5));
        app.Before = _ => Task.Delay(Seconds(1));
        await app.SubscribeAsync("inbox", "users");
        for (var kills = 0; kills < 2; kills++)
        {
            await sim.Delay(Seconds(6));
            await app.Cluster.StartAsync();
        }

        await app.RequireAsync("inbox", all);
        await sim.Delay(Seconds(6));
        app.Before = _ => Task.FromResult(++calls);
        await app.Cluster.StartAsync();
        await app.PublishAsync("users", 21);
        await app.RequireAsync("inbox", [.. all, 21]);
        sim.Require(calls == Inboxes.Streams, $"A finished rewind has delivered {calls - Inboxes.Streams} events again.");
    }

    [Scenario]
    public static async Task A_subscription_whose_call_has_failed_gets_events_when_it_is_resumed(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with
        {
            More = silo => silo.AddOutgoingGrainCallFilter(
                call => call.MethodName == "AddSubscriber" ? throw new InvalidOperationException() : call.Invoke()),
        }));
        await app.PublishAsync("inbox", 1);
        await app.RequireAsync("inbox", [1]);
        sim.Require((await Task.WhenAny(app.SubscribeAsync("rareinbox", "inbox"))).IsFaulted, "The calls have succeeded.");
        await app.ResumeAsync("rareinbox", "inbox");
        await app.PublishAsync("inbox", 2);
        await app.RequireAsync("rareinbox", [2], seconds: 20);
    }

    [Scenario]
    public static async Task A_rewind_survives_a_kill_directly_after_its_subscription(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }) { Rewinds = true });
        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(5));
        await app.SubscribeAsync("inbox", "users");
        await app.Cluster.StartAsync();
        await app.RequireAsync("inbox", [1], seconds: 20);
    }

    [Scenario]
    public static async Task A_rewind_survives_a_kill_behind_a_backlog(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }) { Rewinds = true });
        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(5));
        await app.PublishAsync("users", 2);
        for (var i = 0; i < 2; i++)
            await app.PublishAsync($"large{i}", [.. Enumerable.Range(1 << 24, 220_000)]);
        await app.SubscribeAsync("inbox", "users");
        await app.Cluster.StartAsync();
        await app.RequireAsync("inbox", [1, 2], seconds: 20);
    }

    [Scenario]
    public static async Task An_outage_that_ends_within_one_call_skips_no_event(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }));
        app.Before = async _ =>
        {
            await Task.Delay(Seconds(20));
            throw new InvalidOperationException("The storage has not answered.");
        };
        await app.PublishAsync("inbox", 1);
        await sim.Delay(Seconds(15));
        app.Before = _ => Task.CompletedTask;
        await app.RequireAsync("inbox", [1], seconds: 30);
    }

    [Scenario]
    public static async Task A_rewind_that_begins_on_a_full_disk_survives_a_kill(Simulation sim)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1 }));
        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(5));
        await app.SubscribeAsync("inbox", "users");
        await sim.Delay(Seconds(5));
        await app.ResumeAsync("inbox", "users", new EventSequenceTokenV2(0));
        (app.Refuses, var calls) = ("DeliverBatch", 0);
        await app.PublishAsync("users", 2);
        app.Cluster.Silos[0].Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(8));
        (app.Refuses, app.Before) = (null, _ => Task.FromResult(++calls));
        await sim.Delay(Seconds(10));
        sim.Require(calls >= Inboxes.Streams, "The full disk has stopped the rewinds.");
        app.Cluster.Silos[0].Machine.Disk.Fault = DiskFault.None;
        await app.Cluster.StartAsync();
        await app.RequireAsync("inbox", [1, 2], seconds: 20);
    }

    [Scenario]
    public static async Task A_silo_with_many_streams_and_a_slow_disk_stops_without_a_flood_of_writes(Simulation sim)
    {
        var (running, most) = (0, 0);
        var settings = Settings.Default(sim) with { Silos = 1, More = silo => silo.AddOutgoingGrainCallFilter(CountAsync) };
        var app = await StartAsync(new(sim, settings));
        await Task.WhenAll(Enumerable.Range(0, 100).Select(i => app.PublishAsync($"space{i}", 1)));
        await sim.Delay(Seconds(3));
        app.Cluster.Silos[0].Machine.Disk.FlushTime = Ms(200);
        await app.Cluster.Silos[0].StopAsync();
        sim.Require(most is > 0 and <= 128, $"{most} streams were left at once.");

        async Task CountAsync(IOutgoingGrainCallContext call)
        {
            var weight = call.MethodName == "UnregisterProducer" ? 1 : 0;
            most = Math.Max(most, running += weight);
            await call.Invoke();
            running -= weight;
        }
    }

    private static async Task<Inboxes> StartAsync(Inboxes app)
    {
        await app.Cluster.StartAsync();
        await app.Cluster.Sim.Delay(Seconds(3));
        return app;
    }

    private static async Task AbsentAsync(Simulation sim, bool restartsAll)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim)));
        var silos = app.Cluster.Silos;
        await silos[0].StopAsync();
        if (restartsAll)
        {
            await Task.WhenAll(silos.Select(silo => silo.StopAsync()));
            await Task.WhenAll(silos.Skip(1).Select(silo => silo.StartAsync()));
        }

        await app.PublishAsync("both", 1);
        await app.RequireAsync("inbox", [1]);
        await sim.Delay(Seconds(15));
        await silos[0].StartAsync();
        await app.PublishAsync("both", 2);
        await app.RequireAsync("rareinbox", [1, 2]);
    }

    private static async Task FullDiskAsync(Simulation sim, bool hidesCauses)
    {
        var app = await StartAsync(new(sim, Settings.Default(sim) with { Silos = 1, HasWorker = true }) { HidesCauses = hidesCauses });
        app.Before = _ => Task.Delay(Seconds(4));
        for (var number = 1; number <= 5; number++)
            await app.PublishAsync("inbox", number);
        await sim.Delay(Seconds(2));
        app.Cluster.Silos[0].Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(60));
        app.Cluster.Silos[0].Machine.Disk.Fault = DiskFault.None;
        await app.RequireAsync("inbox", [1, 2, 3, 4, 5]);
        sim.Require(app.Errors == 0, $"{app.Errors} errors were reported.");
    }

    private sealed class Collector(List<int> received) : IAsyncObserver<int>
    {
        public Task OnNextAsync(int item, StreamSequenceToken? token = null)
        {
            received.Add(item);
            return Task.CompletedTask;
        }

        public Task OnErrorAsync(Exception ex) => Task.CompletedTask;
    }
}
