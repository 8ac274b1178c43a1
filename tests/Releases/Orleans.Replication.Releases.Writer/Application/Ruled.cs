#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4
using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

// The stored data contains the names of these types, grains and indexes. Do not change them.

/// <summary>
/// The data in the folder <c>ruled/</c>, from format 5 on: indexes, rules of expiry, a read lease, and notes of members.
/// The silos were killed while a state waited for its expiry, and a change waited for the lease.
/// </summary>
internal sealed class Ruled(IServiceProvider services)
{
    /// <summary>The key of the draft whose period had begun at the kill.</summary>
    public const string Waiting = "waiting";

    /// <summary>The value of <see cref="Flag"/>. Its change was announced, but never made.</summary>
    public const string Acknowledged = "acknowledged";

    public static readonly TimeSpan DraftPeriod = TimeSpan.FromSeconds(10);

    public static readonly StateIndex<Customer, string> ByTag = new("tag", "customer", "stored", one => one.Tags);

    public static readonly StateIndex<Customer, (string, int)> ByCityAndPoints =
        new("city-points", "customer", "stored", one => (one.City, one.Points));

    public static readonly StateIndex<Customer, int> ByPoints = new("points", "customer", "replicated", one => one.Points);

    public static readonly StateIndex<Customer, (int, string)> ByPointsAndCity =
        new("points-city", "customer", "replicated", one => (one.Points, one.City));

    /// <summary>The keys of the drafts that had expired before the kill.</summary>
    public static IReadOnlyList<string> Expired { get; } = ["first", "second", "third"];

    public static IReadOnlyDictionary<string, Customer> Customers { get; } = new Dictionary<string, Customer>
    {
        ["ann"] = new("Oslo", 7, ["new", "gold"]),
        ["bob"] = new("Oslo", -3, ["gold"]),
        ["cem"] = new("İzmir", 7, []),
        ["dee"] = new("Os", 300, ["new"]),
    };

    public IStateIndexes Indexes => services.GetRequiredService<IStateIndexes>();

    public IFlagGrain Flag => Grains.GetGrain<IFlagGrain>("flag");

    public IGoodsGrain Goods => Grains.GetGrain<IGoodsGrain>("tea");

    private IGrainFactory Grains => services.GetRequiredService<IGrainFactory>();

    public static void AddRules(ISiloBuilder silo) => silo
        .AddStateIndex(ByTag).AddStateIndex(ByCityAndPoints).AddStateIndex(ByPoints).AddStateIndex(ByPointsAndCity)
        .ExpireState<DraftGrain>("draft", DraftPeriod).ExpireState<DraftGrain>("copy", TimeSpan.FromDays(1));

    public ICustomerGrain Customer(string key) => Grains.GetGrain<ICustomerGrain>(key);

    public IDraftGrain Draft(string key) => Grains.GetGrain<IDraftGrain>(key);

    /// <summary>Returns the records of a table in this silo's replica of the group <c>default</c>.</summary>
    public List<ReadOnlyMemory<byte>> RecordsOf(string table) =>
    [
        .. services.GetRequiredService<IReplicationHost>().GetGroup("default").GetReader(table).Scan(default)
            .Select(row => row.Value.Value),
    ];
}

[GenerateSerializer, Alias("customer-state")]
public sealed record Customer(string City, int Points, string[] Tags);

public interface ICustomerGrain : IGrainWithStringKey
{
    Task Write(Customer customer);

    Task<Customer[]> ReadBoth();
}

/// <summary>Has the same value in the grain storage of a shard set, and in a replicated state.</summary>
[GrainType("customer")]
public sealed class CustomerGrain(
    [PersistentState("stored", Silos.Set)] IPersistentState<Customer> stored,
    [ReplicatedState("replicated")] IReplicatedState<Customer> replicated) : Grain, ICustomerGrain
{
    public async Task Write(Customer customer)
    {
        stored.State = customer;
        await stored.WriteStateAsync();
        await replicated.OverwriteAsync(customer);
    }

    public async Task<Customer[]> ReadBoth() => [stored.State, await replicated.ReadAsync()];
}

public interface IDraftGrain : IGrainWithStringKey
{
    Task Write();

    Task<bool> HasDraft();

    Task<string> ReadCopy();
}

/// <summary>Its draft expires after seconds, and its copy after a day.</summary>
[GrainType("draft")]
public sealed class DraftGrain(
    [PersistentState("draft", "plain")] IPersistentState<Note> draft,
    [ReplicatedState("copy")] IReplicatedState<string> copy) : Grain, IDraftGrain
{
    public async Task Write()
    {
        await copy.OverwriteAsync(draft.State.Text = this.GetPrimaryKeyString());
        await draft.WriteStateAsync();
    }

    public async Task<bool> HasDraft()
    {
        await draft.ReadStateAsync();
        return draft.RecordExists;
    }

    public async Task<string> ReadCopy() => await copy.ReadAsync();
}

public interface IFlagGrain : IGrainWithStringKey
{
    Task Write(string value);

    Task<string> Read();
}

[Replicated, GrainType("flag")]
public sealed class FlagGrain([ReplicatedState("flag", ReadLease = "00:00:02")] IReplicatedState<string> flag)
    : Grain, IFlagGrain
{
    public async Task Write(string value) => await flag.OverwriteAsync(value);

    public async Task<string> Read() => await flag.ReadAsync();
}

public interface IGoodsGrain : IGrainWithStringKey
{
    Task Write(Goods goods);

    Task<T> ReadAs<T>();
}

[GenerateSerializer, Alias("goods-state")]
public sealed record Goods(int Available, int Sold);

/// <summary>Reads its state with any class, as a later build of the application would.</summary>
[GrainType("goods")]
public sealed class GoodsGrain(IReplicationGroup group) : Grain, IGoodsGrain
{
    public async Task Write(Goods goods) => await StateAs<Goods>().OverwriteAsync(goods);

    public async Task<T> ReadAs<T>() => await StateAs<T>().ReadAsync();

    private IReplicatedState<T> StateAs<T>() => group.GetState(new StateReference<T>(this.GetGrainId(), "stock"));
}
#endif
