using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Rewinds that are abandoned, that are too many for one command, or that repair a skipped event.</summary>
internal static class StreamsRewinds
{
    /// <summary>A command has room for 340 rewinds.</summary>
    private const int CommandBytes = 8 << 10;
    private const int TooMany = 400;

    [Scenario]
    public static async Task Ended_subscriptions_leave_no_rewind_behind(Simulation sim)
    {
        var app = await StartAsync(sim);
        await ForManyAsync(app, grain => grain.Subscribe("users"), grain => grain.Unsubscribe("users"));
        await RequireTidyAsync(app);
        await app.SubscribeAsync("inbox", "users");
        await app.RequireAsync("inbox", [1], seconds: 20);
    }

    [Scenario]
    public static async Task A_subscription_that_ends_while_it_rewinds_a_busy_stream_is_forgotten(Simulation sim)
    {
        var app = await StartAsync(sim);
        for (var number = 2; number <= 60; number++)
            await app.PublishAsync("users", number);
        await sim.Delay(Seconds(5));
        app.Before = _ => Task.Delay(Seconds(2));
        await Task.WhenAll(app.SubscribeAsync("inbox", "users"), app.SubscribeAsync("rareinbox", "users"));
        await sim.Delay(Seconds(10));
        sim.Require(await CountRewindsAsync(app) == 2 * Inboxes.Streams, "The rewinds are not stored.");
        await Inboxes.ForEachKeyAsync(
            app.Cluster.Silos[0], (services, key) => Inboxes.GrainOf(services, "inbox", key).Unsubscribe("users"));
        await sim.Delay(Seconds(70));
        sim.Require(await CountRewindsAsync(app) == Inboxes.Streams, $"{await CountRewindsAsync(app)} rewinds are stored.");
    }

    [Scenario]
    public static async Task More_rewinds_than_fit_into_a_command_survive_a_kill(Simulation sim)
    {
        var app = await StartAsync(sim);
        await app.Cluster.CallAsync(async services =>
        {
            await Task.WhenAll(
                Enumerable.Range(0, TooMany).Select(i => Inboxes.StreamOf(services, "users", $"many{i}").OnNextAsync(7)));
            return true;
        });
        await sim.Delay(Seconds(5));
        app.Before = _ => throw new ReplicationUnavailableException("No majority.");
        await ForManyAsync(app, grain => grain.Subscribe("users"));
        await sim.Delay(Seconds(10));
        sim.Require(await CountRewindsAsync(app) == TooMany, $"{await CountRewindsAsync(app)} rewinds are stored.");
        await app.Cluster.StartAsync();
        app.Before = _ => Task.CompletedTask;
        sim.Require(await sim.UntilAsync(Seconds(60), () => app.Count("inbox") >= TooMany),
            $"{app.Count("inbox")} events have arrived.");
        await RequireTidyAsync(app);
    }

    /// <summary>Release 0.3.0 stopped when its rewinds no longer fitted into one item.</summary>
    [Scenario]
    public static async Task A_queue_that_abandoned_rewinds_have_stopped_recovers(Simulation sim)
    {
        var app = await StartAsync(sim, retention: Seconds(40));
        await WithLogsAsync(app, async logs =>
        {
            var item = FieldWriter.Record();
            for (var i = 0; i < 330; i++)
                item.Guid(IdOf(i)).Int64(0);
            await logs.Open("rewinds-0").AppendAsync([item.ToArray()], null, default);
            for (var i = 330; i < TooMany; i++)
                await logs.Open(0).AppendAsync(
                    [EventPack.Encode([EventBatch.EncodeRewind(StreamId.Create("users", "k0"), IdOf(i), 0)])], null, default);
            return true;
        });
        await app.Cluster.StartAsync();
        await app.SubscribeAsync("inbox", "users");
        await app.RequireAsync("inbox", [1], seconds: 20);
        await RequireTidyAsync(app);

        static Guid IdOf(int number) => new(number, 1, 1, new byte[8]);
    }

    [Scenario]
    public static async Task A_rewind_whose_subscription_takes_long_survives_a_kill(Simulation sim)
    {
        var app = await StartAsync(sim, more: silo => silo.AddOutgoingGrainCallFilter(async call =>
        {
            await Task.Delay(Seconds(call.MethodName == "RegisterConsumer" ? 20 : 0));
            await call.Invoke();
        }));
        app.Refuses = "DeliverBatch";
        await app.SubscribeAsync("inbox", "users");
        await app.Cluster.StartAsync();
        app.Refuses = null;
        await app.RequireAsync("inbox", [1], seconds: 30);
    }

