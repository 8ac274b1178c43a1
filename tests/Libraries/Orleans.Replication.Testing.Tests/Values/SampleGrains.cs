using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Testing.Tests.Values;

/// <summary>Keeps a <see cref="Sample"/> in one kind of data. Only seeds and texts travel, so only that kind serializes it.</summary>
public interface ISampleGrain : IGrainWithIntegerKey
{
    Task Write(int seed);

    Task<string> Read();
}

public sealed class StoredSample([PersistentState("sample")] IPersistentState<Sample> state) : Grain, ISampleGrain
{
    public Task Write(int seed)
    {
        state.State = Sample.Of(seed);
        return state.WriteStateAsync();
    }

    public Task<string> Read() => Task.FromResult($"{state.State}");
}

public sealed class WrittenSample([ReplicatedState("sample")] IReplicatedState<Sample> state) : Grain, ISampleGrain
{
    public async Task Write(int seed) => await state.WriteAsync(Sample.Of(seed));

    public async Task<string> Read() => $"{await state.ReadAsync()}";
}

public sealed class AppliedSample([ReplicatedState("sample")] IReplicatedState<Sample> state) : Grain, ISampleGrain
{
    public async Task Write(int seed) => await state.ApplyAsync(sample => sample.Become(seed));

    public async Task<string> Read() => $"{await state.ReadAsync()}";
}

public sealed class ItemSample([ReplicatedState("samples")] IReplicatedDictionary<int, Sample> items) : Grain, ISampleGrain
{
    public async Task Write(int seed) => await items.SetAsync(0, Sample.Of(seed));

    public async Task<string> Read() => $"{(await items.TryGetValueAsync(0))?.Value}";
}

public sealed class QueuedSample([ReplicatedState("samples")] IReplicatedQueue<Sample> queue) : Grain, ISampleGrain
{
    public async Task Write(int seed) => await queue.EnqueueAsync(Sample.Of(seed));

    public async Task<string> Read()
    {
        var last = "";
        while (await queue.TryDequeueAsync() is { } item)
            last = $"{item.Value}";
        return last;
    }
}

/// <summary>Raises another event before each one. That must not stay if the second is refused.</summary>
[LogConsistencyProvider(ProviderName = "Default")]
public sealed class JournaledSample : JournaledGrain<List<string>, Sample>, ISampleGrain
{
    public async Task Write(int seed)
    {
        var events = ((int[])[3_000, seed]).Select(Sample.Of);
        try
        {
            RaiseEvents(seed % 2 == 0 ? events : events.ToList());
        }
        finally
        {
            await ConfirmEvents();
        }
    }

    public Task<string> Read() => Task.FromResult(State[^1]);

    protected override void TransitionState(List<string> state, Sample @event) => state.Add($"{@event}");
}

public sealed class TransactionalSample(
    [TransactionalState("sample")] ITransactionalState<Sample> state, ITransactionClient transactions) : Grain, ISampleGrain
{
    public Task Write(int seed) =>
        transactions.RunTransaction(TransactionOption.Create, () => state.PerformUpdate(sample => sample.Become(seed)));

    public async Task<string> Read()
    {
        var text = "";
        await transactions.RunTransaction(TransactionOption.Create, async () => text = await state.PerformRead(sample => $"{sample}"));
        return text;
    }
}
