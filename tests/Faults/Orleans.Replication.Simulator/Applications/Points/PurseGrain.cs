namespace Orleans.Replication.Simulator.Applications;

[GenerateSerializer, Alias("Purse")]
internal sealed class Purse
{
    [Id(0)] public long Cents { get; set; }

    [Operation]
    public bool Add(long cents)
    {
        if (Cents + cents < 0)
            return false;
        Cents += cents;
        return true;
    }
}

internal interface IPurse : IGrainWithStringKey
{
    /// <param name="lost">The cents that a bad release loses on the way.</param>
    Task<bool> Transfer(int id, string to, long cents, long lost, TimeSpan keepId);

    Task<bool> Add(long cents);

    Task<long> Balance();
}

/// <summary>The transfer of docs/build/transfers.md, with one reason for a refusal.</summary>
internal sealed class PurseGrain(
    [ReplicatedState("account")] IReplicatedState<Purse> account,
    [ReplicatedState("outcomes")] IReplicatedDictionary<int, bool> outcomes,
    IReplicationGroup bank) : Grain, IPurse
{
    public async Task<bool> Transfer(int id, string to, long cents, long lost, TimeSpan keepId)
    {
        var target = bank.ReferenceOf<Purse>(GrainFactory.GetGrain<IPurse>(to));
        var paid = -cents;
        var received = cents - lost;
        var result = await bank.TransactAsync(new GroupTransaction()
            .Require(outcomes.Reference, id, version: 0)
            .ApplyOrCancel(account.Reference, purse => purse.Add(paid))
            .Apply(target, purse => purse.Add(received), out _)
            .Set(outcomes.Reference, id, true, keepId));
        if (result.Committed)
            return true;
        await outcomes.TryAddAsync(id, false, keepId);
        return await outcomes.TryGetValueAsync(id) is { Value: true };
    }

    public async Task<bool> Add(long cents) => await account.ApplyAsync(purse => purse.Add(cents));

    public async Task<long> Balance() => await account.ReadAsync(purse => purse.Cents);
}
