namespace Orleans.Replication.Testing.Tests.Values;

/// <summary>A generated value, with what serializers find hard. The same seed gives the same value.</summary>
/// <remarks>
/// It leaves out the list "What is not compared" of docs/reference/values.md, and nothing else on purpose. Half
/// characters occur only where they make a record unreadable.
/// </remarks>
[GenerateSerializer, Alias("Values.Sample")]
public sealed class Sample
{
    private static readonly string[] Texts =
        ["", " ", "null", "a\0b", "\"}]\\", "{[{[", "\r\n\u2028", "\uFEFFx", "\U0001F600", "2030-01-31T00:00:00Z", "1e3", "İß"];

    /// <summary>Around the limits of JSON and of the binary format, and beyond any stack.</summary>
    private static readonly int[] Depths = [61, 62, 63, 64, 65, 253, 254, 255, 256, 257, 200_000];

    [NonSerialized]
    private int _seats = 1;

    [Id(0)] public int Seed { get; set; }

    [Id(1)] public bool Enabled { get; set; } = true;

    [Id(2)] public decimal Credit { get; set; } = 100;

    [Id(3)] public string? Note { get; set; } = "new";

    [Id(4)] public DayOfWeek? Day { get; set; } = DayOfWeek.Monday;

    [Id(5)] public List<string> Roles { get; set; } = ["reader"];

    [Id(6)] public Dictionary<string, int> Counts { get; set; } = new(StringComparer.OrdinalIgnoreCase);

    [Id(7)] public long Private { get; private set; }

    [Id(8)] public IReadOnlyList<int>? Listed { get; set; }

    [Id(9)] public Reply Thread { get; set; } = new() { Likes = 10 };

    [Id(10)]
    public int Seats
    {
        get => _seats;
        set => _seats = value > 0 ? value : throw new ArgumentOutOfRangeException(nameof(value));
    }

    /// <summary>True for a value that each kind of data must accept.</summary>
    public static bool IsOrdinary(int seed) => seed % 3 == 0;

    public static Sample Of(int seed)
    {
        var sample = new Sample();
        sample.Become(seed);
        return sample;
    }

    [Operation]
    public int Become(int seed)
    {
        var random = new Random(seed);
        T Any<T>(params T[] values) => values[random.Next(values.Length)];
        (Seed, Enabled, Credit, Private) = (seed, Any(true, false), Any(0, -0.01m, decimal.MaxValue), Any(0, long.MinValue));
        (Note, Day, Seats) = (Any(null, Any(Texts)), Any<DayOfWeek?>(null, DayOfWeek.Sunday), Any(1, 2));
        (Roles, Listed, Thread) = ([.. random.GetItems(Texts, random.Next(3))], null, new() { Likes = Any(0, 10) });
        Counts = new(StringComparer.OrdinalIgnoreCase) { [Any(Texts)] = 0, ["a"] = Any(0, 1) };
        switch (seed % 3, seed / 3 % 3)
        {
            case (1, _):
                for (var level = 1; level < Depths[seed / 3 % Depths.Length]; level++)
                    Thread = new() { Next = Thread };
                break;
            case (2, 0):
                _seats = Any(0, -1);
                break;
            case (2, 1):
                Listed = [1, 2];
                break;
            case (2, 2):
                (Counts["\uD83D"], Counts["\uD83C"]) = (1, 1);
                break;
        }

        return seed;
    }

    /// <summary>Returns all that a reader can observe. Half characters count as one key, which is what JSON keeps of them.</summary>
    public override string ToString()
    {
        var (last, levels) = (Thread, 1);
        for (; last.Next is not null; levels++)
            last = last.Next;
        var counts = Counts.Select(one => $"{string.Concat(one.Key.EnumerateRunes())}={one.Value}").Distinct();
        return System.Text.Json.JsonSerializer.Serialize<object?[]>(
            [Seed, Enabled, $"{Credit:F2}", Note, Day, Roles, counts, Counts.ContainsKey("A"), Private, Listed, Seats, levels, last.Likes]);
    }
}

[GenerateSerializer, Alias("Values.Reply")]
public sealed class Reply
{
    [Id(0)] public int Likes { get; set; }

    [Id(1)] public Reply? Next { get; set; }
}
