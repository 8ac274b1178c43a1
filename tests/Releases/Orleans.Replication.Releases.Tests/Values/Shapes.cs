using System.Collections.Immutable;

namespace Orleans.Replication.Releases.Tests.Values;

/// <summary>A state class with a text to edit.</summary>
public interface IShape
{
    string Label { get; }

    /// <summary>Describes all but the label, without a serializer.</summary>
    string Rest();
}

public interface IShapeGrain<T> : IGrainWithStringKey
{
    Task Write(T value);

    /// <summary>Returns the value from each kind of data.</summary>
    Task<T[]> Read();
}

[GrainType("shape`1")]
public sealed class ShapeGrain<T>(
    [ReplicatedState("state")] IReplicatedState<T> state,
    [ReplicatedState("items")] IReplicatedDictionary<(string, Descending<int>), T> items,
    [PersistentState("binary", "binary")] IPersistentState<T> stored) : Grain, IShapeGrain<T>
{
    public async Task Write(T value)
    {
        stored.State = value;
        await Task.WhenAll(stored.WriteStateAsync(), state.WriteAsync(value).AsTask(), items.SetAsync(("ä", new(7)), value).AsTask());
    }

    public async Task<T[]> Read() => [await state.ReadAsync(), (await items.TryGetValueAsync(("ä", new(7))))!.Value.Value, stored.State];
}

[GenerateSerializer]
public sealed class PrivateSetters() : IShape
{
    public PrivateSetters(Random random) : this() => (Balance, Number) = (random.Next(3) * 2.50m, random.Next(3));

    [Id(0)] public string Label { get; set; } = "old";
    [Id(1)] public decimal Balance { get; private set; }
    [Id(2)] public int Number { get; }

    public string Rest() => $"{Balance} {Number}";
}

[GenerateSerializer]
public sealed record Positional(string Label, int? Count, ImmutableList<string> Tags, (int, Guid) Pair) : IShape
{
    public string Rest() => $"{Count} {string.Join('+', Tags)} {Pair}";
}

[GenerateSerializer]
public sealed class Initializers : IShape
{
    public static readonly Positional Shared = new("shared", 1, [], default);

    [Id(0)] public string Label { get; set; } = "old";
    [Id(1)] public List<string> Roles { get; set; } = ["user"];
    [Id(2)] public Dictionary<string, int> Limits { get; } = new(StringComparer.OrdinalIgnoreCase) { ["day"] = 1 };
    [Id(3)] public Positional? Home { get; set; } = Shared;
    [Id(4)] public bool IsActive { get; set; } = true;
    [Id(5)] public int[][] Empty { get; set; } = [[], []];

    public string Rest() => $"{string.Join('+', Roles)} {Limits["DAY"]} {Home?.Rest()} {Shared.Rest()} {IsActive}";
}

[GenerateSerializer]
public sealed class Graph : IShape
{
    [Id(0)] public string Label { get; set; } = "old";
    [Id(1)] public List<IShape> Others { get; set; } = [];

    public string Rest() =>
        string.Join(',', Others.Select(other => other == this ? "self" : $"{Others.IndexOf(other)} {other.GetType()} {other.Rest()}"));
}

[GenerateSerializer]
public sealed record Computed(string Label, long Large, ulong Larger, double Ratio, DateTime At, DateTimeOffset Zoned) : IShape
{
    public int Length => Label.Length;

    public string Rest() => $"{Large} {Larger} {Ratio} {At:O} {Zoned:O}";
}

[GenerateSerializer]
public sealed class PrivateFields(int seed) : IShape
{
    [Id(1)] private readonly List<PrivateSetters> _lines = [new(new Random(seed))];
    [Id(2)] private readonly int _secret = seed;

    [Id(0)] public string Label { get; set; } = "old";

    public IReadOnlyList<PrivateSetters> Lines => _lines;

    public string Rest() => $"{_secret} {string.Join(',', _lines.Select(line => line.Rest()))}";
}

/// <summary>Has a member of a common type.</summary>
[GenerateSerializer]
public sealed class Common<T> : IShape
{
    [Id(0)] public string Label { get; set; } = "old";
    [Id(1)] public T? Value { get; init; }

    public string Rest() => Value is System.Collections.IEnumerable items ? string.Join(',', items.Cast<object>()) : $"{Value}";
}

[GenerateSerializer]
public readonly record struct Money(decimal Amount, string Currency);

/// <summary>Has what JSON loses: the type of a number, a comparer, the order of a stack, or that two lists are one.</summary>
[GenerateSerializer]
public sealed record BeyondJson(string Label, object Any, object? Same) : IShape
{
    public string Rest() => $"{Any.GetType()} {Any == Same} {(Any as HashSet<string>)?.Contains("A")} {(Any as Stack<int>)?.Peek()}";
}

[GenerateSerializer]
public sealed class Bill
{
    [Id(0)] public decimal Total { get; set; }
    [Id(1)] public long Points { get; set; }
    [Id(2)] public Dictionary<string, string> Notes { get; set; } = [];
    [Id(3)] public DateTime Due { get; set; }
    [Id(4)] public TimeSpan Term { get; set; }
    [Id(5)] public float Weight { get; set; }
    [Id(6)] public DayOfWeek Day { get; set; }
    [Id(7)] public bool IsPaid { get; set; }
    [Id(8)] public Payment? Payment { get; set; }
    [Id(9)] public int Count { get; set; }
    [Id(10)] public int? Limit { get; set; }
    [Id(11)] public List<short>? Sizes { get; set; }
    [Id(12)] public Guid Id { get; set; }
    [Id(13)] public string? Remark { get; set; }
    [Id(14)] public DateTime? PaidAt { get; set; }
}

[GenerateSerializer, Alias("payment")]
public abstract record Payment;

[GenerateSerializer, Alias("card-payment")]
public sealed record CardPayment(int Amount) : Payment;

public interface IBillGrain : IGrainWithStringKey
{
    Task<Bill> Read(string name);
}

[GrainType("bill")]
public sealed class BillGrain(
    [PersistentState("json", "plain")] IPersistentState<Bill> stored,
    [ReplicatedState("state")] IReplicatedState<Bill> state) : Grain, IBillGrain
{
    public async Task<Bill> Read(string name) => name == "json" ? stored.State : await state.ReadAsync();
}

/// <summary>Stands for a class whose member has another type in each release.</summary>
[GenerateSerializer]
public sealed class Holder<T>
{
    [Id(3)] public T? Price { get; set; }
}

[GenerateSerializer]
public sealed record Derived<T>(string Name, T Price) : Payment;

/// <summary>A later <see cref="PrivateSetters"/>: one member is renamed, and one is removed.</summary>
[GenerateSerializer]
public sealed class LaterSetters
{
    [Id(0)] public string? Title { get; set; }
    [Id(2)] public long Number { get; set; }
}
