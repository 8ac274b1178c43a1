using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;

namespace Behaviours.Areas;

/// <summary>Streams. Each behaviour has its own silo with one queue, so that no queue changes its agent.</summary>
public static class Events
{
    [Behaviour]
    public static async Task Delivery(Facts facts)
    {
        var inbox = new Inbox();
        await using var cluster = await StartAsync(inbox, options => options.StateChanges = true);
        object? context = null;
        inbox.Handle = (_, _) => Task.FromResult(context ??= RequestContext.Get("user"));
        RequestContext.Set("user", "ann");
        await cluster.Stream("implicit", "a").OnNextAsync(1);
        RequestContext.Clear();
        await cluster.Stream("implicit", "a").OnNextBatchAsync([2, 3]);
        facts.Note("an implicit subscriber", await inbox.ThroughAsync("a", 3));
        facts.Note("the request context", context);
        facts.Note("tokens rise",
            inbox.TokenOf(1).CompareTo(inbox.TokenOf(2)) < 0 && inbox.TokenOf(2).CompareTo(inbox.TokenOf(3)) < 0);

        await cluster.Grain<IStockGrain>("tea").Change(10);
        await cluster.Grain<IStockGrain>("tea").Change(10);
        facts.Note("changes of a state", await inbox.ThroughAsync("tea", 20));
        await facts.Try("publishing to the stream of a state", () => cluster.Stream("stock/stock", "tea").OnNextAsync(1));
        await facts.Try(
            "an event above MaxCommandBytes", () => cluster.Stream<byte[]>("unread", "a").OnNextAsync(new byte[9 << 20]));
    }

    [Behaviour]
    public static async Task ExplicitSubscriptions(Facts facts)
    {
        var inbox = new Inbox();
        await using var cluster = await StartAsync(inbox);
        await cluster.Grain<IExplicitGrain>("a:first").Subscribe();
        await cluster.PublishAsync("explicit", "a", 1, 2, 3);
        facts.Note("a subscriber", await inbox.ThroughAsync("a:first", 3));
        await cluster.Grain<IExplicitGrain>("a:second").Subscribe(inbox.TokenOf(2));
        await cluster.PublishAsync("explicit", "a", 4);
        facts.Note("a subscriber with the token of 2", await inbox.ThroughAsync("a:second", 4));
        await cluster.Grain<IExplicitGrain>("a:second").Unsubscribe();
        await cluster.SettleAsync();

        await cluster.RestartAsync();
        await cluster.PublishAsync("explicit", "a", 5);
        facts.Note("after a restart", await inbox.ThroughAsync("a:first", 5));
        facts.Note("the one that has left",
            (inbox.Of("a:second"), await cluster.Grain<IExplicitGrain>("a:second").Subscriptions()));
        await cluster.Grain<IExplicitGrain>("a:third").Subscribe(inbox.TokenOf(1));
        await cluster.PublishAsync("explicit", "a", 6);
        facts.Note("kept for a rewind", await inbox.ThroughAsync("a:third", 6));
    }

