using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Tests.Providers.States.Builds;

/// <summary>One class as the releases of an application may have it. Each has the alias "Item" in its own build.</summary>
public static class ItemVersions
{
    /// <summary>Between these, only a member that is in use and that the leader lacks is a reason to refuse a call.</summary>
    public static readonly Type[] Compatible =
        [typeof(First), typeof(Added), typeof(AddedBelow), typeof(Removed), typeof(Renamed), typeof(Widened)];

    public static readonly Type[] All =
    [
        .. Compatible, typeof(Moved), typeof(Swapped), typeof(Nested), typeof(NestedInPlace), typeof(Fraction), typeof(Natural),
        typeof(Worded), typeof(FractionBelow), typeof(Positional), typeof(Inserted),
    ];

    /// <summary>Creates an item. About half of its members are in use.</summary>
    public static object Create(Type type, Func<int> nextNumber)
    {
        var item = RuntimeHelpers.GetUninitializedObject(type);
        foreach (var member in type.GetProperties())
        {
            if (IsObject(member))
                member.SetValue(item, Create(member.PropertyType, nextNumber));
            else if (nextNumber() is > 0 and var number)
                member.SetValue(item, Convert.ChangeType(number, member.PropertyType, CultureInfo.InvariantCulture));
        }

        return item;
    }

    /// <summary>
    /// Returns what an item means in any version, such as "Price=100 Size=3". It has the members that are in use.
    /// </summary>
    public static string MeaningOf(object? item) => string.Join(' ', ValuesOf(item).Order(StringComparer.Ordinal));

    /// <summary>True if a version has each member that an item uses.</summary>
    public static bool CanHold(Type version, object item) =>
        ValuesOf(item).All(value => ValuesOf(Create(version, () => 1)).Contains($"{value.Split('=')[0]}=1"));

    private static bool IsObject(PropertyInfo member) => member.PropertyType.DeclaringType == typeof(ItemVersions);

    private static IEnumerable<string> ValuesOf(object? item) =>
        (item?.GetType().GetProperties() ?? []).SelectMany(member => IsObject(member)
            ? ValuesOf(member.GetValue(item))
            : Convert.ToString(member.GetValue(item), CultureInfo.InvariantCulture) is not ("" or "0") and var value
                ? [$"{(member.Name == nameof(Renamed.Cost) ? nameof(First.Price) : member.Name)}={value}"]
                : []);

    [GenerateSerializer]
    public sealed record First([property: Id(0)] int Price, [property: Id(1)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Added(
        [property: Id(0)] int Price, [property: Id(1)] int Sold, [property: Id(2)] Part Part, [property: Id(3)] string? Owner);

    [GenerateSerializer]
    public sealed record AddedBelow([property: Id(0)] int Price, [property: Id(1)] int Sold, [property: Id(2)] LongerPart Part);

    [GenerateSerializer]
    public sealed record Removed([property: Id(0)] int Price, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Renamed([property: Id(0)] int Cost, [property: Id(1)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Widened([property: Id(0)] long Price, [property: Id(1)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Moved([property: Id(0)] int Price, [property: Id(4)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Swapped([property: Id(1)] int Price, [property: Id(0)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Nested([property: Id(0)] int Price, [property: Id(5)] Sales Sales, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record NestedInPlace([property: Id(0)] int Price, [property: Id(1)] Sales Sales, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Fraction([property: Id(0)] decimal Price, [property: Id(1)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Natural([property: Id(0)] uint Price, [property: Id(1)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record Worded([property: Id(0)] string? Price, [property: Id(1)] int Sold, [property: Id(2)] Part Part);

    [GenerateSerializer]
    public sealed record FractionBelow(
        [property: Id(0)] int Price, [property: Id(1)] int Sold, [property: Id(2)] ExactPart Part);

    [GenerateSerializer]
    public sealed record Positional(int Price, int Sold);

    [GenerateSerializer]
    public sealed record Inserted(int Price, int Tax, int Sold);

    [GenerateSerializer]
    public sealed record Part(int Size);

    [GenerateSerializer]
    public sealed record LongerPart(int Size, int Weight);

    [GenerateSerializer]
    public sealed record ExactPart(double Size);

    [GenerateSerializer]
    public sealed record Sales(int Sold);
}

/// <summary>A state, or an item of a dictionary. Its operations exist as methods and as classes.</summary>
[GenerateSerializer]
public sealed class Shelf<T>
{
    [Id(0)]
    public T? Item { get; set; }

    [Id(1)]
    public int Visits { get; set; }

    /// <summary>Returns what the leader has understood.</summary>
    [Operation]
    public string Store(T item)
    {
        Item = item;
        return ItemVersions.MeaningOf(item);
    }

    [Operation]
    public int Visit() => ++Visits;

    [Operation]
    public T? Show() => Item;
}

[GenerateSerializer]
public sealed record StoreItem<T>(T Item) : IReplicatedOperation<Shelf<T>, string>, IDictionaryOperation<int, Shelf<T>, string>
{
    public OperationResult<Shelf<T>, string> Apply(Shelf<T> state, in OperationContext context) => (state, state.Store(Item));

    public string Apply(IDictionaryItems<int, Shelf<T>> items, in OperationContext context)
    {
        items.Set(0, new() { Item = Item });
        return ItemVersions.MeaningOf(Item);
    }
}

[GenerateSerializer]
public sealed record VisitShelf<T> : IReplicatedOperation<Shelf<T>, int>, IDictionaryOperation<int, Shelf<T>, int>
{
    public OperationResult<Shelf<T>, int> Apply(Shelf<T> state, in OperationContext context) => (state, state.Visit());

    public int Apply(IDictionaryItems<int, Shelf<T>> items, in OperationContext context)
    {
        var shelf = items.GetRange(default, maxItems: 1)[0].Value;
        var visits = shelf.Visit();
        items.Set(0, shelf);
        return visits;
    }
}

[GenerateSerializer]
public sealed record ShowItem<T> : IReplicatedOperation<Shelf<T>, T?>, IDictionaryOperation<int, Shelf<T>, T?>
{
    public OperationResult<Shelf<T>, T?> Apply(Shelf<T> state, in OperationContext context) => (state, state.Item);

    public T? Apply(IDictionaryItems<int, Shelf<T>> items, in OperationContext context) =>
        items.TryGetValue(0, out var shelf) ? shelf.Item : default;
}
