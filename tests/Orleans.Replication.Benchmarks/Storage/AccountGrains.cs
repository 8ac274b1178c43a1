using Orleans.Concurrency;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>One account that all callers change.</summary>
internal interface IAccountGrain : IGrainWithIntegerKey
{
    /// <summary>Gives the state its size.</summary>
    Task Open(int bytes);

    /// <summary>Returns the new balance, once that is durable.</summary>
    ValueTask<long> Deposit(int amount);
}

/// <summary>A replicated grain, with methods as operations.</summary>
internal interface IReplicatedAccountGrain : IAccountGrain;

/// <summary>An ordinary grain, which waits for each write in turn.</summary>
internal interface IOrdinaryAccountGrain : IAccountGrain;

/// <summary>A reentrant grain. All deposits that arrive during a write share the next one.</summary>
internal interface IBatchingAccountGrain : IAccountGrain;

[GenerateSerializer, Alias("Account")]
internal sealed record Account
{
    [Id(0)]
    public long Balance { get; set; }

    [Id(1)]
    public byte[] Details { get; set; } = [];

    [Operation]
    public void Open(int bytes) => Random.Shared.NextBytes(Details = new byte[bytes]);

    [Operation]
    public long Deposit(int amount) => Balance += amount;
}

[Replicated]
internal sealed class ReplicatedAccountGrain([ReplicatedState("account")] IReplicatedState<Account> account)
    : Grain, IReplicatedAccountGrain
{
    public async Task Open(int bytes) => await account.ApplyAsync(state => state.Open(bytes));

    public ValueTask<long> Deposit(int amount) => account.ApplyAsync(state => state.Deposit(amount));
}

internal sealed class OrdinaryAccountGrain(
    [PersistentState("account", BenchSilo.BinaryStorage)] IPersistentState<Account> account)
    : Grain, IOrdinaryAccountGrain
{
    public Task Open(int bytes)
    {
        account.State.Open(bytes);
        return account.WriteStateAsync();
    }

    public async ValueTask<long> Deposit(int amount)
    {
        var balance = account.State.Deposit(amount);
        await account.WriteStateAsync();
        return balance;
    }
}

/// <remarks>It does not undo the deposits of a failed write, as a real grain would have to.</remarks>
[Reentrant]
internal sealed class BatchingAccountGrain(
    [PersistentState("account", BenchSilo.BinaryStorage)] IPersistentState<Account> account)
    : Grain, IBatchingAccountGrain
{
    private Task _last = Task.CompletedTask;

    /// <summary>The write that has not begun yet.</summary>
    private Task? _next;

    public Task Open(int bytes)
    {
        account.State.Open(bytes);
        return account.WriteStateAsync();
    }

    public async ValueTask<long> Deposit(int amount)
    {
        var balance = account.State.Deposit(amount);
        await (_next ??= _last = WriteAfterAsync(_last));
        return balance;
    }

    private async Task WriteAfterAsync(Task former)
    {
        await former;
        await Task.Yield();
        _next = null;
        await account.WriteStateAsync();
    }
}
