using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.EventSourcing;
using Orleans.GrainDirectory;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Streams;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Benchmarks.Churn;

/// <summary>A grain that stores something, and removes it again.</summary>
public interface IBriefGrain : IGrainWithStringKey
{
    /// <summary>Does both.</summary>
    Task Live();
}

/// <summary>Orleans has no call that removes a transactional state, so this grain only writes one.</summary>
public interface IBriefAccountGrain : IGrainWithStringKey
{
    /// <summary>Writes the state.</summary>
    [Transaction(TransactionOption.Create)]
    Task Live();
}

/// <summary>The state of all these grains.</summary>
[GenerateSerializer, Alias("Churn.Tally")]
public sealed class Tally
{
    /// <summary>The sum of all amounts.</summary>
    [Id(0)] public int Sum { get; set; }

    /// <summary>Adds an amount, and deletes the state at 0.</summary>
    [Operation]
    public void Add(int amount, OperationContext context = default)
    {
        if ((Sum += amount) == 0)
            context.DeleteState();
    }
}

/// <summary>Uses most kinds of data at once. One activation costs less than one for each kind.</summary>
[Reentrant, GrainDirectory(ChurnSilo.Name)]
public sealed class BriefGrain(
    [PersistentState("cleared")] IPersistentState<Tally> cleared,
    [PersistentState("deleted", ChurnSilo.Name)] IPersistentState<Tally> deleted,
    [ReplicatedState("tally")] IReplicatedState<Tally> tally,
    [ReplicatedState("items")] IReplicatedDictionary<int, int> items,
    [ReplicatedState("queue")] IReplicatedQueue<int> queue) : Grain, IBriefGrain, IRemindable
{
    /// <inheritdoc/>
    public Task Live() =>
        Task.WhenAll(StoreAsync(cleared), StoreAsync(deleted), CountAsync(), CollectAsync(), RemindAsync(), SubscribeAsync());

    /// <inheritdoc/>
    public Task ReceiveReminder(string reminderName, TickStatus status) => Task.CompletedTask;

    private static async Task StoreAsync(IPersistentState<Tally> state)
    {
        await state.WriteStateAsync();
        await state.ClearStateAsync();
    }

    private async Task CountAsync()
    {
        await tally.ApplyAsync(s => s.Add(1));
        await tally.ApplyAsync(s => s.Add(-1));
    }

    private async Task CollectAsync()
    {
        await Task.WhenAll(items.SetAsync(1, 1).AsTask(), queue.EnqueueAsync(1).AsTask());
        await Task.WhenAll(items.RemoveAsync(1).AsTask(), queue.DeleteAsync().AsTask());
    }

    private async Task RemindAsync() =>
        await this.UnregisterReminder(await this.RegisterOrUpdateReminder("due", TimeSpan.FromDays(1), TimeSpan.FromDays(1)));

    private async Task SubscribeAsync()
    {
        var stream = this.GetStreamProvider(ChurnSilo.Streams).GetStream<int>("replies", this.GetPrimaryKeyString());
        var received = new TaskCompletionSource();
        var handle = await stream.SubscribeAsync((int _, StreamSequenceToken? _) => Task.FromResult(received.TrySetResult()));
        await stream.OnNextAsync(1);
        await received.Task;
        await handle.UnsubscribeAsync();
    }
}

/// <summary>A journal of events.</summary>
[LogConsistencyProvider(ProviderName = "Default")]
public sealed class BriefLedgerGrain : JournaledGrain<Tally, Tally>, IBriefGrain
{
    /// <inheritdoc/>
    public async Task Live()
    {
        RaiseEvent(new Tally { Sum = 1 });
        await ConfirmEvents();
        await ClearLogAsync();
    }

    /// <inheritdoc/>
    protected override void TransitionState(Tally state, Tally @event) => state.Sum += @event.Sum;
}

/// <summary>The journal of a durable grain.</summary>
public sealed class BriefNotebookGrain([FromKeyedServices("numbers")] IDurableList<int> numbers) : DurableGrain, IBriefGrain
{
    /// <inheritdoc/>
    public async Task Live()
    {
        numbers.Add(1);
        await WriteStateAsync();
        await ServiceProvider.GetRequiredService<IJournaledStateManager>().DeleteStateAsync(CancellationToken.None);
    }
}

/// <inheritdoc cref="IBriefAccountGrain"/>
[Reentrant]
public sealed class BriefAccountGrain([TransactionalState("tally")] ITransactionalState<Tally> tally)
    : Grain, IBriefAccountGrain
{
    /// <inheritdoc/>
    public Task Live() => tally.PerformUpdate(state => state.Sum++);
}
