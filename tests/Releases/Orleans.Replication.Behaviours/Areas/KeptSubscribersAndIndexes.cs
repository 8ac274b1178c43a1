using Orleans.Configuration;
using Orleans.Streams;

namespace Behaviours.Areas;

/// <summary>Programs beside the waits for idle subscribers, for changed selectors, and for a leader without a unique index.</summary>
public static class KeptSubscribersAndIndexes
{
    /// <summary>Each activation leaves a subscription behind that nothing resumes.</summary>
    [Behaviour]
    public static async Task SubscribesAnew(Facts facts)
    {
        var inbox = new Inbox();
        await using var cluster = await Cluster.StartAsync(silo =>
        {
            silo.Services.AddSingleton(inbox);
            silo.AddRaftStreams("events", (RaftStreamOptions stream) => (stream.Queues, stream.StateChanges) = (1, false));
        });
        var stream = cluster.Get<IClusterClient>().GetStreamProvider("events").GetStream<int>("anew", "a");
        for (var number = 1; number <= 3; number++)
        {
            await cluster.Grain<IAnewGrain>("a").Activate();
            await stream.OnNextAsync(number);
            await inbox.ThroughAsync("a", number);
            await cluster.Grain<IAnewGrain>("a").Deactivate();
        }

        facts.Note("received", inbox.Of("a"));
    }

    /// <summary>The selector is the same after the restart, so the index answers and takes keys.</summary>
    [Behaviour]
    public static async Task UniqueIndexAfterRestart(Facts facts)
    {
        var index = new StateIndex<Basket, string>("item", "cart", "basket", basket => basket.Items) { Unique = true };
        await using var cluster = await Cluster.StartAsync(silo => silo.AddStateIndex(index));
        await cluster.Grain<ICartGrain>("1").Add("tea");

        await cluster.RestartAsync();

        await cluster.Grain<ICartGrain>("2").Add("milk");
        await facts.Try("a taken key", () => cluster.Grain<ICartGrain>("3").Add("tea"));
        facts.Note("keys", await cluster.Get<IStateIndexes>().CountAsync(index));
    }
}

public interface IAnewGrain : IGrainWithStringKey
{
    Task Activate();

    Task Deactivate();
}

public sealed class AnewGrain(Inbox inbox) : Grain, IAnewGrain
{
    public override Task OnActivateAsync(CancellationToken cancellationToken) =>
        this.GetStreamProvider("events").GetStream<int>("anew", this.GetPrimaryKeyString()).SubscribeAsync(inbox.ObserverFor(this));

    public Task Activate() => Task.CompletedTask;

    public Task Deactivate()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }
}
