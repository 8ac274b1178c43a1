namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>A state with a member of each type that a key can have. Its values repeat often, and include the extremes.</summary>
[GenerateSerializer, Alias("IndexedSpecimen")]
public sealed record Specimen(
    int Serial, string? Text, string[] Tags, bool Flag, sbyte Tiny, long Signed, ulong Unsigned, DayOfWeek Weekday, float Single,
    double Double, decimal Price, Guid Id, DateTime Time, DateTimeOffset Moment, DateOnly Day, TimeOnly Clock, TimeSpan Span,
    int? Rank, decimal? Discount)
{
    private static readonly string[] Words = ["", "a", "a\0", "a\u0001", "ab", "B", "é", "\uffff", "\uffffa", "😀"];
    private static readonly DateTime Noon = new(2030, 1, 31, 12, 0, 0, DateTimeKind.Utc);

    public static Specimen Draw(Random random)
    {
        return new(
            random.Next(), Pick([null, null, .. Words]), random.GetItems(Words, random.Next(4)), Pick(false, true),
            Pick<sbyte>(sbyte.MinValue, -1, 0, sbyte.MaxValue), Pick(long.MinValue, -256, 0, 255, 256, long.MaxValue),
            Pick(0UL, 1UL, 1UL << 63, ulong.MaxValue), (DayOfWeek)random.Next(7),
            Pick(float.NegativeInfinity, -0.1f, -0f, 0f, float.Epsilon, 0.1f, float.MaxValue),
            Pick(double.MinValue, -0.1, -0.0, 0.0, 0.1, random.NextDouble(), double.PositiveInfinity),
            Pick(decimal.MinValue, -9.5m, -1e-28m, 0.00m, 1e-28m, 9.5m, 9.50m, 10m, random.Next(2000) / 100m, decimal.MaxValue),
            Pick(Guid.Empty, Guid.AllBitsSet, new(random.Next(-2, 3), 0, 0, new byte[8]), new(0, 0, 0, [0, 0, 0, 0, 0, 0, 0, 1])),
            Noon.AddTicks(random.Next(-2, 3)),
            new DateTimeOffset(Noon.AddHours(random.Next(3))).ToOffset(TimeSpan.FromHours(random.Next(-2, 3))),
            Pick(DateOnly.MinValue, new(2030, 1, 31), new(2030, 2, 1), DateOnly.MaxValue),
            Pick(TimeOnly.MinValue, new(12, 0), new(23, 59, 59)), Pick(TimeSpan.MinValue, default, TimeSpan.FromDays(1)),
            Pick<int?>(null, int.MinValue, 0, int.MaxValue), Pick<decimal?>(null, 0m, 0.5m));

        T Pick<T>(params T[] values) => values[random.Next(values.Length)];
    }
}

public interface ISpecimenGrain : IGrainWithStringKey
{
    /// <param name="value">Null to clear the stored state.</param>
    Task Set(Specimen? value);
}

/// <summary>Has its specimen in grain storage, and as a replicated state in the group <c>default</c>.</summary>
public sealed class SpecimenGrain(
    [PersistentState(SpecimenGrain.Stored)] IPersistentState<SpecimenBox> stored,
    [ReplicatedState(SpecimenGrain.Replicated)] IReplicatedState<SpecimenBox> replicated) : Grain, ISpecimenGrain
{
    public const string Type = "specimen";
    public const string Stored = "stored";
    public const string Replicated = "replicated";

    public async Task Set(Specimen? value)
    {
        stored.State = new() { Value = value };
        await (value is null ? stored.ClearStateAsync() : stored.WriteStateAsync());
        await replicated.OverwriteAsync(new() { Value = value });
    }
}

[GenerateSerializer, Alias("IndexedSpecimenBox")]
public sealed record SpecimenBox
{
    [Id(0)]
    public Specimen? Value { get; init; }
}
