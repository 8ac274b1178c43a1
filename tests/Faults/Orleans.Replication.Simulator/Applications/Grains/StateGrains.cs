using System.Globalization;
using Orleans.Replication.Recipes;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Changes a replicated state by a method, a class, an update, a conditional write and a transaction, in turn.
/// </summary>
[Replicated]
internal sealed class ReplicatedGrain([ReplicatedState("numbers")] IReplicatedState<Numbers> state, IReplicationGroup group)
    : Grain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        switch (number % 6)
        {
            case 0:
                await state.ApplyAsync(new Added(number));
                return default;
            case 1:
                await state.ApplyAsync(s => s.Add(number));
                return default;
            case 2:
                await state.UpdateAsync(before => new Numbers { All = [.. before.All, number] });
                return default;
        }

        var (numbers, version) = await state.ReadVersionedAsync();
        if (number % 6 == 3)
            return new(await state.WriteAsync(new() { All = [.. numbers.All, number] }, version));
        var transaction = new GroupTransaction().Require(state.Reference, version);
        var result = await group.TransactAsync(number % 6 == 4
            ? transaction.Apply(state.Reference, new Added(number))
            : transaction.Apply(state.Reference, s => s.Add(number)));
        return result.Committed ? new(result.Version) : throw new ReplicationUnavailableException("The state has changed.");
    }

    public async Task<int[]> Read() => await state.ReadAsync(numbers => numbers.All.ToArray());
}

internal sealed class DictionaryGrain([ReplicatedState("numbers")] IReplicatedDictionary<int, int> items) : Grain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        if (number % 5 == 0)
            return new(await items.SetAsync(number, 1, expectedVersion: 0));
        if (number % 5 == 1)
            await items.AddAsync(number, 1);
        else
            await items.ApplyAsync(new Added(number));
        return default;
    }

    public async Task<int[]> Read() =>
        [.. (await items.GetRangeAsync()).Items.SelectMany(item => Enumerable.Repeat(item.Key, item.Value))];
}

/// <summary>A dictionary that is too large for one command of an import.</summary>
internal sealed class ShelfGrain([ReplicatedState("numbers")] IReplicatedDictionary<int, string> items) : Grain, INumbers
{
    private const int Fillers = 12;

    public async Task<Receipt> Add(int number)
    {
        for (var i = await items.CountAsync(); i < Fillers; i++)
            await items.SetAsync(-1 - (int)i, new string('x', 200_000));
        return new(await items.SetAsync(number, ""));
    }

    public async Task<int[]> Read()
    {
        var numbers = await items.EnumerateAsync(ItemRange.After(0)).Select(item => item.Key).ToArrayAsync();
        return numbers.Length == 0 || (await items.ContainsKeyAsync(-1) && await items.ContainsKeyAsync(-Fillers))
            ? numbers
            : [.. numbers, Complaints.Incomplete];
    }
}

/// <summary>Passes each number through a queue into a log, with a transaction of the group.</summary>
internal sealed class QueueGrain(
    [ReplicatedState("in")] IReplicatedQueue<int> queue, [ReplicatedState("out")] IReplicatedLog<int> log, IReplicationGroup group)
    : Grain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        await DrainAsync();
        await queue.EnqueueAsync(number);
        return default;
    }

    public async Task<int[]> Read()
    {
        await DrainAsync();
        return [.. (await log.ReadAsync(0)).Select(item => item.Value)];
    }

    private async Task DrainAsync()
    {
        while (await queue.TryPeekAsync() is { } item)
        {
            await group.TransactAsync(new GroupTransaction().RequireFirst(queue.Reference, item.Offset)
                .RemoveThrough(queue.Reference, item.Offset).Enqueue(log.Reference, item.Value));
        }
    }
}

/// <summary>Takes a lock, and passes each number through a scheduler into a map.</summary>
internal sealed class RecipesGrain : Grain, INumbers
{
    public async Task<Receipt> Add(int number)
    {
        var (owner, gate) = ($"{number}", Own<ILockGrain>());
        var grant = await gate.TryAcquire(owner, Seconds(5));
        if (grant is { Token: var token })
        {
            var written = await Own<IFencedRegisterGrain<string>>().Write(token, owner);
            if (!written.Accepted && await gate.Renew(owner, token, Seconds(5)) is not null)
                await Own<IMapGrain<int>>().Set("token", Complaints.TwoHolders);
            await gate.Release(owner, token);
        }

        await Own<ISchedulerGrain>().Schedule(owner, "", maxAttempts: 1000);
        return new(grant?.Token ?? 0);
    }

    public async Task<int[]> Read()
    {
        while (await Own<ISchedulerGrain>().Claim("worker", Seconds(3)) is { } claim)
        {
            await Own<IMapGrain<int>>().Set(claim.Id, int.Parse(claim.Id, CultureInfo.InvariantCulture));
            await Own<ISchedulerGrain>().Complete(claim.Id, claim.Token, "");
        }

        return [.. (await Own<IMapGrain<int>>().GetAll()).Values.Order()];
    }

    private T Own<T>()
        where T : IGrainWithStringKey => GrainFactory.GetGrain<T>(this.GetPrimaryKeyString());
}
