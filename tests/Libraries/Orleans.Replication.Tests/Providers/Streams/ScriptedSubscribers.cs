using System.Collections.Concurrent;
using Orleans.Concurrency;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>What a subscriber does, and what it has received. All activations with its key share it.</summary>
internal sealed class SubscriberScript : IAsyncObserver<int>, IAsyncBatchObserver<int>
{
    /// <summary>Recorded for a call of <see cref="OnErrorAsync"/>.</summary>
    public const int Error = -1;

    private static readonly ConcurrentDictionary<string, SubscriberScript> All = [];

    private readonly ConcurrentQueue<int> _received = [];
    private readonly ConcurrentDictionary<int, TaskCompletionSource<StreamSequenceToken?>> _tokens = [];

    public SubscriberScript(string provider, string space = "scripted") => (Provider, Space, All[Key]) = (provider, space, this);

    public string Key { get; } = Guid.NewGuid().ToString("N");

    public string Provider { get; }

    public string Space { get; }

    /// <summary>The token with which a grain subscribes and resumes.</summary>
    public StreamSequenceToken? Stored { get; set; }

    /// <summary>False if a new activation ignores its explicit subscriptions.</summary>
    public bool Resumes { get; init; } = true;

    /// <summary>Runs in a grain before an event is recorded.</summary>
    public Func<ScriptedGrain, int, StreamSequenceToken?, Task> Handle { get; set; } = (_, _, _) => Task.CompletedTask;

    public int[] Received => [.. _received];

    public static SubscriberScript Of(string key) => All[key];

    /// <summary>Makes a grain store the token and deactivate, when it first receives one of these events.</summary>
    public void DeactivateAfter(params int[] numbers) => Handle = (grain, number, token) =>
    {
        if (!numbers.Contains(number) || _received.Contains(number))
            return Task.CompletedTask;
        Stored = token;
        return grain.DeactivateAsync();
    };

    /// <summary>Waits for an event, and returns its token.</summary>
    public async Task<StreamSequenceToken?> WaitForAsync(int number)
    {
        Task arrival = TokenOf(number).Task.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
        await arrival.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.True(arrival.IsCompletedSuccessfully, $"Event {number} is missing after [{string.Join(", ", _received.Take(20))}].");
        return await TokenOf(number).Task;
    }

    /// <summary>Waits for the last of the events, and compares all.</summary>
    public async Task ExpectAsync(params int[] numbers)
    {
        await WaitForAsync(numbers[^1]);
        Assert.Equal(numbers, Received);
    }

    public Task OnNextAsync(int item, StreamSequenceToken? token = null)
    {
        _received.Enqueue(item);
        TokenOf(item).TrySetResult(token);
        return Task.CompletedTask;
    }

    public Task OnNextAsync(IList<SequentialItem<int>> items) => Task.WhenAll(items.Select(item => OnNextAsync(item.Item, item.Token)));

    public Task OnErrorAsync(Exception ex) => OnNextAsync(Error);

    public Task OnCompletedAsync() => Task.CompletedTask;

    private TaskCompletionSource<StreamSequenceToken?> TokenOf(int number) =>
        _tokens.GetOrAdd(number, _ => new(TaskCreationOptions.RunContinuationsAsynchronously));
}

/// <summary>Follows the script with its key.</summary>
public interface IScriptedGrain : IGrainWithStringKey
{
    /// <summary>Subscribes, and then stays in the call for a time.</summary>
    Task SubscribeAsync(TimeSpan busy = default);

    Task UnsubscribeAsync();

    Task DeactivateAsync();

    Task<string> GetActivationAsync();
}

/// <inheritdoc cref="IScriptedGrain"/>
public abstract class ScriptedGrain : Grain, IScriptedGrain
{
    private SubscriberScript Script => SubscriberScript.Of(this.GetPrimaryKeyString());

    private IAsyncStream<int> Stream => this.GetStreamProvider(Script.Provider).GetStream<int>(Script.Space, Script.Key);

    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        if (Script.Resumes && this is not IStreamSubscriptionObserver)
            await Task.WhenAll((await Stream.GetAllSubscriptionHandles()).Select(ResumeAsync));
    }

    public Task OnSubscribed(IStreamSubscriptionHandleFactory handleFactory) => ResumeAsync(handleFactory.Create<int>());

    public async Task SubscribeAsync(TimeSpan busy)
    {
        await Stream.SubscribeAsync(ReceiveAsync, Script.OnErrorAsync, Script.Stored!);
        await Task.Delay(busy);
    }

    public async Task UnsubscribeAsync() =>
        await Task.WhenAll((await Stream.GetAllSubscriptionHandles()).Select(handle => handle.UnsubscribeAsync()));

    public Task DeactivateAsync()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }

    public Task<string> GetActivationAsync() => Task.FromResult(GrainContext.ActivationId.ToString());

    private async Task ResumeAsync(StreamSubscriptionHandle<int> handle) =>
        await handle.ResumeAsync(ReceiveAsync, Script.OnErrorAsync, Script.Stored);

    private async Task ReceiveAsync(int number, StreamSequenceToken? token)
    {
        await Script.Handle(this, number, token);
        await Script.OnNextAsync(number, token);
    }
}

public sealed class ExplicitScriptedGrain : ScriptedGrain;

[ImplicitStreamSubscription(nameof(ImplicitScriptedGrain))]
public sealed class ImplicitScriptedGrain : ScriptedGrain, IStreamSubscriptionObserver;

[StatelessWorker, ImplicitStreamSubscription(nameof(WorkerScriptedGrain))]
public sealed class WorkerScriptedGrain : ScriptedGrain, IStreamSubscriptionObserver;

[Replicated]
public sealed class ReplicatedScriptedGrain : ScriptedGrain;

[Replicated, ImplicitStreamSubscription(nameof(ImplicitReplicatedGrain))]
public sealed class ImplicitReplicatedGrain : ScriptedGrain, IStreamSubscriptionObserver;
