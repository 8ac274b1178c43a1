using System.Collections.Immutable;
using System.Text.Json.Serialization;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Runtime;
using Orleans.Streams;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Cli.Tests.Sql;

// Only the silos of SerializerTests have the providers of these grains.
[GenerateSerializer]
public sealed record Coins(int Gold);

[GenerateSerializer]
public sealed record Gem(string Name, Status Status);

[GenerateSerializer]
public sealed record Blank;

[GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
[JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
public union Reward(Coins, Gem, int);

public union Prize(Coins, Blank, int, string);

[GenerateSerializer, JsonPolymorphic(TypeDiscriminatorPropertyName = "kind")]
[JsonDerivedType(typeof(Sword), "sword"), JsonDerivedType(typeof(Axe), "axe")]
public abstract record Weapon;

[GenerateSerializer]
public sealed record Sword(int Damage) : Weapon;

[GenerateSerializer]
public sealed record Axe(int Damage) : Weapon;

[GenerateSerializer]
public sealed record Player
{
    [Id(0), JsonPropertyName("nick")] public string? Name { get; init; }

    [Id(1)] public int Level { get; init; }

    [Id(2)] public Reward Reward { get; init; }

    [Id(3)] public Weapon? Weapon { get; init; }

    [Id(4)] public IReadOnlyList<Coins>? Purses { get; init; }

    [Id(5), JsonIgnore(Condition = JsonIgnoreCondition.Never)] public List<string> Tags { get; init; } = [];
}

[GenerateSerializer]
public sealed class Tally
{
    [Id(0)] public int Gold { get; set; }

    public void Apply(Coins coins) => Gold += coins.Gold;
}

public sealed class Stock
{
    public ImmutableDictionary<string, int>? Counts { get; set; }

    public Dictionary<Coins, int>? ByCoins { get; set; }
}

[JsonSerializable(typeof(Player))]
internal sealed partial class PlayerContext : JsonSerializerContext;

public interface IPlayerGrain : IHolder<Player>, IGrainWithStringKey
{
    Task<Player> Load();

    Task LevelUp();
}

public sealed class PlayerGrain : Holder<Player>, IPlayerGrain
{
    private readonly IPersistentState<Player> _state;

    public PlayerGrain([PersistentState("player", SerializerTests.Provider)] IPersistentState<Player> state)
        : base(state) => _state = state;

    public async Task<Player> Load()
    {
        await _state.ReadStateAsync();
        return _state.State;
    }

    public async Task LevelUp()
    {
        var player = await Load();
        await Put(player with { Level = player.Level + 1 });
    }
}

public interface IStockGrain : IGrainWithStringKey;

public sealed class StockGrain([PersistentState("stock", SerializerTests.Provider)] IPersistentState<Stock> state) : Grain, IStockGrain
{
    public object State => state;
}

public interface IJournalGrain : IGrainWithStringKey
{
    Task<int> Add(int gold);
}

[LogConsistencyProvider(ProviderName = SerializerTests.Provider)]
public sealed class JournalGrain : JournaledGrain<Tally, Coins>, IJournalGrain
{
    public async Task<int> Add(int gold)
    {
        RaiseEvent(new Coins(gold));
        await ConfirmEvents();
        return State.Gold;
    }
}

public interface IUntypedJournalGrain : IGrainWithStringKey
{
    Task<int> Add(int gold);
}

[LogConsistencyProvider(ProviderName = SerializerTests.Provider)]
public sealed class UntypedJournalGrain : JournaledGrain<Tally>, IUntypedJournalGrain
{
    public async Task<int> Add(int gold)
    {
        RaiseEvent(new Coins(gold));
        await ConfirmEvents();
        return State.Gold;
    }
}

public interface IBankGrain : IGrainWithStringKey
{
    [Transaction(TransactionOption.Create)]
    Task<int> Add(int gold);
}

public sealed class BankGrain(
    [TransactionalState("first", SerializerTests.Provider)] ITransactionalState<Tally> first,
    [TransactionalState("second", SerializerTests.Provider)] ITransactionalState<Tally> second) : Grain, IBankGrain
{
    public async Task<int> Add(int gold) =>
        await first.PerformUpdate(tally => tally.Gold += gold) + await second.PerformUpdate(tally => tally.Gold += gold);
}

public interface IListenerGrain : IGrainWithStringKey
{
    Task Subscribe();

    Task<int> CountSubscriptions();
}

public sealed class ListenerGrain : Grain, IListenerGrain
{
    private IAsyncStream<int> Stream => this.GetStreamProvider(SerializerTests.Provider).GetStream<int>("news", "all");

    public async Task Subscribe()
    {
        await Stream.SubscribeAsync((_, _) => Task.CompletedTask);
        await Stream.OnNextAsync(1);
    }

    public async Task<int> CountSubscriptions() => (await Stream.GetAllSubscriptionHandles()).Count;
}
