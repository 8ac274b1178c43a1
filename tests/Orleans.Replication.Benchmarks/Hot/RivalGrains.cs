using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Storage;

namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>
/// Batches by hand: all changes that arrive during a write share the next one. Its key names one of the
/// <see cref="RivalStores"/>. It does not undo the changes of a failed write, as a real grain would have to.
/// </summary>
internal abstract class RivalGrain<TState> : Grain
    where TState : new()
{
    private const string StateName = "hot";

    private readonly GrainState<TState> _stored = new(new());
    private Task _last = Task.CompletedTask;

    /// <summary>The write that has not begun yet.</summary>
    private Task? _next;

    protected TState State => _stored.State!;

    private string Store => this.GetPrimaryKeyString();

    private IGrainStorage Provider => ServiceProvider.GetRequiredKeyedService<IGrainStorage>(Store);

    protected async Task<TState> ReadStoredAsync()
    {
        var copy = new GrainState<TState>(new());
        await Provider.ReadStateAsync(StateName, this.GetGrainId(), copy);
        return copy.State!;
    }

    protected Task SaveAsync()
    {
        _next ??= WriteAfterAsync(_last);
        _last = _next;
        return _next;
    }

    private async Task WriteAfterAsync(Task former)
    {
        await former;
        await Task.Yield();
        _next = null;
        await Provider.WriteStateAsync(StateName, this.GetGrainId(), _stored);
        if (Store == RivalStores.Replicated)
            await ServiceProvider.GetRequiredKeyedService<ReplicaBarrier>(Store).WaitAsync();
    }
}

[Reentrant, GrainType("rival-bytes")]
internal sealed class RivalAccountGrain : RivalGrain<Account>, IHotAccount
{
    public Task Open(int size)
    {
        State.Open(size);
        return SaveAsync();
    }

    public async ValueTask<long> Deposit(int amount)
    {
        var balance = State.Deposit(amount);
        await SaveAsync();
        return balance;
    }

    public async ValueTask<long> CountStored() => (await ReadStoredAsync()).Balance;
}

[Reentrant, GrainType("rival-seats")]
internal sealed class RivalConcertGrain : RivalGrain<Concert>, IHotConcert
{
    public Task Open(int size)
    {
        State.Open(size);
        return SaveAsync();
    }

    public async ValueTask<long> Book(string seat, string customer)
    {
        var bookings = State.Book(seat, customer);
        await SaveAsync();
        return bookings;
    }

    public async ValueTask<long> CountStored() => (await ReadStoredAsync()).Bookings;
}
