using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Providers;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>An application whose subscribers report what they have stored. It outlives all processes.</summary>
internal sealed class Inboxes
{
    public const int Streams = 6;

    private readonly List<(string Type, string Key, int Number)> _received = [];

    public Inboxes(Simulation sim, Settings settings) => Cluster = new(sim, settings with { More = settings.More + AddTo });

    public Deployment Cluster { get; }

    public int Errors { get; set; }

    /// <summary>Runs in a subscriber before it stores a number.</summary>
    public Func<int, Task> Before { get; set; } = _ => Task.CompletedTask;

    /// <summary>True if subscribers replace a failure of their storage by an exception of their own.</summary>
    public bool HidesCauses { get; init; }

    /// <summary>True if explicit subscribers start with the oldest event, and then resume without a token.</summary>
    public bool Rewinds { get; init; }

    /// <summary>True if subscribers resume without a token, so that they notice each event that comes again.</summary>
    public bool ForgetsTokens { get; init; }

    /// <summary>The tokens with which subscribers resume, by their keys, in place of their own.</summary>
    public Dictionary<string, StreamSequenceToken> Starts { get; set; } = [];

    /// <summary>The classes that a silo lacks if it starts now.</summary>
    public IEnumerable<Type> Absent { get; set; } = [];

    /// <summary>True if the agents skip an event for which its subscriber has failed for 10 s.</summary>
    public bool HasTimeLimit { get; init; } = true;

    public bool SleepsAfterEachEvent { get; init; }

    /// <summary>If set, subscribers keep their highest sequence numbers here, and skip all events up to them.</summary>
    public Dictionary<GrainId, long>? Highest { get; init; }

    /// <summary>The name of a method whose calls fail as they do on a broken connection.</summary>
    public string? Refuses { get; set; }

    public static IEnumerable<string> Keys => Enumerable.Range(0, Streams).Select(i => $"k{i}");

    public static IAsyncStream<int> StreamOf(IServiceProvider services, string space, string key) =>
        services.GetRequiredService<IClusterClient>().GetStreamProvider(Settings.Streams).GetStream<int>(space, key);

    public static IInbox GrainOf(IServiceProvider services, string type, string key) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<IInbox>(GrainId.Create(type, key));

    public static Task ForEachKeyAsync(Node node, Func<IServiceProvider, string, Task> call) =>
        node.CallAsync(async services =>
        {
            await Task.WhenAll(Keys.Select(key => call(services, key)));
            return true;
        });

    public void Add(GrainId grain, int number) => _received.Add(($"{grain.Type}", $"{grain.Key}", number));

    /// <summary>Publishes one batch to each stream of a namespace.</summary>
    public Task PublishAsync(string space, params int[] numbers) =>
        ForEachKeyAsync(Cluster.Silos[^1], (services, key) => StreamOf(services, space, key).OnNextBatchAsync(numbers));

    public Task SubscribeAsync(string type, string space) =>
        ForEachKeyAsync(Cluster.Silos[^1], (services, key) => GrainOf(services, type, key).Subscribe(space));

    public Task ResumeAsync(string type, string space, StreamSequenceToken? from = null) =>
        ForEachKeyAsync(Cluster.Silos[^1], (services, key) => GrainOf(services, type, key).Resume(space, from));

    /// <summary>Returns how many events the grains of a type have stored, with all repeats.</summary>
    public int Count(string type) => _received.Count(one => one.Type == type);

    /// <summary>Requires that each grain of a type has got these numbers first, in this order.</summary>
    public async Task RequireAsync(string type, int[] numbers, double seconds = 90)
    {
        var haveArrived = await Cluster.Sim.UntilAsync(Seconds(seconds), () => Keys.All(key => Of(key).SequenceEqual(numbers)));
        Cluster.Sim.Require(
            haveArrived,
            $"'{type}' should have [{string.Join(' ', numbers)}]: {string.Join(", ", Keys.Select(key => string.Join(' ', Of(key))))}");

        IEnumerable<int> Of(string key) =>
            _received.Where(one => one.Type == type && one.Key == key).Select(one => one.Number).Distinct();
    }

