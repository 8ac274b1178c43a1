using Orleans.Replication.Benchmarks.Storage;

namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>One state that all callers change. A change returns the number of changes, once that is durable.</summary>
internal interface IHotGrain : IGrainWithStringKey
{
    /// <summary>Gives the state its size: the bytes of an account, or the seats of a concert.</summary>
    Task Open(int size);

    /// <summary>Returns the number of changes in the store.</summary>
    ValueTask<long> CountStored();
}

internal interface IHotAccount : IHotGrain
{
    ValueTask<long> Deposit(int amount);
}

internal interface IHotConcert : IHotGrain
{
    ValueTask<long> Book(string seat, string customer);
}

[Replicated, GrainType("single-bytes")]
internal sealed class SingleAccountGrain([ReplicatedState("hot")] IReplicatedState<Account> state)
    : Grain, IHotAccount
{
    public async Task Open(int size) => await state.ApplyAsync(s => s.Open(size));

    public ValueTask<long> Deposit(int amount) => state.ApplyAsync(s => s.Deposit(amount));

    public ValueTask<long> CountStored() => state.ReadAsync(s => s.Balance);
}

[Replicated, GrainType("single-seats")]
internal sealed class SingleConcertGrain([ReplicatedState("hot")] IReplicatedState<Concert> state)
    : Grain, IHotConcert
{
    public async Task Open(int size) => await state.ApplyAsync(s => s.Open(size));

    public ValueTask<long> Book(string seat, string customer) => state.ApplyAsync(s => s.Book(seat, customer));

    public ValueTask<long> CountStored() => state.ReadAsync(s => s.Bookings);
}

[Replicated, GrainType("batched-bytes")]
internal sealed class BatchedAccountGrain([ReplicatedState("hot")] IReplicatedState<BatchedAccount> state)
    : Grain, IHotAccount
{
    public async Task Open(int size) => await state.ApplyAsync(s => s.Open(size));

    public ValueTask<long> Deposit(int amount) => state.ApplyAsync(s => s.Deposit(amount));

    public ValueTask<long> CountStored() => state.ReadAsync(s => s.Balance);
}

[Replicated, GrainType("batched-seats")]
internal sealed class BatchedConcertGrain([ReplicatedState("hot")] IReplicatedState<BatchedConcert> state)
    : Grain, IHotConcert
{
    public async Task Open(int size) => await state.ApplyAsync(s => s.Open(size));

    public ValueTask<long> Book(string seat, string customer) => state.ApplyAsync(s => s.Book(seat, customer));

    public ValueTask<long> CountStored() => state.ReadAsync(s => s.Bookings);
}
