using System.Collections.Immutable;
using System.Numerics;

namespace Orleans.Replication.Cli.Tests.Sql;

public enum Status { Open, Waiting, Closed }

[Flags]
public enum Channels { None = 0, Mail = 1, Phone = 2 }

[GenerateSerializer]
public sealed record Comment([property: Id(0)] string Author, [property: Id(1)] decimal Hours);

[GenerateSerializer]
public sealed class Ticket
{
    [Id(0)] public string Title { get; set; } = "";
    [Id(1)] public Status Status { get; set; }
    [Id(2)] public long? Assignee { get; set; }
    [Id(3)] public decimal Cost { get; set; }
    [Id(4)] public DateTimeOffset Created { get; set; }
    [Id(5)] public List<string> Tags { get; set; } = [];
    [Id(6)] public List<Comment> Comments { get; set; } = [];
    [Id(7)] public int Priority { get; set; } = 3;

    public int Length => Title.Length;
}

[GenerateSerializer]
public sealed record Agent([property: Id(0)] string Email);

[GenerateSerializer]
public abstract class Shape
{
    [Id(0)] public string? Color { get; set; }
}

[GenerateSerializer]
public sealed class Circle : Shape
{
    [Id(0)] public decimal Radius { get; set; }
}

[GenerateSerializer]
public sealed class Node
{
    [Id(0)] public string? Name { get; set; }
    [Id(1)] public Node? Next { get; set; }
}

/// <summary>A member of each type that all three ways of storing keep.</summary>
[GenerateSerializer]
public sealed class Everything
{
    [Id(100)] private int _hidden;

    [Id(0)] public long Big { get; set; }
    [Id(1)] public ulong Bigger { get; set; }
    [Id(2)] public decimal Money { get; set; }
    [Id(3)] public List<double> Fractions { get; set; } = [];
    [Id(4)] public DateTime Utc { get; set; }
    [Id(5)] public DateTime Unspecified { get; set; }
    [Id(6)] public DateTimeOffset Offset { get; set; }
    [Id(7)] public TimeSpan Span { get; set; }
    [Id(8)] public DateOnly Day { get; set; }
    [Id(9)] public TimeOnly Time { get; set; }
    [Id(10)] public Guid Id { get; set; }
    [Id(11)] public byte[]? Bytes { get; set; }
    [Id(12)] public Dictionary<int, decimal> Prices { get; set; } = [];
    [Id(13)] public HashSet<Status> Seen { get; set; } = [];
    [Id(14)] public (int, string?) Pair { get; set; }
    [Id(15)] public int? Missing { get; set; }
    [Id(16)] public Channels Channels { get; set; }
    [Id(17)] public Shape? Shape { get; set; }
    [Id(18)] public Node? Chain { get; set; }
    [Id(19)] public ImmutableArray<int> Frozen { get; set; } = [];
    [Id(20)] public string? Order { get; set; }
    [Id(21)] public BigInteger Huge { get; set; }
    [Id(22)] public char Letter { get; set; }
    [Id(23)] public Uri? Link { get; set; }

    public int Hidden => _hidden;

    public static Everything Create() => new()
    {
        _hidden = 7,
        Big = long.MinValue + 1,
        Bigger = ulong.MaxValue,
        Money = 12345678901234567.891m,
        Fractions = [0.1 + 0.2, double.NaN, double.NegativeInfinity],
        Utc = new DateTime(2026, 1, 2, 3, 4, 5, DateTimeKind.Utc).AddTicks(1234567),
        Unspecified = new(2026, 7, 1, 12, 0, 0, DateTimeKind.Unspecified),
        Offset = new(2026, 1, 2, 0, 30, 0, TimeSpan.FromHours(2)),
        Span = -new TimeSpan(1, 2, 3, 4, 500),
        Day = new(2026, 2, 28),
        Time = new(23, 59, 58),
        Id = new("00112233-4455-6677-8899-aabbccddeeff"),
        Bytes = [0, (byte)'a', 255],
        Prices = { [1] = 0.10m, [-2] = 7.125m },
        Seen = [Status.Closed],
        Pair = (0, "b"),
        Channels = Channels.Mail | Channels.Phone,
        Shape = new Circle { Radius = 12345678901234567.891m },
        Chain = new() { Name = "a", Next = new() { Name = "b" } },
        Frozen = [2, 1],
        Order = "é",
        Huge = BigInteger.Pow(10, 40) + 1,
        Letter = 'x',
        Link = new("urn:a"),
    };
}

/// <summary>Names and types that only the binary serializer keeps.</summary>
#pragma warning disable CA1708, IDE1006 // The names collide on purpose.
[GenerateSerializer]
public sealed class Odd
{
    [Id(0)] public int Name { get; set; }
    [Id(1)] public int name { get; set; }
    [Id(2)] public int _key { get; set; }
    [Id(3)] public int Key { get; set; }
    [Id(4)] public Int128 Wide { get; set; }
    [Id(5)] public Dictionary<Agent, int> ByAgent { get; set; } = [];
    [Id(6)] public int[,]? Grid { get; set; }
    [Id(7)] public IAgentGrain? Owner { get; set; }
}
#pragma warning restore CA1708, IDE1006
