namespace Orleans.Replication.Simulator.Applications;

/// <summary>The number of the last write, and the words by which the grain is found.</summary>
[GenerateSerializer, Alias("Visit")]
internal sealed record Visit
{
    [Id(0)]
    public int Number { get; init; }

    [Id(1)]
    public string[] Tags { get; init; } = [];
}

internal interface IVisitor : IGrainWithStringKey
{
    Task Write(bool isReplicated, Visit visit);

    /// <returns>The number; 0 if the state does not exist.</returns>
    Task<int> Read(bool isReplicated);

    /// <summary>Returns the number in the activation's copy of the stored state.</summary>
    Task<int> ReadCopy();
}

/// <summary>Has two states that expire: one in grain storage, and a replicated one.</summary>
internal sealed class VisitorGrain(
    [PersistentState(VisitorGrain.Stored)] IPersistentState<Visit> stored,
    [ReplicatedState(VisitorGrain.Replicated)] IReplicatedState<Visit> replicated) : Grain, IVisitor
{
    public const string Type = "visitor";
    public const string Stored = "seen";
    public const string Replicated = "visits";

    /// <summary>The selectors fail for this tag.</summary>
    public const string Poison = "poison";

    public static readonly StateIndex<Visit, string> StoredTags = new("stored-tags", Type, Stored, TagsOf);
    public static readonly StateIndex<Visit, string> ReplicatedTags = new("replicated-tags", Type, Replicated, TagsOf);

    public static StateIndex<Visit, string> IndexOf(bool isReplicated) => isReplicated ? ReplicatedTags : StoredTags;

    public async Task Write(bool isReplicated, Visit visit)
    {
        if (isReplicated)
        {
            await replicated.WriteAsync(visit, (await replicated.ReadVersionedAsync()).Version);
            return;
        }

        await stored.ReadStateAsync();
        stored.State = visit;
        await stored.WriteStateAsync();
    }

    public async Task<int> Read(bool isReplicated)
    {
        if (isReplicated)
            return (await replicated.ReadAsync()).Number;
        await stored.ReadStateAsync();
        return stored.State.Number;
    }

    public Task<int> ReadCopy() => Task.FromResult(stored.State.Number);

    private static string[] TagsOf(Visit visit) =>
        visit.Tags.Contains(Poison) ? throw new FormatException("A secret.") : visit.Tags;
}

/// <summary>The indexes and the rules of expiry of the application.</summary>
internal static class Declarations
{
    /// <summary>Higher numbers have no key, so that no state exceeds the limit.</summary>
    public const int MaxIndexed = 90;

    public static readonly TimeSpan Short = Seconds(10);
    public static readonly TimeSpan Long = Seconds(40);

    private static readonly StateIndex<Numbers, int> StoredNumbers = new("stored", "stored", "stored", KeysOf);
    private static readonly StateIndex<Numbers, int> ReplicatedNumbers = new("replicated", "replicated", "numbers", KeysOf);

    /// <summary>Returns the index of a kind's numbers, if silos with these settings declare one.</summary>
    public static StateIndex<Numbers, int>? IndexOf(Kind kind, Settings settings) =>
        settings.Expiry is null ? null
        : kind.Type == "replicated" ? ReplicatedNumbers
        : kind.Type == "stored" && settings.StoresInRaft ? StoredNumbers
        : null;

    public static void AddTo(ISiloBuilder silo, Settings settings)
    {
        if (settings.Expiry is not { } period)
            return;
        silo.AddStateIndex(ReplicatedNumbers).AddStateIndex(VisitorGrain.ReplicatedTags).ExpireState<VisitorGrain>(
            VisitorGrain.Replicated, period);
        if (settings.StoresInRaft)
            silo.AddStateIndex(StoredNumbers).AddStateIndex(VisitorGrain.StoredTags).ExpireState<VisitorGrain>(
                VisitorGrain.Stored, period);
    }

    private static IEnumerable<int> KeysOf(Numbers numbers) => numbers.All.Where(number => number <= MaxIndexed);
}