    [Scenario]
    public static Task The_token_in_the_log_brings_a_skipped_event_back(Simulation sim) =>
        SkippedAsync(sim, startsAtToken: false);

    [Scenario]
    public static Task An_option_starts_an_implicit_subscriber_at_its_token(Simulation sim) =>
        SkippedAsync(sim, startsAtToken: true);

    private static async Task SkippedAsync(Simulation sim, bool startsAtToken)
    {
        using var log = new TokenLog(startsAtToken ? "Token" : "RewindToken");
        var app = await StartAsync(sim, more: silo => silo.Services.AddSingleton<ILoggerFactory>(new LoggerFactory([log]))
            .Configure<RaftStreamOptions>(
                Settings.Streams, options => options.ImplicitSubscribersStartAtToken = startsAtToken));
        app.Before = number => number == 2 ? throw new InvalidOperationException() : Task.CompletedTask;
        for (var number = 1; number <= 3; number++)
            await app.PublishAsync("inbox", number);
        await app.RequireAsync("inbox", [1, 3]);
        await sim.Delay(Seconds(5));

        (app.Before, app.Starts) = (_ => Task.CompletedTask, log.Tokens);
        await app.Cluster.StartAsync();
        await app.PublishAsync("inbox", 4);
        await app.RequireAsync("inbox", [1, 3, 2, 4], seconds: 20);
        sim.Require(app.Count("inbox") == 5 * Inboxes.Streams, $"{app.Count("inbox")} events have arrived.");
    }

    /// <summary>
    /// Starts one silo with one queue. The streams of the namespace "users" have one event, before the checkpoint.
    /// </summary>
    private static async Task<Inboxes> StartAsync(Simulation sim, TimeSpan? retention = null, Action<ISiloBuilder>? more = null)
    {
        var settings = Settings.Default(sim) with
        {
            Silos = 1,
            More = more + (silo => silo
                .Configure<RaftReplicationOptions>(options => options.MaxCommandBytes = options.MaxBatchBytes = CommandBytes)
                .Services.PostConfigure<RaftStreamOptions>(
                    Settings.Streams, options => (options.Queues, options.Retention) = (1, retention ?? options.Retention))),
        };
        var app = new Inboxes(sim, settings) { Rewinds = true };
        await app.Cluster.StartAsync();
        await app.PublishAsync("users", 1);
        await sim.Delay(Seconds(5));
        return app;
    }

    private static Task<bool> ForManyAsync(Inboxes app, params Func<IInbox, Task>[] calls) =>
        app.Cluster.CallAsync(async services =>
    {
        await Task.WhenAll(Enumerable.Range(0, TooMany).Select(async i =>
        {
            foreach (var call in calls)
                await call(Inboxes.GrainOf(services, "inbox", $"many{i}"));
        }));
        return true;
    });

    private static Task<T> WithLogsAsync<T>(Inboxes app, Func<EventLogs, Task<T>> call) =>
        app.Cluster.CallAsync(services => call(services.GetRequiredKeyedService<EventLogs>(Settings.Streams)));

    private static Task<LogPage> ReadAsync(Inboxes app, string log) =>
        WithLogsAsync(app, logs => logs.Open(log).ReadAsync(0, 100, OffsetLog.PageBytes, null, default).AsTask());

    private static async Task<int> CountRewindsAsync(Inboxes app) =>
        (await ReadAsync(app, "rewinds-0")).Items.Sum(item => item.Value.Length / 24);

    /// <summary>Requires that the checkpoint reaches the end of the log, and that no rewind stays.</summary>
    private static async Task RequireTidyAsync(Inboxes app)
    {
        var problem = await Patience.RetryAsync(app.Cluster.Sim, async () =>
            await ReadAsync(app, "0") is var page && Math.Max(page.Consumed, page.Extent.FirstOffset) < page.Extent.NextOffset
                ? "The checkpoint is stuck."
                : await CountRewindsAsync(app) is > 0 and var count ? $"{count} rewinds are stored." : null);
        app.Cluster.Sim.Require(problem is null, $"{problem}");
    }

    /// <summary>Collects a token from the entry about each skipped event, by the key of its stream.</summary>
    private sealed class TokenLog(string name) : ILoggerProvider, ILogger
    {
        public Dictionary<string, StreamSequenceToken> Tokens { get; } = [];

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel == LogLevel.Error;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (eventId.Name == "LogSkipped" && state is IEnumerable<KeyValuePair<string, object?>> pairs
                && pairs.ToDictionary() is var values)
                Tokens[$"{values["Stream"]}".Split('/')[^1]] = (StreamSequenceToken)values[name]!;
        }

        public void Dispose()
        {
        }
    }
}
