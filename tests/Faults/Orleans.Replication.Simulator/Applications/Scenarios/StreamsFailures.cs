using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Subscribers that keep failing, in an application that has not set <c>MaxEventDeliveryTime</c>.</summary>
internal static class StreamsFailures
{
    private const string Skip = $"streams skip {Settings.Streams}";

    [Scenario]
    public static async Task A_subscriber_that_fails_for_minutes_loses_no_event_and_delays_no_other(Simulation sim)
    {
        var (app, terminal) = await StartAsync(sim);
        await app.SubscribeAsync("rareinbox", "other");
        app.Before = number => number == 2 ? throw new InvalidOperationException() : Task.CompletedTask;
        for (var number = 1; number <= 3; number++)
            await app.PublishAsync("inbox", number);
        await sim.Delay(Seconds(200));
        await app.PublishAsync("other", 4);
        await app.RequireAsync("rareinbox", [4], seconds: 5);
        await app.RequireAsync("inbox", [1], seconds: 1);
        var shown = await terminal.RunAsync("streams");
        sim.Require(shown.Says($"{Skip} 'inbox/k") && shown.Says("More than 90 % of its queue"), $"{shown}");

        // The next agents must find the events too.
        await app.Cluster.RollOutAsync(app.Cluster.Settings);
        app.Before = _ => Task.CompletedTask;
        await app.RequireAsync("inbox", [1, 2, 3]);
        await sim.Delay(Seconds(10));
        shown = await terminal.RunAsync("streams");
        sim.Require(app.Errors == 0 && !shown.Says("inbox"), $"{app.Errors} errors were reported. {shown}");
    }

    [Scenario]
    public static async Task The_alarm_counts_down_the_room_until_publishing_is_refused(Simulation sim)
    {
        var (app, terminal) = await StartAsync(sim, options => (options.Queues, options.MaxQueueBytes) = (1, 1 << 20));
        app.Before = _ => throw new InvalidOperationException();
        await app.PublishAsync("inbox", 1);
        for (var round = 0; round < 15; round++)
            await FillAsync();
        await sim.Delay(Seconds(12));
        var shown = await terminal.RunAsync("streams");
        sim.Require(shown.Says("inbox/k") && shown.Says("More than 50 % of its queue"), $"{shown}");

        Exception? refusal = null;
        for (var round = 0; round < 25 && refusal is null; round++)
            refusal = await FillAsync();
        await sim.Delay(Seconds(12));
        shown = await terminal.RunAsync("streams");
        sim.Require(refusal is CollectionFullException && shown.Says("Less than 10 % of its queue"), $"{refusal} {shown}");
        app.Before = _ => Task.CompletedTask;
        await app.RequireAsync("inbox", [1]);

        Task<Exception?> FillAsync() => app.Cluster.TryCallAsync(services => services.GetRequiredService<IClusterClient>()
            .GetStreamProvider(Settings.Streams).GetStream<byte[]>(StreamId.Create("unread", "x")).OnNextAsync(new byte[31 << 10]));
    }

    [Scenario]
    public static async Task An_operator_skips_one_event_or_all_that_fail_so_far(Simulation sim)
    {
        var (app, terminal) = await StartAsync(sim);
        app.Before = number => number % 2 == 0 ? throw new InvalidOperationException() : Task.CompletedTask;
        for (var number = 1; number <= 7; number++)
            await app.PublishAsync("inbox", number);
        await sim.Delay(Seconds(100));
        var reply = await terminal.RunAsync($"{Skip} inbox/unknown");
        sim.Require(!reply.IsDone && reply.Says("Nothing was changed"), $"{reply}");

        foreach (var key in Inboxes.Keys)
            await RequireDoneAsync($"{Skip} inbox/{key}");
        await app.RequireAsync("inbox", [1, 3], seconds: 5);
        await sim.Delay(Seconds(10));
        await app.RequireAsync("inbox", [1, 3], seconds: 1);
        sim.Require(app.Errors == Inboxes.Streams, $"{app.Errors} errors were reported.");

        foreach (var key in Inboxes.Keys)
            await RequireDoneAsync($"{Skip} inbox/{key} --all");
        await app.RequireAsync("inbox", [1, 3, 5, 7], seconds: 5);
        await app.PublishAsync("inbox", 8);
        await sim.Delay(Seconds(100));
        sim.Require(app.Errors == 3 * Inboxes.Streams, $"{app.Errors} errors were reported.");
        app.Before = _ => Task.CompletedTask;
        await app.RequireAsync("inbox", [1, 3, 5, 7, 8]);

        async Task RequireDoneAsync(string command)
        {
            var done = await terminal.RunAsync(command);
            sim.Require(done.IsDone, $"{command}: {done}");
        }
    }

    [Scenario]
    public static async Task One_event_is_skipped_only_in_the_stream_that_is_named(Simulation sim)
    {
        var (app, terminal) = await StartAsync(sim);
        await app.SubscribeAsync("inbox", "other");
        app.Before = _ => throw new InvalidOperationException();
        await app.PublishAsync("inbox", 1);
        await app.PublishAsync("other", 2);
        await sim.Delay(Seconds(10));

        var unclear = await terminal.RunAsync($"{Skip} inbox/k0");
        var named = await terminal.RunAsync($"{Skip} inbox/k0 --stream other/k0");
        await sim.Delay(Seconds(10));

        sim.Require(!unclear.IsDone && unclear.Says("other/k0") && named.IsDone && app.Errors == 1, $"{unclear} {named} {app.Errors}");
    }

    [Scenario]
    public static async Task The_changes_of_an_idle_state_wait_for_a_failing_subscriber(Simulation sim)
    {
        var cluster = new Deployment(sim, Settings.Default(sim) with
        {
            Silos = 1,
            HasStateChanges = true,
            StreamPlace = ReplicationGroups.Default,
            StreamsIdleAfter = Seconds(20),
        });
        await cluster.StartAsync();
        var reference = new StateReference<int>(GrainId.Create("watched", "x"), "number");
        List<int> received = [];
        await cluster.CallAsync(async services =>
        {
            await services.GetRequiredService<IClusterClient>().GetStreamProvider(Settings.Streams).GetStream(reference)
                .SubscribeAsync((change, _) => Receive(change.Value), _ => Receive(-1));
            for (var number = 1; number <= 3; number++)
                await services.GetRequiredService<IReplicationGroup>().GetState(reference).WriteAsync(number);
            return true;
        });
        await sim.Delay(Seconds(150));

        var terminal = new Terminal(cluster);
        var shown = await terminal.RunAsync("streams");
        var subscriber = Regex.Match(shown.Output, @"Subscriber\s'([^']+)'").Groups[1].Value;
        var reply = await terminal.RunAsync($"{Skip} {subscriber}");
        await sim.Delay(Seconds(5));
        sim.Require(received is [1, -1, 3], $"The subscriber has [{string.Join(' ', received)}]. {shown} {reply}");

        Task Receive(int number)
        {
            received.Add(number == 2 ? throw new InvalidOperationException() : number);
            return Task.CompletedTask;
        }
    }

    private static async Task<(Inboxes, Terminal)> StartAsync(Simulation sim, Action<RaftStreamOptions>? configure = null)
    {
        configure ??= _ => { };
        var settings = Settings.Default(sim) with { More = silo => silo.Services.PostConfigure(Settings.Streams, configure) };
        var app = new Inboxes(sim, settings) { HasTimeLimit = false };
        await app.Cluster.StartAsync();
        return (app, new Terminal(app.Cluster));
    }
}
