using System.Security.Cryptography;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.EventSourcing;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>A grain that stores one large text. There is a class for each kind of data.</summary>
public interface IHoard : IGrainWithStringKey
{
    Task Add();

    Task Clear();

    /// <summary>Returns the length of the text.</summary>
    Task<int> Measure();
}

public interface IJournalHoard : IHoard
{
    Task AddEmpty(int count);

    Task AddUnconfirmed();

    Task AddAndClear();

    Task<int> Count();
}

internal static class Hoards
{
    public const int Length = 128 << 10;

    public static string Draw() => Convert.ToBase64String(RandomNumberGenerator.GetBytes(Length / 4 * 3)).Replace('+', '-');
}

public sealed class StoredHoardGrain([PersistentState("text", "plain")] IPersistentState<Note> stored) : Grain, IHoard
{
    public Task Add()
    {
        stored.State.Text = Hoards.Draw();
        return stored.WriteStateAsync();
    }

    public Task Clear() => stored.ClearStateAsync();

    public Task<int> Measure() => Task.FromResult(stored.State.Text.Length);
}

public sealed class ReplicatedHoardGrain([ReplicatedState("text")] IReplicatedState<Note> state) : Grain, IHoard
{
    public async Task Add() => await state.WriteAsync(new Note { Text = Hoards.Draw() });

    public async Task Clear() => await state.ClearAsync();

    public async Task<int> Measure() => (await state.ReadAsync()).Text.Length;
}

public sealed class DictionaryHoardGrain([ReplicatedState("text")] IReplicatedDictionary<int, string> items) : Grain, IHoard
{
    public async Task Add() => await items.SetManyAsync(Hoards.Draw().Chunk(8 << 10).Index().ToDictionary(
        part => part.Index, part => new string(part.Item)));

    public async Task Clear() => await items.ClearAsync();

    public async Task<int> Measure() => await items.EnumerateAsync().Select(item => item.Value.Length).SumAsync();
}

public sealed class QueueHoardGrain([ReplicatedState("text")] IReplicatedQueue<string> queue) : Grain, IHoard
{
    public async Task Add() => await queue.EnqueueAsync(Hoards.Draw());

    public async Task Clear() => await queue.TryDequeueAsync();

    public async Task<int> Measure() => (await queue.TryPeekAsync())?.Value.Length ?? 0;
}

[LogConsistencyProvider(ProviderName = "events")]
public sealed class JournalHoardGrain : JournaledGrain<Note, Note>, IJournalHoard
{
    private readonly TaskCompletionSource _refused = new();

    public Task Add()
    {
        RaiseEvent(new Note { Text = Hoards.Draw() });
        return ConfirmEvents();
    }

    public Task AddEmpty(int count)
    {
        RaiseEvents(Enumerable.Repeat(new Note(), count));
        return ConfirmEvents();
    }

    public Task AddUnconfirmed()
    {
        RaiseEvent(new Note());
        return _refused.Task;
    }

    public async Task AddAndClear()
    {
        await AddUnconfirmed();
        await Clear();
    }

    public Task Clear() => ClearLogAsync();

    public Task<int> Count() => Task.FromResult(Version);

    public Task<int> Measure() => Task.FromResult(State.Text.Length);

    protected override void OnConnectionIssue(ConnectionIssue issue) => _refused.TrySetResult();
}

public sealed class DurableHoardGrain([FromKeyedServices("text")] IDurableValue<string> text) : DurableGrain, IHoard
{
    public async Task Add()
    {
        text.Value = Hoards.Draw();
        await WriteStateAsync();
    }

    public async Task Clear() => await ServiceProvider.GetRequiredService<IJournaledStateManager>().DeleteStateAsync(CancellationToken.None);

    public Task<int> Measure() => Task.FromResult(text.Value?.Length ?? 0);
}

public abstract class TransactionsHoard(ITransactionalState<Note> state, ITransactionClient client) : Grain, IHoard
{
    public Task Add() => SetAsync(Hoards.Draw());

    public Task Clear() => SetAsync("");

    public async Task<int> Measure()
    {
        var length = 0;
        await client.RunTransaction(TransactionOption.Create, async () => length = await state.PerformRead(note => note.Text.Length));
        return length;
    }

    private Task SetAsync(string text) => client.RunTransaction(TransactionOption.Create, () => state.PerformUpdate(note => note.Text = text));
}

[Reentrant]
public sealed class TransactionalHoardGrain([TransactionalState("text")] ITransactionalState<Note> state, ITransactionClient client)
    : TransactionsHoard(state, client);

[Reentrant]
public sealed class StoredTransactionalHoardGrain(
    [TransactionalState("text", "plain")] ITransactionalState<Note> state, ITransactionClient client) : TransactionsHoard(state, client);
