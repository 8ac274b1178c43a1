using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;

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

    /// <summary>Clears the stored state.</summary>
    Task Clear();

    /// <returns>The number; 0 if the state does not exist.</returns>
    Task<int> Read(bool isReplicated);

    /// <summary>Returns the number in the activation's copy of the stored state.</summary>
    Task<int> ReadCopy();

    /// <summary>Raises the number of the notes, and that of the stored state too if asked. It saves neither.</summary>
    Task Change(bool both);

    Task<int> ReadNotes();

    /// <summary>Begins a migration to another silo, with a deactivation that takes this time.</summary>
    Task Migrate(TimeSpan farewell);

    /// <summary>Keeps the grain busy until the next <see cref="Signal"/>.</summary>
    Task Work();

    /// <param name="thenSaves">True if the waiting call then writes the stored state.</param>
    [AlwaysInterleave]
    Task Signal(bool thenSaves = false);
}

/// <summary>Keeps a visit in grain storage, or in a replicated state. Each class has only some of the states.</summary>
internal abstract class VisitorBase(
    IPersistentState<Visit>? stored, IReplicatedState<Visit>? replicated, IPersistentState<Visit>? notes = null) : Grain, IVisitor
{
    private TaskCompletionSource<bool> _signal = new();
    private TimeSpan _farewell;

    public async Task Write(bool isReplicated, Visit visit)
    {
        if (isReplicated)
        {
            await replicated!.WriteAsync(visit, (await replicated.ReadVersionedAsync()).Version);
            return;
        }

        await stored!.ReadStateAsync();
        var before = stored.State;
        stored.State = visit;
        try
        {
            await stored.WriteStateAsync();
        }
        catch (Exception error) when (error.GetBaseException() is ReplicationUnavailableException)
        {
            // Nothing was written, so no expiry would ever end this value.
            stored.State = before;
            throw;
        }
    }

    public Task Clear() => stored!.ClearStateAsync();

    public async Task<int> Read(bool isReplicated)
    {
        if (isReplicated)
            return (await replicated!.ReadAsync()).Number;
        await stored!.ReadStateAsync();
        return stored.State.Number;
    }

    public Task<int> ReadCopy() => stored is null ? Read(isReplicated: true) : Task.FromResult(stored.State.Number);

    public Task Change(bool both)
    {
        foreach (var state in both ? [stored!, notes!] : new[] { notes! })
            state.State = state.State with { Number = state.State.Number + 1 };
        return Task.CompletedTask;
    }

    public Task<int> ReadNotes() => Task.FromResult(notes!.State.Number);

    public Task Migrate(TimeSpan farewell)
    {
        var silos = ServiceProvider.GetRequiredService<ISiloStatusOracle>();
        var other = silos.GetActiveSilos().First(silo => !silo.Equals(silos.SiloAddress));
        RequestContext.Set(Orleans.Runtime.Placement.IPlacementDirector.PlacementHintKey, other);
        _farewell = farewell;
        MigrateOnIdle();
        return Task.CompletedTask;
    }

    public async Task Work()
    {
        if (await (_signal = new()).Task)
            await stored!.WriteStateAsync();
    }

    public Task Signal(bool thenSaves = false) => Task.FromResult(_signal.TrySetResult(thenSaves));

    public override async Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken)
    {
        if (_farewell > TimeSpan.Zero)
            await Task.Delay(_farewell, cancellationToken);
        if (!this.GetPrimaryKeyString().StartsWith(VisitorGrain.Saver, StringComparison.Ordinal))
            return;
        await stored!.WriteStateAsync(cancellationToken);
        await notes!.WriteStateAsync(cancellationToken);
    }
}

/// <summary>Each silo that calls it has a copy of its state.</summary>
[StatelessWorker(1)]
internal sealed class GuestGrain([PersistentState(GuestGrain.State)] IPersistentState<Visit> stored) : VisitorBase(stored, null)
{
    public const string Type = "guest";
    public const string State = "glimpse";
}

[Replicated]
internal sealed class PassGrain([ReplicatedState(PassGrain.State, ReadLease = "00:00:02")] IReplicatedState<Visit> leased)
    : VisitorBase(null, leased)
{
    public const string Type = "pass";
    public const string State = "pass";
}

/// <summary>Has two states that expire: one in grain storage, and a replicated one. Its notes never expire.</summary>
internal sealed class VisitorGrain(
    [PersistentState(VisitorGrain.Stored)] IPersistentState<Visit> stored,
    [ReplicatedState(VisitorGrain.Replicated)] IReplicatedState<Visit> replicated,
    [PersistentState("notes")] IPersistentState<Visit> notes) : VisitorBase(stored, replicated, notes)
{
    /// <summary>A grain whose key starts with this saves its stored state, and then its notes, at its deactivation.</summary>
    public const string Saver = "saver";

    public const string Type = "visitor";
    public const string Stored = "seen";
    public const string Replicated = "visits";

    /// <summary>The selectors fail for this tag.</summary>
    public const string Poison = "poison";

    public static readonly StateIndex<Visit, string> StoredTags = new("stored-tags", Type, Stored, TagsOf);
    public static readonly StateIndex<Visit, string> ReplicatedTags = new("replicated-tags", Type, Replicated, TagsOf);

    public static StateIndex<Visit, string> IndexOf(bool isReplicated) => isReplicated ? ReplicatedTags : StoredTags;

    public static IVisitor In(IServiceProvider services, string key, string type = Type) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<IVisitor>(GrainId.Create(type, key));

    private static string[] TagsOf(Visit visit) =>
        visit.Tags.Contains(Poison) ? throw new FormatException("A secret.") : visit.Tags;
}

/// <summary>The indexes, the feeds and the rules of expiry of the application.</summary>
internal static class Declarations
{
    /// <summary>Higher numbers have no key, so that no state exceeds the limit.</summary>
    public const int MaxIndexed = 90;

    public static readonly TimeSpan Short = Seconds(10);
    public static readonly TimeSpan Long = Seconds(40);

    private static readonly StateIndex<Numbers, int> StoredNumbers = new("stored", "stored", "stored", KeysOf);
    private static readonly StateIndex<Numbers, int> ReplicatedNumbers = new("replicated", "replicated", "numbers", KeysOf);
    private static readonly StateIndex<BatchedNumbers, int> Batched =
        new("batched", "batched", "numbers", state => state.All.Where(number => number <= MaxIndexed));

    public static StateIndex<BatchedNumbers, int>? BatchedIndexOf(Settings settings) =>
        settings is { Expiry: not null, IndexesBatches: true } ? Batched : null;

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
        foreach (var feed in Warehouse.FeedsOf(settings))
            silo.AddStateFeed(feed);
        if (settings.IndexesBatches)
            silo.AddStateIndex(Batched);
        if (settings.StoresInRaft)
            silo.AddStateIndex(StoredNumbers).AddStateIndex(VisitorGrain.StoredTags).ExpireState<VisitorGrain>(
                VisitorGrain.Stored, period).ExpireState<GuestGrain>(GuestGrain.State, period);
    }

    private static IEnumerable<int> KeysOf(Numbers numbers) => numbers.All.Where(number => number <= MaxIndexed);
}
