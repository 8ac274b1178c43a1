namespace Orleans.Replication.Tests.Groups.States;

/// <summary>
/// Versions of one class, as the builds of an application could have them. A name has the same meaning in all of them.
/// </summary>
public static class StockVersions
{
    [GenerateSerializer]
    public sealed record Plain(int Available, int Sold);

    [GenerateSerializer]
    public sealed record Appended(int Available, int Sold, int Reserved);

    [GenerateSerializer]
    public sealed record Inserted(int Available, int Reserved, int Sold);

    [GenerateSerializer]
    public sealed record Prepended(string? Owner, int Available, int Sold);

    [GenerateSerializer]
    public sealed record WithoutLast(int Available);

    [GenerateSerializer]
    public sealed record WithoutFirst(int Sold);

    [GenerateSerializer]
    public sealed record Renamed(int Free, int Sold);

    [GenerateSerializer]
    public sealed record Swapped(int Sold, int Available);

    [GenerateSerializer]
    public sealed record Wider(long Available, int Sold);

    [GenerateSerializer]
    public sealed record Exact(decimal Available, int Sold);

    [GenerateSerializer]
    public sealed record Worded(string Available, int Sold);

    [GenerateSerializer]
    public readonly record struct AsStruct(int Available, int Sold);

    [GenerateSerializer]
    public sealed record WithIds([property: Id(0)] int Available, [property: Id(1)] int Sold);

    [GenerateSerializer]
    public sealed record WithProperty(int Available)
    {
        [Id(0)] public int Sold { get; init; }
    }

    [GenerateSerializer]
    public sealed record OldParameter(int Available, int OldSold, int Sold);

    [GenerateSerializer]
    public class AsClass
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public sealed class PulledUp : AsClass;

    [GenerateSerializer]
    public class Audited
    {
        [Id(0)] public int Revision { get; set; }

        [Id(1)] public long Editor { get; set; }
    }

    [GenerateSerializer]
    public sealed class WithBase : Audited
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public class OnlyAvailable
    {
        [Id(0)] public int Available { get; set; }
    }

    [GenerateSerializer]
    public sealed class Split : OnlyAvailable
    {
        [Id(0)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public sealed class NewId
    {
        [Id(0)] public int Available { get; set; }

        [Id(2)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public sealed class OldProperty
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int OldSold { get; set; }

        [Id(2)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public sealed class Renumbered
    {
        [Id(0)] public int Reserved { get; set; }

        [Id(1)] public int Available { get; set; }

        [Id(2)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    public sealed class Nested
    {
        [Id(0)] public int Available { get; set; }

        [Id(3)] public WithoutFirst? Sales { get; set; }
    }

    /// <summary>Classes that have a version as a member. They are no versions themselves.</summary>
    public static class Around
    {
        [GenerateSerializer]
        public sealed record Shelf<T>(T Item, int After);

        [GenerateSerializer]
        public sealed record Stocks<T>(IReadOnlyList<T> Items);
    }
}
