using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.EventSourcing;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Streams;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>A grain that keeps a number in one of the ways that Orleans has. An empty grain reads 0.</summary>
public interface IItem : IGrain
{
    Task<int> Read();

    /// <summary>Writing 0 clears the data, if the feature can.</summary>
    Task Write(int value);
}

public interface INumberItem : IItem, IGrainWithIntegerKey;

public interface INumberAndTextItem : IItem, IGrainWithIntegerCompoundKey;

public interface IGuidItem : IItem, IGrainWithGuidKey;

public interface IGuidAndTextItem : IItem, IGrainWithGuidCompoundKey;

public interface ITextItem : IItem, IGrainWithStringKey;

public interface IGenericItem<T> : IItem, IGrainWithStringKey;

[GenerateSerializer]
public sealed class Stock
{
    [Id(0)]
    public int Value { get; set; }
}

/// <summary>All these classes have the state name "state".</summary>
public abstract class StateItem : Grain<Stock>, IItem
{
    public Task<int> Read() => Task.FromResult(State.Value);

    public Task Write(int value) => (State.Value = value) == 0 ? ClearStateAsync() : WriteStateAsync();
}

public sealed class NumberItem : StateItem, INumberItem;

public sealed class NumberAndTextItem : StateItem, INumberAndTextItem;

public sealed class GuidItem : StateItem, IGuidItem;

public sealed class GuidAndTextItem : StateItem, IGuidAndTextItem;

public abstract class FacetItem(params IPersistentState<Stock>[] states) : Grain, IItem
{
    // Each state has another multiple of the value, so that swapped states show.
    public Task<int> Read() => Task.FromResult(states.Select((state, i) => state.State.Value / (i + 1)).Min());

    public Task Write(int value) => Task.WhenAll(states.Select((state, i) =>
        (state.State.Value = value * (i + 1)) == 0 ? state.ClearStateAsync() : state.WriteStateAsync()));
}

public sealed class TextItem([PersistentState("stock")] IPersistentState<Stock> stock) : FacetItem(stock), ITextItem;

public sealed class GenericItem<T>([PersistentState("a/b")] IPersistentState<Stock> stock) : FacetItem(stock), IGenericItem<T>;

public sealed class TwoStatesItem(
    [PersistentState("left")] IPersistentState<Stock> left, [PersistentState("right")] IPersistentState<Stock> right)
    : FacetItem(left, right), ITextItem;

public abstract class JournaledItem : JournaledGrain<Stock, Stock>, ITextItem
{
    public async Task<int> Read()
    {
        await RefreshNow();
        return State.Value;
    }

    public async Task Write(int value)
    {
        RaiseEvent(new Stock { Value = value - await Read() });
        await ConfirmEvents();
    }

    protected override void TransitionState(Stock state, Stock @event) => state.Value += @event.Value;
}

public sealed class EventsItem : JournaledItem;

[LogConsistencyProvider(ProviderName = Shop.Snapshots)]
public sealed class SnapshotItem : JournaledItem;

public interface ITransactionalStock : IGrainWithStringKey
{
    [Transaction(TransactionOption.Create)]
    Task<int> Read();

    [Transaction(TransactionOption.Create)]
    Task Write(int value);
}

[Reentrant]
public sealed class TransactionalStock([TransactionalState("ledger")] ITransactionalState<Stock> ledger) : Grain, ITransactionalStock
{
    public Task<int> Read() => ledger.PerformRead(stock => stock.Value);

    public Task Write(int value) => ledger.PerformUpdate(stock => stock.Value = value);
}

public sealed class TransactionItem : Grain, ITextItem
{
    private ITransactionalStock Stock => GrainFactory.GetGrain<ITransactionalStock>(this.GetPrimaryKeyString());

    public Task<int> Read() => Stock.Read();

    public Task Write(int value) => Stock.Write(value);
}

/// <summary>The value is the period of a reminder, in minutes.</summary>
public sealed class ReminderItem(IServiceProvider services) : Grain, ITextItem, IRemindable
{
    private const string Name = "restock/1";

    // A grain's own API does not return the period.
    private IReminderTable Table => (IReminderTable)services.GetService(typeof(IReminderTable))!;

    public async Task<int> Read() =>
        await this.GetReminder(Name) is null ? 0 : (int)(await Table.ReadRow(this.GetGrainId(), Name))!.Period.TotalMinutes;

    public async Task Write(int value)
    {
        if (value > 0)
            await this.RegisterOrUpdateReminder(Name, TimeSpan.FromDays(20), TimeSpan.FromMinutes(value));
        else if (await this.GetReminder(Name) is { } reminder)
            await this.UnregisterReminder(reminder);
    }

    public Task ReceiveReminder(string reminderName, TickStatus status) => Task.CompletedTask;
}

/// <summary>A write registers a reminder with that many seconds. The value is the number of ticks of this activation.</summary>
public sealed class TickingItem : Grain, ITextItem, IRemindable
{
    private int _ticks;

    public Task<int> Read() => Task.FromResult(_ticks);

    public Task Write(int value) => this.RegisterOrUpdateReminder("tick", TimeSpan.Zero, TimeSpan.FromSeconds(value));

    public Task ReceiveReminder(string reminderName, TickStatus status) => Task.FromResult(++_ticks);
}

public sealed class DurableItem([FromKeyedServices("stock")] IDurableValue<int> stock) : DurableGrain, ITextItem
{
    public Task<int> Read() => Task.FromResult(stock.Value);

    public async Task Write(int value)
    {
        stock.Value = value;
        await WriteStateAsync();
    }
}

public interface ISubscriber : ITextItem
{
    /// <returns>True if this activation has received an earlier event.</returns>
    Task<bool> Publish();
}

/// <summary>The value is the number of its subscriptions to a stream.</summary>
public sealed class SubscriberItem : Grain, ISubscriber
{
    private bool _hasReceived;

    private IAsyncStream<int> Stream => this.GetStreamProvider(Shop.Streams).GetStream<int>("prices", this.GetPrimaryKeyString());

    public async Task<bool> Publish()
    {
        foreach (var handle in await Stream.GetAllSubscriptionHandles())
            await handle.ResumeAsync((int _, StreamSequenceToken? _) => Task.FromResult(_hasReceived = true));
        await Stream.OnNextAsync(1);
        return _hasReceived;
    }

    public async Task<int> Read() => (await Stream.GetAllSubscriptionHandles()).Count;

    public async Task Write(int value)
    {
        var handles = await Stream.GetAllSubscriptionHandles();
        foreach (var handle in handles.Skip(value))
            await handle.UnsubscribeAsync();
        for (var i = handles.Count; i < value; i++)
            await Stream.SubscribeAsync((int _, StreamSequenceToken? _) => Task.CompletedTask);
    }
}
