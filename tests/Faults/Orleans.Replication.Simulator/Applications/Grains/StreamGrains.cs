using Orleans.Concurrency;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Publishes numbers to a stream of its own, and stores them in the order of their first arrival.</summary>
internal abstract class StreamGrain(IReplicatedState<Numbers> received) : Grain, INumbers
{
    protected IAsyncStream<int> Stream => StreamOf(this.GetStreamProvider(Settings.Streams), this.GetGrainId());

    public static IAsyncStream<int> StreamOf(IStreamProvider provider, GrainId grain) =>
        provider.GetStream<int>($"{grain.Type}", $"{grain.Key}");

    public virtual async Task<Receipt> Add(int number)
    {
        await Stream.OnNextAsync(number);
        return default;
    }

    public async Task<int[]> Read() => [.. (await received.ReadAsync()).All];

    protected async Task<StreamSequenceToken?> ReadTokenAsync() =>
        (await received.ReadAsync()).Position is { } position ? new EventSequenceTokenV2(position) : null;

    protected virtual bool IsRepeated(Numbers numbers, int number, StreamSequenceToken token) => numbers.All.Contains(number);

    protected async Task ReceiveAsync(int number, StreamSequenceToken? token)
    {
        var (numbers, version) = await received.ReadVersionedAsync();
        if (!IsRepeated(numbers, number, token!))
            await received.WriteAsync(new() { All = [.. numbers.All, number], Position = token!.SequenceNumber }, version);
    }
}

/// <summary>Subscribes explicitly before its first event, and resumes in each activation.</summary>
[Reentrant]
internal class SubscriberGrain([ReplicatedState("received")] IReplicatedState<Numbers> received) : StreamGrain(received)
{
    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        var handles = await Stream.GetAllSubscriptionHandles();
        foreach (var handle in handles)
            await handle.ResumeAsync(ReceiveAsync);
        if (handles.Count == 0)
            await Stream.SubscribeAsync(ReceiveAsync);
    }
}

/// <summary>A subscriber with an activation on each silo.</summary>
[Replicated, Reentrant]
internal sealed class SharedSubscriberGrain([ReplicatedState("received")] IReplicatedState<Numbers> received)
    : SubscriberGrain(received);

/// <summary>Subscribes implicitly, and recognizes a repeated event by its token.</summary>
[ImplicitStreamSubscription("till")]
internal sealed class TillGrain([ReplicatedState("received")] IReplicatedState<Numbers> received)
    : StreamGrain(received), IStreamSubscriptionObserver
{
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => handleFactory.Create<int>().ResumeAsync(ReceiveAsync);

    protected override bool IsRepeated(Numbers numbers, int number, StreamSequenceToken token) =>
        token.SequenceNumber <= numbers.Position;
}

/// <summary>Resumes after its stored token, and deactivates after every third event.</summary>
[ImplicitStreamSubscription("resuming")]
internal sealed class ResumingGrain([ReplicatedState("received")] IReplicatedState<Numbers> received)
    : StreamGrain(received), IStreamSubscriptionObserver
{
    public async Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => await handleFactory.Create<int>().ResumeAsync(
        async (number, token) =>
        {
            await ReceiveAsync(number, token);
            if (number % 3 == 0)
                DeactivateOnIdle();
        },
        await ReadTokenAsync());
}

/// <summary>A subscriber whose class is only on one silo.</summary>
[ImplicitStreamSubscription("rare")]
internal sealed class RareGrain([ReplicatedState("received")] IReplicatedState<Numbers> received)
    : StreamGrain(received), IStreamSubscriptionObserver
{
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => handleFactory.Create<int>().ResumeAsync(ReceiveAsync);
}

/// <summary>Changes one state, and keeps a copy of it through the stream of its changes.</summary>
[ImplicitStreamSubscription("follower/source")]
internal sealed class FollowerGrain(
    [ReplicatedState("source", Settings.Group)] IReplicatedState<Numbers> source,
    [ReplicatedState("copy")] IReplicatedState<Numbers> copy) : Grain, INumbers, IStreamSubscriptionObserver
{
    public async Task<Receipt> Add(int number)
    {
        await source.ApplyAsync(new Added(number));
        return default;
    }

    public async Task<int[]> Read() => [.. (await copy.ReadAsync()).All];

    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) =>
        handleFactory.Create<StateChange<Numbers>>().ResumeAsync(async (change, _) =>
        {
            var (numbers, version) = await copy.ReadVersionedAsync();
            if (change.Version > (numbers.Position ?? 0))
                await copy.WriteAsync(new() { All = [.. change.Value.All], Position = change.Version }, version);
        });
}
