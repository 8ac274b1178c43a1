using Orleans;
using Orleans.Replication;

// Obsolete: release 1 still uses the member that release 2 removes.
#pragma warning disable CS0618

namespace UpgradeSilo;

/// <summary>Release 2 adds <c>Owner</c>, and removes <c>Pin</c>.</summary>
[GenerateSerializer, Alias("Upgrades.Wallet")]
public sealed class Wallet
{
    [Id(0)]
    public int Balance { get; set; }

#if VERSION_2
    [Id(2)]
    public string? Owner { get; set; }
#else
    [Id(1), Obsolete("Release 2 removes it.")]
    public string? Pin { get; set; }
#endif

    /// <summary>Opens a wallet with 100, charges 50, and returns what has happened, such as "done 50 ann".</summary>
    /// <param name="state">A state that does not exist.</param>
    /// <param name="use">The new member that the call uses, if any: "owner" or "discount".</param>
    /// <param name="byMethod">False to send the operation as a class.</param>
    public static async Task<string> OpenAndChargeAsync(IReplicatedState<Wallet> state, string use, bool byMethod)
    {
#if VERSION_2
        await state.WriteAsync(new() { Balance = 100, Owner = use == "owner" ? "ann" : null }, expectedVersion: 0);
        var charge = new Charge { Amount = 50, Discount = use == "discount" ? 20 : 0 };
#else
        await state.WriteAsync(new() { Balance = 100, Pin = use }, expectedVersion: 0);
        var charge = new Charge { Amount = 50 };
#endif
        var outcome = "done";
        try
        {
            await (byMethod ? state.ApplyAsync(wallet => wallet.Pay(charge)) : state.ApplyAsync(charge));
        }
        catch (OperationNotYetAvailableException)
        {
            outcome = "refused";
        }

#if VERSION_2
        return await state.ReadAsync(wallet => $"{outcome} {wallet.Balance} {wallet.Owner}".TrimEnd());
#else
        return await state.ReadAsync(wallet => $"{outcome} {wallet.Balance}");
#endif
    }

    [Operation]
    public int Pay(Charge charge) => Balance -= charge.Due;
}

/// <summary>Release 2 adds <c>Discount</c>.</summary>
[GenerateSerializer, Immutable, Alias("Upgrades.Charge")]
public sealed record Charge : IReplicatedOperation<Wallet, int>
{
    [Id(0)]
    public int Amount { get; init; }

#if VERSION_2
    [Id(1)]
    public int Discount { get; init; }

    public int Due => Amount - Discount;
#else
    public int Due => Amount;
#endif

    public OperationResult<Wallet, int> Apply(Wallet state, in OperationContext context) => (state, state.Pay(this));
}
