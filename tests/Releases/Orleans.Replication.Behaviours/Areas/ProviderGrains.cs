using Orleans.Concurrency;
using Orleans.EventSourcing;
using Orleans.GrainDirectory;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Transactions.Abstractions;

namespace Behaviours.Areas;

// An ordinary grain for each provider.
public interface IListGrain : IGrainWithStringKey
{
    Task Add(string item);

    Task<string[]> Items();
}

public interface ICartGrain : IListGrain
{
    Task<long> FencingToken();
}

[GrainType("cart"), GrainDirectory("raft")]
public sealed class CartGrain([PersistentState("basket")] IPersistentState<Basket> basket) : Grain, ICartGrain
{
    public Task Add(string item)
    {
        basket.State.Items.Add(item);
        return basket.WriteStateAsync();
    }

    public Task<string[]> Items() => Task.FromResult(basket.State.Items.ToArray());

    public Task<long> FencingToken() => Task.FromResult(this.GetFencingToken());
}

public interface IDiaryGrain : IListGrain;

[GrainType("diary"), LogConsistencyProvider(ProviderName = "Default")]
public sealed class DiaryGrain : JournaledGrain<Basket, string>, IDiaryGrain
{
    public Task Add(string item)
    {
        RaiseEvent(item);
        return ConfirmEvents();
    }

    public async Task<string[]> Items()
    {
        await RefreshNow();
        return [.. State.Items];
    }

    protected override void TransitionState(Basket state, string @event) => state.Items.Add(@event);
}

public interface INotesGrain : IListGrain;

public sealed class NotesGrain([FromKeyedServices("notes")] IDurableList<string> notes) : DurableGrain, INotesGrain
{
    public async Task Add(string item)
    {
        notes.Add(item);
        await WriteStateAsync();
    }

    public Task<string[]> Items() => Task.FromResult(notes.ToArray());
}

public interface IAccountGrain : IGrainWithStringKey
{
    [Transaction(TransactionOption.CreateOrJoin)]
    Task Add(string item);

    [Transaction(TransactionOption.Create)]
    Task Give(IAccountGrain receiver, string item);

    [Transaction(TransactionOption.Create)]
    Task<string[]> Items();
}

[Reentrant]
public sealed class AccountGrain([TransactionalState("items")] ITransactionalState<Basket> basket) : Grain, IAccountGrain
{
    public Task Add(string item) => basket.PerformUpdate(state => state.Items.Add(item));

    public async Task Give(IAccountGrain receiver, string item)
    {
        await receiver.Add(item);
        if (!await basket.PerformUpdate(state => state.Items.Remove(item)))
            throw new InvalidOperationException("The account lacks this item.");
    }

    public Task<string[]> Items() => basket.PerformRead(state => state.Items.ToArray());
}

public interface IAlarmGrain : IGrainWithStringKey
{
    Task Set(string name, TimeSpan period);

    Task Remove(string name);

    Task<string[]> Names();

    Task<string?> LastTick();
}

[GrainType("alarm")]
public sealed class AlarmGrain : Grain, IAlarmGrain, IRemindable
{
    private string? _lastTick;

    public Task Set(string name, TimeSpan period) => this.RegisterOrUpdateReminder(name, period, period);

    public async Task Remove(string name) => await this.UnregisterReminder((await this.GetReminder(name))!);

    public async Task<string[]> Names() => [.. (await this.GetReminders()).Select(reminder => reminder.ReminderName).Order()];

    public Task<string?> LastTick() => Task.FromResult(_lastTick);

    public Task ReceiveReminder(string reminderName, TickStatus status)
    {
        _lastTick = $"{reminderName}, every {status.Period}";
        return Task.CompletedTask;
    }
}

public interface IInvoiceGrain : IGrainWithStringKey
{
    Task SetHours(int hours);

    Task<int> Amount();
}

[GenerateSerializer, Alias("Invoice")]
public sealed class Invoice
{
    [NonSerialized] private int? _rate;

    [Id(0)] public int Hours { get; set; }

    public int Amount => Hours * _rate ?? throw new InvalidOperationException("The rate is not set.");

    public void UseRate(int rate) => _rate = rate;
}

public sealed class InvoiceGrain([PersistentState("invoice")] IPersistentState<Invoice> invoice) : Grain, IInvoiceGrain
{
    public override Task OnActivateAsync(CancellationToken cancellationToken)
    {
        invoice.State.UseRate(20);
        return Task.CompletedTask;
    }

    public Task SetHours(int hours)
    {
        invoice.State.Hours = hours;
        return invoice.WriteStateAsync();
    }

    public Task<int> Amount() => Task.FromResult(invoice.State.Amount);
}
