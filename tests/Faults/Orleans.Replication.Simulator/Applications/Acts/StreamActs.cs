using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Subscribers that rewind, beside others that give up at once.</summary>
internal sealed class StreamActs(ApplicationWorld world)
{
    private const int Events = 8;

    private readonly Simulation _sim = world.Sim;
    private int _streams;

    public IEnumerable<Act> All => [new("rewind", 3, RewindAsync)];

    private async Task RewindAsync()
    {
        var key = $"r{++_streams}";
        var numbers = Enumerable.Range(1, Events).ToArray();
        await RequireAsync("publishing", ApplicationRules.Answers, key, async grain =>
        {
            await grain.Publish(numbers);
            return true;
        });

        // Mostly, the checkpoint passes the events. The fault of the act is often over by then, so another may follow.
        await Task.WhenAll(world.Healed, _sim.Delay(Seconds(_sim.Between(0, 20))));
        if (_sim.Chance(0.6))
            world.Disturb(Ms(_sim.Between(0, 6000)));
        await RequireAsync("subscribing", ApplicationRules.Answers, key, grain => grain.Rewind(abandoned: 3));
        if (_sim.Chance(0.3))
            await world.Deployment.RestartAsync(world.Settings);
        await world.Healed;
        await RequireAsync(
            "the rewind", ApplicationRules.Kept, key, async grain => (await grain.Read()).SequenceEqual(numbers));
    }

    private async Task RequireAsync(string step, string rule, string key, Func<IRewinder, Task<bool>> call)
    {
        var problem = await Patience.RetryAsync(_sim, async () =>
        {
            var calling = await Task.WhenAny(
                world.Deployment.CallAsync(
                    services => call(services.GetRequiredService<IGrainFactory>().GetGrain<IRewinder>(key))));
            return !calling.IsCompletedSuccessfully ? $"{calling.Exception?.InnerException}" : await calling
                ? null : "Events are missing.";
        });
        _sim.Require(problem is null, $"{rule}: {step} of '{key}' has failed. {problem}");
    }
}

internal interface IRewinder : IGrainWithStringKey
{
    Task Publish(int[] numbers);

    /// <summary>Ends all its subscriptions, makes and ends some more, and then subscribes from the start.</summary>
    Task<bool> Rewind(int abandoned);

    Task<int[]> Read();
}

/// <summary>Reads a stream from its start, slowly. It keeps no token, so only the provider knows where it is.</summary>
internal sealed class RewinderGrain([ReplicatedState("received")] IReplicatedState<Numbers> received) : Grain, IRewinder
{
    private IAsyncStream<int> Stream => StreamGrain.StreamOf(this.GetStreamProvider(Settings.Streams), this.GetGrainId());

    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        foreach (var handle in await Stream.GetAllSubscriptionHandles())
            await handle.ResumeAsync(ReceiveAsync);
    }

    public async Task Publish(int[] numbers)
    {
        foreach (var number in numbers)
            await Stream.OnNextAsync(number);
    }

    public async Task<bool> Rewind(int abandoned)
    {
        // After a failed attempt, a subscription may have delivered only the latest events.
        foreach (var handle in await Stream.GetAllSubscriptionHandles())
            await handle.UnsubscribeAsync();
        await received.WriteAsync(new(), (await received.ReadVersionedAsync()).Version);
        for (var i = 0; i < abandoned; i++)
            await (await Stream.SubscribeAsync(ReceiveAsync, new EventSequenceTokenV2(0))).UnsubscribeAsync();
        await Stream.SubscribeAsync(ReceiveAsync, new EventSequenceTokenV2(0));
        return true;
    }

    public async Task<int[]> Read() => [.. (await received.ReadAsync()).All];

    private async Task ReceiveAsync(int number, StreamSequenceToken? token)
    {
        await Task.Delay(Ms(700));
        var (numbers, version) = await received.ReadVersionedAsync();
        if (!numbers.All.Contains(number))
            await received.WriteAsync(new() { All = [.. numbers.All, number] }, version);
    }
}