    private void AddTo(ISiloBuilder silo) => silo
        .AddOutgoingGrainCallFilter(call => call.MethodName == Refuses ? throw new SiloUnavailableException() : call.Invoke())
        .Services.AddSingleton(this)
        .PostConfigure<GrainTypeOptions>(types => types.Classes.ExceptWith(Absent))
        .Configure<RaftStreamOptions>(Settings.Streams, options => (options.Queues, options.CheckpointInterval) = (4, Seconds(1)))
        .Configure<StreamPullingAgentOptions>(Settings.Streams, options =>
        {
            if (HasTimeLimit)
                options.MaxEventDeliveryTime = Seconds(10);
        });
}

internal interface IInbox : IGrainWithStringKey
{
    Task Subscribe(string space);

    Task Unsubscribe(string space);

    Task Resume(string space, StreamSequenceToken? from);
}

[GenerateSerializer]
internal sealed class InboxState
{
    [Id(0)]
    public Dictionary<string, StreamSequenceToken?> Tokens { get; set; } = [];
}

/// <summary>Stores the token of each event, and resumes with it.</summary>
[StorageProvider(ProviderName = "PubSubStore")]
internal abstract class Inbox : Grain<InboxState>, IInbox, IStreamSubscriptionObserver
{
    private Inboxes Inboxes => ServiceProvider.GetRequiredService<Inboxes>();

    public Task Subscribe(string space) => this.GetStreamProvider(Settings.Streams)
        .GetStream<int>(space, this.GetPrimaryKeyString())
        .SubscribeAsync((number, token) => ReceiveAsync(space, number, token), FailAsync, Inboxes.Rewinds ? new EventSequenceTokenV2(0) : null!);

    public async Task Unsubscribe(string space)
    {
        var stream = this.GetStreamProvider(Settings.Streams).GetStream<int>(space, this.GetPrimaryKeyString());
        await (await stream.GetAllSubscriptionHandles()).Single().UnsubscribeAsync();
    }

    public async Task Resume(string space, StreamSequenceToken? from)
    {
        var stream = this.GetStreamProvider(Settings.Streams).GetStream<int>(space, this.GetPrimaryKeyString());
        await (await stream.GetAllSubscriptionHandles()).Single()
            .ResumeAsync((number, token) => ReceiveAsync(space, number, token), FailAsync, from);
    }

    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory)
    {
        var space = handleFactory.StreamId.GetNamespace()!;
        var last = Inboxes.Starts.GetValueOrDefault(this.GetPrimaryKeyString())
            ?? (Inboxes.Rewinds || Inboxes.ForgetsTokens ? null : State.Tokens.GetValueOrDefault(space));
        return handleFactory.Create<int>().ResumeAsync((number, token) => ReceiveAsync(space, number, token), FailAsync, last);
    }

    private async Task ReceiveAsync(string space, int number, StreamSequenceToken? token)
    {
        if (token!.SequenceNumber <= Inboxes.Highest?.GetValueOrDefault(this.GetGrainId(), -1))
            return;
        await Inboxes.Before(number);
        try
        {
            State.Tokens[space] = token;
            await WriteStateAsync();
        }
        catch (OrleansException) when (Inboxes.HidesCauses)
        {
            throw new InvalidOperationException("The number was not stored.");
        }

        Inboxes.Add(this.GetGrainId(), number);
        Inboxes.Highest?[this.GetGrainId()] = token.SequenceNumber;
        if (Inboxes.SleepsAfterEachEvent)
            DeactivateOnIdle();
    }

    private Task<int> FailAsync(Exception _) => Task.FromResult(++Inboxes.Errors);
}

[ImplicitStreamSubscription("inbox"), ImplicitStreamSubscription("both")]
internal sealed class InboxGrain : Inbox;

/// <summary>Only the first silo has this class.</summary>
[ImplicitStreamSubscription("both")]
internal sealed class RareInboxGrain : Inbox;

/// <summary>Orleans cannot find this subscriber for a stream whose key is no number.</summary>
[ImplicitStreamSubscription("numbered")]
internal sealed class NumberedGrain : Grain, IGrainWithIntegerKey;
