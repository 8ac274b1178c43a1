using System.Collections.Concurrent;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Behaviours.Areas;

/// <summary>What the subscribing grains of one silo do, and what they have received. It outlives restarts.</summary>
public sealed class Inbox
{
    private readonly ConcurrentQueue<(string Key, int Number, StreamSequenceToken Token)> _events = [];

    /// <summary>Runs before an event counts as received, and may throw.</summary>
    public Func<int, StreamSequenceToken, Task> Handle { get; set; } = (_, _) => Task.CompletedTask;

    /// <summary>The token with which the next activation of an implicit subscriber resumes.</summary>
    public StreamSequenceToken? ResumeToken { get; set; }

    public ConcurrentQueue<Exception> Errors { get; } = [];

    /// <summary>The numbers in the order of their first arrival. Streams may repeat an event.</summary>
    public int[] Of(string key) => [.. _events.Where(item => item.Key == key).Select(item => item.Number).Distinct()];

    public StreamSequenceToken TokenOf(int number) => _events.First(item => item.Number == number).Token;

    /// <summary>Waits for an event, and returns all that the grain has received.</summary>
    public async Task<int[]> ThroughAsync(string key, int last)
    {
        await Wait.For($"{key} has received {last}", () => Of(key).Contains(last));
        return Of(key);
    }

    public void Clear() => _events.Clear();

    public IAsyncObserver<int> ObserverFor(Grain grain) => new Observer(this, grain.GetPrimaryKeyString());

    private sealed class Observer(Inbox inbox, string key) : IAsyncObserver<int>
    {
        public async Task OnNextAsync(int item, StreamSequenceToken? token = null)
        {
            await inbox.Handle(item, token!);
            inbox._events.Enqueue((key, item, token!));
        }

        public Task OnErrorAsync(Exception ex)
        {
            inbox.Errors.Enqueue(ex);
            return Task.CompletedTask;
        }
    }
}

public interface IImplicitGrain : IGrainWithStringKey
{
    Task Deactivate();
}

[ImplicitStreamSubscription("implicit")]
public sealed class ImplicitGrain(Inbox inbox) : Grain, IImplicitGrain, IStreamSubscriptionObserver
{
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) =>
        handleFactory.Create<int>().ResumeAsync(inbox.ObserverFor(this), inbox.ResumeToken);

    public Task Deactivate()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }
}

/// <summary>A class that a later release of the application no longer has.</summary>
[ImplicitStreamSubscription("retired")]
public sealed class RetiredGrain(Inbox inbox) : Grain, IGrainWithStringKey, IStreamSubscriptionObserver
{
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) =>
        handleFactory.Create<int>().ResumeAsync(inbox.ObserverFor(this));
}

[ImplicitStreamSubscription("stock/stock")]
public sealed class StockWatcherGrain(Inbox inbox) : Grain, IGrainWithStringKey, IStreamSubscriptionObserver
{
    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => handleFactory.Create<StateChange<Stock>>()
        .ResumeAsync((change, token) => inbox.ObserverFor(this).OnNextAsync(change.Value.Count, token));
}

public interface IExplicitGrain : IGrainWithStringKey
{
    Task Subscribe(StreamSequenceToken? token = null);

    Task Unsubscribe();

    /// <summary>Subscribes from the start and gives up at once, as for a cancelled request.</summary>
    Task Abandon();

    Task<int> Subscriptions();
}

/// <summary>The key is "stream" or "stream:name", so that a stream can have several subscribers.</summary>
public sealed class ExplicitGrain(Inbox inbox) : Grain, IExplicitGrain
{
    private IAsyncStream<int> Stream =>
        this.GetStreamProvider("events").GetStream<int>("explicit", this.GetPrimaryKeyString().Split(':')[0]);

    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        foreach (var handle in await Stream.GetAllSubscriptionHandles())
            await handle.ResumeAsync(inbox.ObserverFor(this));
    }

    public Task Subscribe(StreamSequenceToken? token = null) => Stream.SubscribeAsync(inbox.ObserverFor(this), token);

    public async Task Unsubscribe() => await (await Stream.GetAllSubscriptionHandles()).Single().UnsubscribeAsync();

    public async Task Abandon() =>
        await (await Stream.SubscribeAsync(inbox.ObserverFor(this), new EventSequenceTokenV2(0))).UnsubscribeAsync();

    public async Task<int> Subscriptions() => (await Stream.GetAllSubscriptionHandles()).Count;
}
