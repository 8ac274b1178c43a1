#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Releases;

// The stored data contains the names of these types and grains. Do not change them.

/// <summary>
/// The data in the folder <c>unfinished/</c>, from format 4 on. Three voters in three zones and a standby were killed
/// while events waited for an absent class, a subscriber rewound, and two large entries were overwritten.
/// </summary>
internal sealed class Unfinished(IServiceProvider services)
{
    /// <summary>The key of the dictionary whose overwrite has switched, and has settled only some of its parts.</summary>
    public const string Switched = "switched";

    /// <summary>The key of the dictionary whose overwrite has lost its tool before the switch.</summary>
    public const string Staged = "staged";

    /// <summary>The value of <see cref="PriceAs"/>. It was written as an <c>int</c>.</summary>
    public const int Price = 100;

    /// <summary>The number of events that the rewinding subscriber accepts in the writer.</summary>
    public const int RewoundBeforeKill = 3;

    /// <summary>The events of each of the two streams.</summary>
    public static IReadOnlyList<string> Events { get; } = [.. Enumerable.Range(1, 10).Select(number => $"<{number}>")];

    /// <summary>The items of both dictionaries in their exports. They need three batches of the tool.</summary>
    public static IReadOnlyList<KeyValuePair<int, string>> Imported { get; } =
        [.. Enumerable.Range(0, 600).Select(key => KeyValuePair.Create(2 * key, $"{key}".PadRight(6000, 'i')))];

    /// <summary>The items of both dictionaries before the overwrite. Some keys are not in the exports.</summary>
    public static IReadOnlyList<KeyValuePair<int, string>> Former { get; } =
        [.. Enumerable.Range(0, 500).Select(key => KeyValuePair.Create(3 * key, $"former {key}"))];

    public IHeldGrain Held => Grains.GetGrain<IHeldGrain>(HeldGrain.Name);

    public IRewindingGrain Rewinding => Grains.GetGrain<IRewindingGrain>(RewindingGrain.Name);

    private IGrainFactory Grains => services.GetRequiredService<IGrainFactory>();

    private IReplicationGroup Group => services.GetRequiredService<IReplicationGroup>();

    /// <summary>Configures a silo that lacks the class <see cref="HeldGrain"/>.</summary>
    public static void WithoutHeldGrain(ISiloBuilder silo) =>
        silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.Remove(typeof(HeldGrain)));

    /// <summary>Returns the export that overwrites a dictionary.</summary>
    public static string ExportIn(string folder, string key) => Path.Combine(folder, key + ".jsonl");

    public IReplicatedDictionary<int, string> Dictionary(string key) =>
        Group.GetDictionary(new DictionaryReference<int, string>(GrainId.Create("note", key), "items"));

    /// <summary>Returns the same state for each type of its member.</summary>
    public IReplicatedState<Priced<T>> PriceAs<T>() =>
        Group.GetState(new StateReference<Priced<T>>(GrainId.Create("note", "priced"), "price"));

    /// <summary>Publishes to the stream of <see cref="HeldGrain"/> or <see cref="RewindingGrain"/>.</summary>
    public async Task PublishAsync(string name, IEnumerable<string> events)
    {
        var stream = services.GetRequiredKeyedService<IStreamProvider>(Silos.Published).GetStream<string>(name, name);
        foreach (var one in events)
            await stream.OnNextAsync(one);
    }
}

[GenerateSerializer, Alias("priced`1")]
public sealed class Priced<T>
{
    [Id(0)] public T? Price { get; set; }
}

/// <summary>Stores the events that it receives, in their order. Delivery is at least once, so it skips repetitions.</summary>
public abstract class SubscriberGrain(IPersistentState<List<string>> received) : Grain
{
    private readonly List<string> _repeated = [];

    public Task<string[]> Received() => Task.FromResult(received.State.ToArray());

    /// <summary>Returns the events that this activation has skipped.</summary>
    public Task<string[]> Repeated() => Task.FromResult(_repeated.ToArray());

    protected async Task ReceiveAsync(string text, StreamSequenceToken? token)
    {
        if (received.State.Contains(text))
        {
            _repeated.Add(text);
            return;
        }

        if (Records.IsWriter && received.State.Count == Unfinished.RewoundBeforeKill)
            throw new InvalidOperationException("This event is for a later release.");
        received.State.Add(text);
        await received.WriteStateAsync();
    }
}

public interface IHeldGrain : IGrainWithStringKey
{
    Task<string[]> Received();
}

/// <summary>The cluster knows this class. No silo had it when its events were published.</summary>
[GrainType(Name), ImplicitStreamSubscription(Name)]
public sealed class HeldGrain([PersistentState("received", "plain")] IPersistentState<List<string>> received)
    : SubscriberGrain(received), IHeldGrain, IStreamSubscriptionObserver
{
    public const string Name = "held";

    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) =>
        handleFactory.Create<string>().ResumeAsync(ReceiveAsync);
}

public interface IRewindingGrain : IGrainWithStringKey
{
    Task Rewind();

    Task<string[]> Repeated();

    Task<string[]> Received();
}

/// <summary>Subscribes to events from before the checkpoint. It stores no token, so only the queue has its position.</summary>
[GrainType(Name)]
public sealed class RewindingGrain([PersistentState("received", "plain")] IPersistentState<List<string>> received)
    : SubscriberGrain(received), IRewindingGrain
{
    public const string Name = "rewinding";

    private IAsyncStream<string> Stream => this.GetStreamProvider(Silos.Published).GetStream<string>(Name, Name);

    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        foreach (var subscription in await Stream.GetAllSubscriptionHandles())
            await subscription.ResumeAsync(ReceiveAsync);
    }

    public Task Rewind() => Stream.SubscribeAsync(ReceiveAsync, new EventSequenceTokenV2(0));
}
#endif
