using Microsoft.Extensions.DependencyInjection;
using Orleans.Core.Internal;
using Orleans.Hosting;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Tests.Providers.Transactions;

/// <summary>Orleans' transactions on the storage.</summary>
public sealed class TransactionsInSilosTests
{
    private static readonly string[] Accounts = ["Ада", "Bob", "Eve"];

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_transaction_on_two_grains_is_applied_completely_or_not_at_all_and_survives_a_restart()
    {
        await using var cluster = await TestSilos.CreateAsync(1, WithTransactions);
        await Account(cluster, 0, "Ада").AddAsync(100);
        await cluster.Grains(0).GetGrain<ITransferGrain>(0).MoveAsync("Ада", "Bob", 30);
        await Assert.ThrowsAnyAsync<OrleansTransactionException>(() => cluster.Grains(0).GetGrain<ITransferGrain>(0).MoveAsync("Ада", "Bob", 71));
        await cluster.RestartAsync(0);
        Assert.Equal(70, await Account(cluster, 0, "Ада").GetAsync());
        Assert.Equal(30, await Account(cluster, 0, "Bob").GetAsync());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Concurrent_transfers_from_all_silos_keep_the_sum()
    {
        await using var cluster = await TestSilos.CreateAsync(3, WithTransactions);
        foreach (var account in Accounts)
            await DepositAsync(Account(cluster, 0, account), 100);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(silo => TransferAroundAsync(cluster, silo)));

        var sum = 0;
        foreach (var account in Accounts)
            sum += await ReadAsync(Account(cluster, 1, account));
        Assert.Equal(300, sum);
    }

    [Fact]
    public async Task An_activation_on_grain_storage_refuses_the_write_of_a_former_one()
    {
        await using var cluster = await TestSilos.CreateAsync(1, silo => silo.UseTransactions().AddRaftGrainStorageAsDefault());
        var (account, stop) = (Account(cluster, 0, "Ада"), TestContext.Current.CancellationToken);
        var storage = cluster.Services(0).GetRequiredService<IGrainStorage>();
        var former = new GrainState<TransactionalStateRecord<Vault>>(new() { CommittedState = new() { Amount = 7 } });
        await storage.WriteStateAsync("balance", account.GetGrainId(), former, stop);

        // This call activates the grain without a transaction.
        await account.AsReference<IGrainManagementExtension>().DeactivateOnIdle();

        await Assert.ThrowsAsync<InconsistentStateException>(() => storage.WriteStateAsync("balance", account.GetGrainId(), former, stop));
        Assert.Equal(7, await account.GetAsync());
    }

    /// <summary>If an activation ended while it still writes, the next one would meet a conflict, and Orleans would end it while a call runs on it, which then waits for 30 s.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task Grains_that_are_deactivated_immediately_after_a_commit_answer_the_next_call()
    {
        await using var cluster = await TestSilos.CreateAsync(
            1, silo => WithTransactions(silo.AddIncomingGrainCallFilter<DeactivationAfterCommit>()));
        await Account(cluster, 0, "Ада").AddAsync(100);
        for (var i = 1; i <= 20; i++)
        {
            await cluster.Grains(0).GetGrain<ITransferGrain>(0).MoveAsync("Ада", "Bob", 1);
            Assert.Equal((100 - i, i), (await Account(cluster, 0, "Ада").GetAsync(), await Account(cluster, 0, "Bob").GetAsync()));
        }
    }

    private static IAccountGrain Account(TestSilos cluster, int silo, string name) => cluster.Grains(silo).GetGrain<IAccountGrain>(name);

    private static async Task TransferAroundAsync(TestSilos cluster, int silo)
    {
        var grain = cluster.Grains(silo).GetGrain<ITransferGrain>(0);
        for (var i = silo; i < silo + 6; i++)
            await TryAsync(() => grain.MoveAsync(Accounts[i % 3], Accounts[(i + 1) % 3], 1 + (i % 5)));
    }

    // Transactions that meet may abort one another; which of them happened is for a later read to say.
    private static async Task<bool> TryAsync(Func<Task> transaction)
    {
        try
        {
            await transaction();
            return true;
        }
        catch (Exception error) when (error is OrleansTransactionException or TimeoutException)
        {
            return false;
        }
    }

    private static async Task<int> ReadAsync(IAccountGrain account)
    {
        var value = 0;
        await Wait.UntilAsync("the balance is read", () => TryAsync(async () => value = await account.GetAsync()));
        return value;
    }

    private static Task DepositAsync(IAccountGrain account, int amount) => Wait.UntilAsync("the deposit is made", async () =>
    {
        if (await ReadAsync(account) == amount)
            return true;
        await TryAsync(() => account.AddAsync(amount));
        return false;
    });

    private static void WithTransactions(ISiloBuilder silo) => silo.UseTransactions().AddRaftTransactionalStateStorageAsDefault();

    /// <summary>Ends the activation that manages a transaction when the transaction is committed, before the caller knows of it.</summary>
    private sealed class DeactivationAfterCommit : IIncomingGrainCallFilter
    {
        public async Task Invoke(IIncomingGrainCallContext context)
        {
            await context.Invoke();
            if (context.MethodName == nameof(ITransactionManager.PrepareAndCommit))
                context.TargetContext!.Deactivate(new(DeactivationReasonCode.ApplicationRequested, "The test ends it."));
        }
    }
}
