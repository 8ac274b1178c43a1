using System.Collections.Immutable;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization.Configuration;
using Orleans.TestingHost;

// The methods only show what has arrived. Obsolete: a member that the newer build has removed.
#pragma warning disable CA1822, CS0618

namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary>
/// A silo and a client that have the aliases of <see cref="Older"/> and <see cref="Newer"/> the other way round. So the
/// leader runs a class of one of them when the client uses the class with the same name in the other one.
/// </summary>
public sealed class TwoBuilds : IAsyncLifetime
{
    private readonly InProcessTestCluster _cluster = new InProcessTestClusterBuilder(1).AddRaftReplication()
        .ConfigureSilo((_, silo) => Name(silo.Services, typeof(Older), typeof(Newer)))
        .ConfigureClient(client => Name(client.AddRaftReplication().Services, typeof(Newer), typeof(Older)))
        .Build();

    public IReplicationGroup Caller => _cluster.Client.ServiceProvider.GetRequiredService<IReplicationGroup>();

    public async ValueTask InitializeAsync() => await _cluster.DeployAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    private static void Name(IServiceCollection services, params Type[] builds) =>
        services.PostConfigure<TypeManifestOptions>(types =>
    {
        foreach (var (index, build) in builds.Index())
        {
            foreach (var type in build.GetNestedTypes(BindingFlags.Public))
                types.WellKnownTypeAliases[$"Build{index}.{type.Name}"] = type;
        }
    });
}

public static class Older
{
    public enum Speed { Slow, Fast }

    public enum Outcome { Done, SoldOut }

    [GenerateSerializer]
    public sealed class Account
    {
        [Operation] public string Open() => "opened";

        [Operation] public string Send(string from, string to) => $"{from} to {to}";

        [Operation] public string Pay(int amount) => $"paid {amount}";

        [Operation] public string Lend(int amount) => $"lent {amount}";

        [Operation] public string Limit(int amount) => $"limit {amount}";

        [Operation] public string Rank(int level) => $"level {level}";

        [Operation] public string Ship(Speed speed) => $"{speed}";

        [Operation] public int Balance() => 100;

        [Operation] public string Buy(IReadOnlyList<Order> orders) => $"bought {orders[0].Item}";

        [Operation] public string Charge(Fee fee) => $"charged {fee.Amount}";

        [Operation] public string Move(Route route) => $"to {route.To}";

        [Operation] public Order Last() => new("tea");

        [Operation] public Order? None() => null;

        [Operation] public Outcome Sell() => Outcome.SoldOut;

        [Operation] public int Report(List<Outcome> outcomes) => outcomes.Count;

        [Operation] public Fee Due() => new(100);
    }

    [GenerateSerializer] public sealed record Order(string Item);

    [GenerateSerializer] public sealed record Fee(int Amount);

    [GenerateSerializer] public sealed record Route(int From, int To);

    [GenerateSerializer]
    public sealed class Cart
    {
        [Id(0)] public int Total { get; set; }

        [Id(1)] public Dictionary<string, Entry> Entries { get; set; } = [];

        [Id(2)] public Payment? Payment { get; set; }

        [Id(7)] public Entry[,]? Grid { get; set; }

        [Id(9)] public ImmutableDictionary<int, Entry>? Saved { get; set; }

        [Id(10)] public IReadOnlyDictionary<int, Entry>? Wished { get; set; }

        [Id(8), Obsolete("The next build removes it.")] public string? Coupon { get; set; }

        [Operation] public int Add(int amount) => Total += amount;
    }

    [GenerateSerializer] public sealed record Entry(int Count);

    public sealed record Address(string City);

    [GenerateSerializer] public abstract class Payment;

    [GenerateSerializer] public sealed class Card : Payment;

    [GenerateSerializer] public class Label;

    [GenerateSerializer]
    public sealed class Parcel
    {
        [Id(0)] public int Weight { get; set; }

        [Id(1)] public Label? Label { get; set; }

        [Operation] public int Pack(Label[] labels) => Weight += labels.Length;
    }

