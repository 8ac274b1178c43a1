namespace Orleans.Replication.Simulator.Applications;

/// <summary>A list of numbers. Each grain class keeps it in another kind of data.</summary>
internal interface INumbers : IGrainWithStringKey
{
    Task<Receipt> Add(int number);

    Task<int[]> Read();
}

/// <summary>The positions of a write. Each is 0 if the kind of data has none.</summary>
/// <param name="Version">An etag or a lock's token. It must be higher for each write.</param>
/// <param name="Token">The fencing token of the activation. It must never fall.</param>
[GenerateSerializer, Alias("Receipt")]
internal readonly record struct Receipt(long Version = 0, long Token = 0);

[GenerateSerializer, Alias("Numbers"), StoredView(1, Every = 7)]
internal sealed class Numbers
{
    [Id(0)]
    public List<int> All { get; set; } = [];

    /// <summary>The sequence number of the last event of a stream.</summary>
    [Id(1)]
    public long? Position { get; set; }

    [Operation]
    public void Add(int number) => All.Add(number);
}

[GenerateSerializer, Alias("Added")]
internal sealed record Added([property: Id(0)] int Number) : IReplicatedOperation<Numbers, bool>, IDictionaryOperation<int, int, bool>
{
    public OperationResult<Numbers, bool> Apply(Numbers state, in OperationContext context) =>
        (new Numbers { All = [.. state.All, Number] }, true);

    /// <summary>Counts the number. Half of these items expire long after the run, and a further item expires soon.</summary>
    public bool Apply(IDictionaryItems<int, int> items, in OperationContext context)
    {
        items.Set(Number, (items.Find(Number)?.Value ?? 0) + 1, Number % 2 == 0 ? TimeSpan.FromDays(1) : null);
        var oldest = items.GetRange(ItemRange.Before(0), 1);
        if (oldest is [var item] && item.ExpiresAt < context.Timestamp)
            items.Set(Complaints.Expired, 1);
        items.Set(-Number, 0, Ms(800));
        return true;
    }
}

/// <summary>Numbers that no caller sends. A grain returns one if it has seen a violation itself.</summary>
internal static class Complaints
{
    public const int Expired = 1_000_001;
    public const int NotCleared = 1_000_002;
    public const int HalfTransaction = 1_000_003;
    public const int Incomplete = 1_000_004;
    public const int TwoHolders = 1_000_005;
    public const int Spoiled = 1_000_006;
}
