using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Nemesis.Silo.Storage;

/// <summary>
/// The counters of <c>--money true</c>. A number is an account, and adding to <c>1~2</c> is an Orleans transaction from account 1
/// to account 2. Any other key is a wallet, as in the manual.
/// </summary>
internal sealed class Money(IServiceProvider services)
{
    private IGrainFactory Grains => services.GetRequiredService<IGrainFactory>();

    public Task<long> ReadAsync(string key) =>
        char.IsAsciiDigit(key[0])
            ? Grains.GetGrain<IAccountGrain>(key).ReadAsync()
            : Grains.GetGrain<IWalletGrain>(key).ReadAsync();

    public async Task<long> AddAsync(string key, long amount)
    {
        if (key.Split('~') is not [var from, var to])
            return await Grains.GetGrain<IWalletGrain>(key).AddAsync(amount);
        await services.GetRequiredService<ITransactionClient>().RunTransaction(TransactionOption.Create, async () =>
        {
            await Grains.GetGrain<IAccountGrain>(from).AddAsync(-amount);
            await Grains.GetGrain<IAccountGrain>(to).AddAsync(amount);
        });
        return amount;
    }
}

internal interface IWalletGrain : IGrainWithStringKey
{
    Task<long> AddAsync(long amount);

    Task<long> ReadAsync();
}

internal interface IAccountGrain : IGrainWithStringKey
{
    [Transaction(TransactionOption.Join)]
    Task AddAsync(long amount);

    [Transaction(TransactionOption.Create)]
    Task<long> ReadAsync();
}

[GrainType("wallet")]
internal sealed class WalletGrain([ReplicatedState("wallet")] IReplicatedState<Wallet> wallet) : Grain, IWalletGrain
{
    public async Task<long> AddAsync(long amount)
    {
        var balance = await ReadAsync() + amount;
        await wallet.OverwriteAsync(new() { Balance = balance });
        return balance;
    }

    public async Task<long> ReadAsync() => (await wallet.ReadAsync()).Balance;
}

[Reentrant, GrainType("account")]
internal sealed class AccountGrain([TransactionalState("balance")] ITransactionalState<Wallet> account) : Grain, IAccountGrain
{
    public Task AddAsync(long amount) => account.PerformUpdate(state => state.Balance += amount);

    public Task<long> ReadAsync() => account.PerformRead(state => state.Balance);
}

[GenerateSerializer]
internal sealed class Wallet
{
    [Id(0)] public long Balance { get; set; }
}
