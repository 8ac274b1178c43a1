using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.EventSourcing;
using Orleans.GrainDirectory;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Grain storage. After a failed write, the copy in memory is read again.</summary>
internal abstract class StorageGrain(IPersistentState<Numbers> state) : Grain, INumbers
{
    private bool _isDirty;

    public virtual async Task<Receipt> Add(int number)
    {
        if (_isDirty)
            await state.ReadStateAsync();
        _isDirty = true;
        state.State.All.Add(number);
        await state.WriteStateAsync();
        _isDirty = false;
        return new(long.TryParse(state.Etag, out var version) ? version : 0);
    }

    public virtual async Task<int[]> Read()
    {
        await state.ReadStateAsync();
        return [.. state.State.All];
    }
}

[GrainDirectory(Settings.Directory)]
internal sealed class StoredGrain([PersistentState("stored")] IPersistentState<Numbers> state) : StorageGrain(state)
{
    public override async Task<Receipt> Add(int number)
    {
        if (number % 11 == 0)
            DeactivateOnIdle();
        var token = this.GetFencingToken();
        return await base.Add(number) with { Token = token };
    }
}

/// <summary>Also writes a draft, and clears it before the next number is added. That draft must not return.</summary>
[PlaceWithState]
internal sealed class PlacedGrain(
    [PersistentState("placed")] IPersistentState<Numbers> state, [PersistentState("draft")] IPersistentState<Numbers> draft)
    : StorageGrain(state)
{
    public override async Task<Receipt> Add(int number)
    {
        await draft.ReadStateAsync();
        draft.State = new() { All = [number] };
        await (draft.RecordExists ? draft.ClearStateAsync() : draft.WriteStateAsync());
        return await base.Add(number);
    }

    public override async Task<int[]> Read()
    {
        var numbers = await base.Read();
        await draft.ReadStateAsync();
        return draft is { RecordExists: true, State.All: [var drafted] } && drafted < numbers.LastOrDefault()
            ? [.. numbers, Complaints.NotCleared]
            : numbers;
    }
}

[LogConsistencyProvider(ProviderName = "Default")]
internal class LedgerGrain : JournaledGrain<Numbers, Added>, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        if (number % 3 != 0 || !await RaiseConditionalEvent(new Added(number)))
            RaiseEvent(new Added(number));
        await ConfirmEvents();
        return default;
    }

    public async Task<int[]> Read()
    {
        await RefreshNow();
        return Version % 4 == 0 ? [.. (await RetrieveConfirmedEvents(0, Version)).Select(added => added.Number)] : [.. State.All];
    }

    protected override void TransitionState(Numbers state, Added @event) => state.All.Add(@event.Number);
}

/// <summary>One journal, with an activation on each silo.</summary>
[Replicated, LogConsistencyProvider(ProviderName = "Default")]
internal sealed class SharedLedgerGrain : LedgerGrain;

internal sealed class NotebookGrain([FromKeyedServices("numbers")] IDurableList<int> list) : DurableGrain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        try
        {
            list.Add(number);
            await WriteStateAsync();
            return default;
        }
        catch
        {
            DeactivateOnIdle();
            throw;
        }
    }

    public Task<int[]> Read() => Task.FromResult(list.ToArray());
}

/// <summary>Has a reminder for each number, and one that is removed and added in turn.</summary>
internal sealed class RemindedGrain : Grain, INumbers, IRemindable
{
    private const string Passing = "passing";

    public async Task<Receipt> Add(int number)
    {
        var day = TimeSpan.FromDays(1);
        await (await this.GetReminder(Passing) is { } passing
            ? this.UnregisterReminder(passing)
            : this.RegisterOrUpdateReminder(Passing, Seconds(1), day));
        await this.RegisterOrUpdateReminder($"{number}", day, day);
        return default;
    }

    public async Task<int[]> Read() =>
    [
        .. (await this.GetReminders()).Where(reminder => reminder.ReminderName != Passing)
            .Select(reminder => int.Parse(reminder.ReminderName, CultureInfo.InvariantCulture)).Order(),
    ];

    public Task ReceiveReminder(string reminderName, TickStatus status) => Task.CompletedTask;
}

internal interface IHalf : IGrainWithStringKey
{
    [Transaction(TransactionOption.Join)]
    Task Add(int number);

    [Transaction(TransactionOption.Join)]
    Task<int[]> Read();
}

[Reentrant]
internal sealed class HalfGrain([TransactionalState("numbers")] ITransactionalState<Numbers> state) : Grain, IHalf
{
    public Task Add(int number) => state.PerformUpdate(numbers => numbers.All.Add(number));

    public Task<int[]> Read() => state.PerformRead(numbers => numbers.All.ToArray());
}

/// <summary>Writes each number into two grains, in one transaction of Orleans.</summary>
internal sealed class PairGrain(ITransactionClient transactions) : Grain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        await transactions.RunTransaction(TransactionOption.Create, async () =>
        {
            await Half("left").Add(number);
            await Half("right").Add(number);
        });
        return default;
    }

    public async Task<int[]> Read()
    {
        int[] left = [], right = [];
        await transactions.RunTransaction(
            TransactionOption.Create, async () => { (left, right) = (await Half("left").Read(), await Half("right").Read()); });
        return left.SequenceEqual(right) ? left : [.. left, Complaints.HalfTransaction];
    }

    private IHalf Half(string side) => GrainFactory.GetGrain<IHalf>($"{this.GetPrimaryKeyString()}-{side}");
}
