using Microsoft.Extensions.DependencyInjection;
using Orleans.EventSourcing;
using Orleans.GrainDirectory;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Replication.Recipes;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// A grain that stores something, removes it again, and deactivates. After a failure, it can do that again.
/// </summary>
internal interface IBrief : IGrainWithStringKey
{
    /// <returns>False if it must be called again.</returns>
    Task<bool> Live();
}

[GrainDirectory(Settings.Directory)]
internal sealed class BriefDataGrain(
    [PersistentState("brief")] IPersistentState<Numbers> stored,
    [ReplicatedState("state")] IReplicatedState<Numbers> state,
    [ReplicatedState("streamed", Settings.Group)] IReplicatedState<Numbers> streamed,
    [ReplicatedState("items")] IReplicatedDictionary<int, int> items,
    [ReplicatedState("queue")] IReplicatedQueue<int> queue,
    [ReplicatedState("log")] IReplicatedLog<int> log) : Grain, IBrief, IRemindable
{
    public async Task<bool> Live()
    {
        DeactivateOnIdle();
        await stored.WriteStateAsync();
        await stored.ClearStateAsync();
        foreach (var one in (IReplicatedState<Numbers>[])[state, streamed])
        {
            await one.ApplyAsync(new Added(1));
            await one.ClearAsync();
        }

        await items.SetAsync(1, 1);
        await items.RemoveAsync(1);
        await queue.EnqueueAsync(1);
        await queue.DeleteAsync();
        await log.AppendAsync(1);
        await log.DeleteAsync();
        var day = TimeSpan.FromDays(1);
        await this.UnregisterReminder(await this.RegisterOrUpdateReminder("due", day, day));
        return true;
    }

    public Task ReceiveReminder(string reminderName, TickStatus status) => Task.CompletedTask;
}

internal sealed class BriefRecipesGrain : Grain, IBrief
{
    private const string Owner = "owner";

    public async Task<bool> Live()
    {
        DeactivateOnIdle();
        await Own<IMapGrain<int>>().Set("key", 1);
        await Own<IMapGrain<int>>().Remove("key");
        await Own<ICounterGrain>().Add();
        await Own<ICounterGrain>().Reset();
        await Own<ISemaphoreGrain>().SetPermits(1);
        var (gate, permits, election) = (Own<ILockGrain>(), Own<ISemaphoreGrain>(), Own<IElectionGrain>());
        var lease = Seconds(30);
        var isFree = await gate.TryAcquire(Owner, lease) is { } grant && await gate.Release(Owner, grant.Token)
            && await permits.TryAcquire(Owner, lease) is { } permit && await permits.Release(Owner, permit.Token)
            && await election.Resign(Owner, (await election.Campaign(Owner, lease)).Term);
        await permits.SetPermits(0);
        return isFree;
    }

    private T Own<T>()
        where T : IGrainWithStringKey => GrainFactory.GetGrain<T>(this.GetPrimaryKeyString());
}

internal sealed class BriefStreamGrain : Grain, IBrief
{
    public async Task<bool> Live()
    {
        DeactivateOnIdle();
        var stream = StreamGrain.StreamOf(this.GetStreamProvider(Settings.Streams), this.GetGrainId());
        await stream.SubscribeAsync((_, _) => Task.CompletedTask);
        await stream.OnNextAsync(1);
        foreach (var handle in await stream.GetAllSubscriptionHandles())
            await handle.UnsubscribeAsync();
        return true;
    }
}

[LogConsistencyProvider(ProviderName = "Default")]
internal sealed class BriefLedgerGrain : JournaledGrain<Numbers, Added>, IBrief
{
    public async Task<bool> Live()
    {
        DeactivateOnIdle();
        RaiseEvent(new Added(1));
        await ConfirmEvents();
        await ClearLogAsync();
        return true;
    }

    protected override void TransitionState(Numbers state, Added @event) => state.All.Add(@event.Number);
}

internal sealed class BriefNotebookGrain([FromKeyedServices("numbers")] IDurableList<int> list) : DurableGrain, IBrief
{
    public async Task<bool> Live()
    {
        DeactivateOnIdle();
        list.Add(1);
        await WriteStateAsync();
        await ServiceProvider.GetRequiredService<IJournaledStateManager>().DeleteStateAsync(default);
        return true;
    }
}