    [Behaviour]
    public static async Task FullQueue(Facts facts)
    {
        var (inbox, resume) = (new Inbox(), new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        inbox.Handle = (_, _) => resume.Task;
        await using var cluster = await StartAsync(inbox, options => options.MaxQueueBytes = 1 << 20);
        await cluster.PublishAsync("implicit", "slow", 1);
        var accepted = 0;
        await facts.Try("behind an undelivered event", async () =>
        {
            for (; accepted < 20; accepted++)
                await cluster.Stream<byte[]>("unread", "a").OnNextAsync(new byte[100_000]);
        });
        facts.Note("events of 100 kB in a queue of 1 MiB", accepted);
        resume.SetResult();
        facts.Note("the slow subscriber", await inbox.ThroughAsync("slow", 1));
        facts.Note("delivered events make room", await AcceptsAsync(cluster, events: 20, bytes: 100_000));
    }

    [Behaviour]
    public static async Task Retention(Facts facts)
    {
        var (inbox, last) = (new Inbox(), 1);
        await using var cluster = await StartAsync(inbox, options => options.Retention = TimeSpan.FromSeconds(1));
        await cluster.PublishAsync("explicit", "a", 1);
        facts.Note("a rewind starts after an expired event", await Wait.Whether(async () =>
        {
            var key = $"a:{++last}";
            await cluster.Grain<IExplicitGrain>(key).Subscribe(new EventSequenceTokenV2(0));
            await cluster.PublishAsync("explicit", "a", last);
            var received = await inbox.ThroughAsync(key, last);
            await cluster.Grain<IExplicitGrain>(key).Unsubscribe();
            return received[0] > 1;
        }));
    }

    [Behaviour]
    public static async Task TokensAfterRestore(Facts facts, Tool tool)
    {
        var inbox = new Inbox();
        await using var cluster = await StartAsync(inbox);
        await cluster.PublishAsync("implicit", "a", 1);
        await cluster.Get<IClusterBackup>().WriteAsync(Path.Combine(cluster.Folder, "first.backup"));
        await cluster.PublishAsync("implicit", "a", 2);
        await inbox.ThroughAsync("a", 2);

        await cluster.StopAsync();
        await tool.OutputAsync(cluster, "restore first.backup --data silo-0 --replace");
        await cluster.RestartAsync();
        await cluster.PublishAsync("implicit", "a", 3);
        await inbox.ThroughAsync("a", 3);
        facts.Note("a new token is above the lost one", inbox.TokenOf(3).CompareTo(inbox.TokenOf(2)) > 0);
        facts.Note("it is above 2^53", inbox.TokenOf(3).SequenceNumber > 1L << 53);
    }

    [Behaviour]
    public static async Task ResumeWithToken(Facts facts)
    {
        var inbox = new Inbox();
        await using var cluster = await StartAsync(inbox);
        await cluster.PublishAsync("implicit", "a", 1, 2, 3);
        await inbox.ThroughAsync("a", 3);
        facts.Note("an implicit subscriber with the token of 2", await ResumeAsync(cluster, inbox, inbox.TokenOf(2)));
    }

    /// <summary>
    /// The remedy for a skipped event: correct the subscriber, and rewind to the token in the log. If the log has no
    /// token, the program takes that of the event.
    /// </summary>
    [Behaviour]
    public static async Task RewindToSkippedEvent(Facts facts)
    {
        var (inbox, log) = (new Inbox(), new LoggedTokens());
        StreamSequenceToken? failed = null;
        inbox.Handle = (number, token) =>
        {
            failed = number == 2 ? token : failed;
            return number == 2 ? throw new InvalidOperationException("The subscriber has a bug.") : Task.CompletedTask;
        };
        await using var cluster = await StartAsync(
            inbox, configure: silo => GiveUpSoon(silo).Services.AddSingleton<ILoggerProvider>(log));
        await cluster.PublishAsync("implicit", "a", 1, 2, 3);
        facts.Note("a subscriber that fails at 2", await inbox.ThroughAsync("a", 3));
        facts.Note("its errors", inbox.Errors.Select(error => error.GetType().Name).Distinct());

        inbox.Handle = (_, _) => Task.CompletedTask;
        facts.Note("after the rewind", await ResumeAsync(cluster, inbox, log.Last ?? failed!));
    }

    /// <summary>
    /// For one event, a subscriber always starts more writes than may wait. That is its own failure, and no outage.
    /// </summary>
    [Behaviour]
    public static async Task BusySubscriberRepeats(Facts facts)
    {
        var inbox = new Inbox();
        await using var cluster =
            await StartAsync(inbox, configure: silo => GiveUpSoon(silo), settings: ["MaxQueuedProposals=16"]);
        inbox.Handle = async (number, _) =>
        {
            // How many writes are too many depends on the speed of the disk.
            for (var writes = 64; number == 1 && writes <= 16_384; writes *= 2)
            {
                await Task.WhenAll(Enumerable.Range(0, writes)
                    .Select(copy => cluster.Group.State<int>(facts, $"copy {copy}").WriteAsync(number).AsTask()));
            }
        };
        await cluster.PublishAsync("implicit", "a", 1);
        await Wait.For(
            "the next event is accepted", () => TryPublishAsync(() => cluster.Stream("implicit", "a").OnNextAsync(2)));
        facts.Note("the next event arrives", await Wait.Whether(() => inbox.Of("a").Contains(2)));
        facts.Note("the subscriber has failed at the first", !inbox.Of("a").Contains(1));
    }

    /// <summary>
    /// An event waits for a class that no silo has. The subscribers of other streams have nothing to do with that.
    /// </summary>
    [Behaviour]
    public static async Task AbsentClassRepeatsOthers(Facts facts)
    {
        var (inbox, isRetired) = (new Inbox(), false);
        await using var cluster = await StartAsync(inbox, configure: silo => silo.Services.PostConfigure<GrainTypeOptions>(
            options => options.Classes.RemoveWhere(type => isRetired && type == typeof(RetiredGrain))));
        await cluster.PublishAsync("retired", "old", 0);
        await inbox.ThroughAsync("old", 0);
        await cluster.SettleAsync();

        isRetired = true;
        await cluster.RestartAsync();
        await cluster.PublishAsync("retired", "old", 0);
        await cluster.PublishAsync("implicit", "a", 1, 2, 3);
        await inbox.ThroughAsync("a", 3);
        await cluster.SettleAsync();

        inbox.Clear();
        await cluster.RestartAsync();
        await cluster.PublishAsync("implicit", "a", 4);
        facts.Note("another subscriber, after a restart", await inbox.ThroughAsync("a", 4));
    }

    /// <summary>Ended subscriptions must leave nothing behind. With a small MaxCommandBytes, a few hundred show that.</summary>
    [Behaviour]
    public static async Task AbandonedRewinds(Facts facts)
    {
        var inbox = new Inbox();
        await using var cluster = await StartAsync(inbox, settings: ["MaxCommandBytes=4096", "MaxBatchBytes=4096"]);
        await cluster.PublishAsync("explicit", "kept", 1);
        await Task.WhenAll(Enumerable.Range(0, 20).Select(async key =>
        {
            for (var round = 0; round < 20; round++)
                await cluster.Grain<IExplicitGrain>($"feed {key}").Abandon();
        }));
        await cluster.SettleAsync();

        await cluster.RestartAsync();
        await cluster.Grain<IExplicitGrain>("kept").Subscribe(new EventSequenceTokenV2(0));
        await cluster.PublishAsync("explicit", "kept", 2);
        facts.Note("a later subscriber can rewind", await Wait.Whether(() => inbox.Of("kept") is [1, 2]));
    }

    private static Task<Cluster> StartAsync(
        Inbox inbox, Action<RaftStreamOptions>? options = null, Action<ISiloBuilder>? configure = null,
            string[]? settings = null) =>
        Cluster.StartAsync(
            silo =>
            {
                silo.Services.AddSingleton(inbox);
                silo.AddRaftStreams("events", (RaftStreamOptions stream) =>
                {
                    (stream.Queues, stream.StateChanges, stream.CheckpointInterval) =
                        (1, false, TimeSpan.FromMilliseconds(200));
                    options?.Invoke(stream);
                });
                configure?.Invoke(silo);
            },
            settings);

    private static ISiloBuilder GiveUpSoon(ISiloBuilder silo) => silo.ConfigureServices(services => services
        .Configure<StreamPullingAgentOptions>("events", options => options.MaxEventDeliveryTime = TimeSpan.FromSeconds(3)));

    private static IAsyncStream<T> Stream<T>(this Cluster cluster, string space, string key) =>
        cluster.Get<IClusterClient>().GetStreamProvider("events").GetStream<T>(space, key);

    private static IAsyncStream<int> Stream(this Cluster cluster, string space, string key) => cluster.Stream<int>(space, key);

    private static async Task PublishAsync(this Cluster cluster, string space, string key, params int[] numbers)
    {
        foreach (var number in numbers)
            await cluster.Stream(space, key).OnNextAsync(number);
    }

    private static async Task<bool> TryPublishAsync(Func<Task> publish)
    {
        try
        {
            await publish();
            return true;
        }
        catch (ReplicationUnavailableException)
        {
            return false;
        }
    }

    private static async Task<bool> AcceptsAsync(Cluster cluster, int events, int bytes)
    {
        var stream = cluster.Stream<byte[]>("unread", "a");
        while (events > 0 && await Wait.Whether(() => TryPublishAsync(() => stream.OnNextAsync(new byte[bytes]))))
            events--;
        return events == 0;
    }

    /// <summary>
    /// Lets a new activation of the subscriber "a" resume with a token. Returns what it gets up to the new event 4.
    /// </summary>
    private static async Task<int[]> ResumeAsync(Cluster cluster, Inbox inbox, StreamSequenceToken token)
    {
        await cluster.SettleAsync();
        inbox.Clear();
        inbox.ResumeToken = token;
        await cluster.Grain<IImplicitGrain>("a").Deactivate();
        await cluster.PublishAsync("implicit", "a", 4);
        return await inbox.ThroughAsync("a", 4);
    }

    /// <summary>Finds the token in the error that the product logs for a skipped event.</summary>
    private sealed class LoggedTokens : ILoggerProvider
    {
        public StreamSequenceToken? Last { get; private set; }

        public ILogger CreateLogger(string categoryName) => new Logger(this, categoryName);

        public void Dispose()
        {
        }

        private sealed class Logger(LoggedTokens tokens, string category) : ILogger
        {
            public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

            public bool IsEnabled(LogLevel logLevel) =>
                logLevel == LogLevel.Error && category.StartsWith("Orleans.Replication", StringComparison.Ordinal);

            public void Log<TState>(
                LogLevel logLevel, EventId eventId, TState state, Exception? exception,
                    Func<TState, Exception?, string> formatter)
            {
                if (IsEnabled(logLevel) && state is IEnumerable<KeyValuePair<string, object?>> values)
                    tokens.Last = values.Select(pair => pair.Value).OfType<StreamSequenceToken>().LastOrDefault()
                        ?? tokens.Last;
            }
        }
    }
}
