using Orleans.Replication.Serialization.Classes;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>Catches writes that compile and succeed, but lose data in most programs. Thread-safe.</summary>
/// <param name="isReplicatedGrain">
/// True if the caller has an activation on each silo, so that others may write at the same time.
/// </param>
/// <param name="declarations">Null if the caller's references come from declarations, or if no classes are known.</param>
internal sealed class WriteGuard(Strictness strictness, bool isReplicatedGrain, ClusterDeclarations? declarations)
{
    private const int MaxReads = 8;

    /// <summary>
    /// The items that the current call has read last. The mark ends with the async method that has made the read.
    /// </summary>
    private static readonly AsyncLocal<ItemRead[]> Reads = new();

    /// <summary>Identifies the data that the caller's references name. Default: the silo or client.</summary>
    public object Cluster { get; init; } = strictness;

    public bool IsReplicatedGrain => isReplicatedGrain;

    public ReadVersions VersionsOf(string group, byte[] key) => new(Cluster, group, key);

    /// <summary>Call it before each write through a reference that the application has made.</summary>
    /// <param name="facet">The interface with which a grain class would declare it.</param>
    public void CheckReference(GrainId grain, string name, string group, Type facet)
    {
        if (declarations?.FindMismatch(grain, name, group, facet) is { } describe)
            strictness.Report((grain.Type, name, facet), describe);
    }

    /// <summary>Call it before a state is replaced without a condition.</summary>
    public void CheckReplacement(GrainId grain, string name, string intended = "call OverwriteAsync")
    {
        if (isReplicatedGrain && !Overwriting.IsIntended)
        {
            strictness.Report((grain.Type, name), () =>
                $"A [Replicated] grain replaces the state '{name}' of {grain} without a condition. "
                + "Its other activations write too, "
                + "so this can undo their changes. Use an operation, or UpdateAsync(state => ...). "
                + $"Only if the new value does not depend on the former one, {intended}.");
        }
    }

    /// <summary>
    /// Notes that this call reads an item. It must not be called from an async method, which would drop the mark.
    /// </summary>
    /// <param name="key">Null for several items.</param>
    public void NoteRead(byte[] header, object? key)
    {
        if (isReplicatedGrain)
            Reads.Value = [new(header, key), .. (Reads.Value ?? []).Take(MaxReads - 1)];
    }

    /// <summary>
    /// Call it before an item is set without a condition. That is right, unless the value was computed from a read.
    /// </summary>
    public void CheckItem(GrainId grain, string name, byte[] header, object? key, string intended = "call OverwriteAsync")
    {
        if (isReplicatedGrain && !Overwriting.IsIntended && Reads.Value?.Any(read => read.Covers(header, key)) == true)
        {
            strictness.Report((grain.Type, name), () =>
                $"A [Replicated] grain reads an item of the dictionary '{name}' of {grain}, and then "
                + "sets it without a condition. Its "
                + "other activations write too, so this can undo their changes. Use a dictionary "
                + "operation or TryAddAsync, or pass the "
                + $"version of the item as expectedVersion. If the last write is meant to win, {intended}.");
        }
    }

    private readonly record struct ItemRead(byte[] Header, object? Key)
    {
        public bool Covers(byte[] header, object? key) =>
            header.AsSpan().SequenceEqual(Header) && (Key is null || Key.Equals(key));
    }
}