    [GenerateSerializer]
    public sealed class Wallet
    {
        [Id(0)] public int Money { get; set; }

        [Operation] public void Fill() => Money = 100;
    }
}

public static class Newer
{
    public enum Speed { Slow, Fast, Express }

    public enum Outcome { Done, Blocked, SoldOut }

    public enum Level { Low, High }

    [GenerateSerializer]
    public sealed class Account
    {
        [Operation("Open")] public string Create() => "opened";

        [Operation] public string Send(string to, string from) => $"{from} to {to}";

        [Operation]
        public string Pay(int amount, bool dryRun = false, Level level = Level.High) =>
            dryRun ? "checked" : $"paid {amount} {level}";

        [Operation] public string Lend(int amount, int days) => $"lent {amount} for {days}";

        [Operation] public string Limit(decimal amount) => $"limit {amount}";

        [Operation] public string Rank(Level level) => $"level {level}";

        [Operation] public string Ship(Speed speed) => $"{speed}";

        [Operation] public decimal Balance() => 100;

        [Operation] public string Close() => "closed";

        [Operation] public string Buy(IReadOnlyList<Order> orders) => $"bought {orders[0].Item} {orders[0].IsGift}";

        [Operation] public string Charge(Fee fee) => $"charged {fee.Amount}";

        [Operation] public string Move(Route route) => $"to {route.To}";

        [Operation] public Order Last() => new("tea", IsGift: true);

        [Operation] public Order? None() => null;

        [Operation] public Outcome Sell() => Outcome.SoldOut;

        [Operation] public int Report(List<Outcome> outcomes) => outcomes.Count;

        [Operation] public Fee Due() => new(100);
    }

    [GenerateSerializer] public sealed record Order(string Item, bool IsGift = false);

    [GenerateSerializer] public sealed record Fee(decimal Amount);

    [GenerateSerializer] public sealed record Route(int From, int Via, int To);

    [GenerateSerializer]
    public sealed class Cart
    {
        [Id(0)] public long Sum { get; set; }

        [Id(1)] public Dictionary<string, Entry> Entries { get; set; } = [];

        [Id(2)] public Payment? Payment { get; set; }

        [Id(3)] public int? Discount { get; set; }

        [Id(4)] public string Owner { get; set; } = "nobody";

        [Id(5)] public List<string> Tags { get; set; } = [];

        [Id(6)] public IReadOnlyList<string> Notes { get; set; } = [];

        [Id(7)] public Entry[,]? Grid { get; set; }

        [Id(9)] public ImmutableDictionary<int, Entry>? Saved { get; set; }

        [Id(10)] public IReadOnlyDictionary<int, Entry>? Wished { get; set; }

        [Id(11)] public Address? Address { get; set; }

        [Id(12)] public IReadOnlyList<Address> Billing { get; set; } = [];

        [Id(13)] public IReadOnlyList<Address> Shipping { get; set; } = new List<Address>();

        [Id(14)] public IReadOnlyList<Address> Former { get; set; } = new List<Address>();

        [Id(15)] public Label Label { get; set; } = new Fragile();

        [Operation] public int Add(int amount) => (int)(Sum += amount);
    }

    [GenerateSerializer] public sealed record Entry(int Count, string? Note = null);

    [GenerateSerializer] public sealed record Address(string City);

    [GenerateSerializer] public sealed class Fragile : Label;

    [GenerateSerializer] public sealed class Urgent : Label;

    [GenerateSerializer] public abstract class Payment;

    [GenerateSerializer]
    public sealed class Card : Payment
    {
        [Id(0)] public bool IsVerified { get; set; }
    }

    [GenerateSerializer] public class Label;

    [GenerateSerializer]
    public sealed class Parcel
    {
        [Id(0)] public int Weight { get; set; }

        [Id(1)] public Label? Label { get; set; }

        [Operation] public int Pack(Label[] labels) => Weight += labels.Length;
    }

    [GenerateSerializer]
    public sealed class Wallet
    {
        [Id(0)] public decimal Money { get; set; }

        [Operation] public void Fill() => Money = 100;
    }
}
