using System.Buffers;
using System.Collections.Immutable;
using Google.Protobuf;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>
/// The data that has left a group. The leader refuses its commands, and every replica refuses to read it, whichever release
/// the caller runs. Once the command that adds a fence has returned, no write of that data is accepted. Each group has this
/// table, and follows the catalog (<see cref="CatalogRules.Fences"/>). It also has the <see cref="MoveGates"/>.
/// </summary>
internal sealed class FenceTable : IReplicatedTable, ICommandGuard
{
    public const string TableName = "fences";

    private volatile ImmutableList<(Fence Fence, DataRange? Range)> _fences = [];

    public string Name => TableName;

    public bool IsEmpty => _fences.IsEmpty && Gates.AreOpen;

    public MoveGates Gates { get; } = new();

    /// <summary>Another table of the group. A group has only one guard, so this one refuses commands for both.</summary>
    public ReplacementTable Replacements { get; } = new();

    /// <summary>Notified after a fence or a gate has changed, on the thread that applies entries.</summary>
    public Subscribers Updated { get; } = new();

    /// <summary>The fences that this replica has applied.</summary>
    public IEnumerable<Fence> Current => _fences.Select(known => known.Fence);

    /// <summary>Returns the table of a group; null if it has none.</summary>
    public static FenceTable? Of(RaftGroup group) => group.Tables.OfType<FenceTable>().FirstOrDefault();

    /// <summary>Creates the command that adds a fence, or replaces its reason.</summary>
    public static Command Add(Fence fence) => new(TableName, KeyOf(fence), FieldWriter.Record().Rest(fence.ToByteArray()).ToArray());

    public static Command Remove(Fence fence) => new(TableName, KeyOf(fence), default);

    /// <summary>Call this after a read, so that a fence that was applied while the read waited counts.</summary>
    /// <param name="key">The key of the record, or the first key of a range.</param>
    /// <param name="mayBeStale">See <see cref="MoveGates.FindReason"/>.</param>
    /// <exception cref="ReplicationConfigurationException">The data has left this group, or is being moved.</exception>
    public void RequireHere(string table, ReadOnlySpan<byte> key, bool mayBeStale = false)
    {
        if (!IsEmpty && FindReason(table, key, mayBeStale) is var (reason, code))
            throw new ReplicationConfigurationException($"{reason} Nothing was read.").WithCode(code);
    }

    /// <summary>Like <see cref="RequireHere"/>, but ignores the fences of single grain types.</summary>
    public void RequireProviderHere(string table, ReadOnlySpan<byte> key)
    {
        if (FindReason(table, key, ofGrains: false) is var (reason, code))
            throw new ReplicationConfigurationException($"{reason} Nothing was read.").WithCode(code);
    }

    public CommandRefusal? Refuse(IReplicatedTable table, ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) =>
        IsEmpty && Replacements.Current is null ? null : FindRefusal(table, key, payload);

    private CommandRefusal? FindRefusal(IReplicatedTable table, ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload)
    {
        if (table == Replacements)
            return ReplacementTable.FindTarget(payload) is { } entry ? FindReason(entry.Table, entry.Head.Span) : null;
        return RefuseRecord(table.Name, key) ?? (table as IKeysInPayload)?.KeysOf(payload)
            .Select(other => FindReason(table.Name, other.Span) ?? Replacements.RefuseStep(other.Span))
            .FirstOrDefault(reason => reason is not null);
    }

    public CommandRefusal? RefuseRecord(string table, ReadOnlySpan<byte> key) =>
        FindReason(table, key) ?? Replacements.Refuse(table, key);

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        if (MoveGates.IsOwn(context.Key))
            return MoveGates.Apply(context, state);
        if (context.Payload.IsEmpty)
            state.Delete(context.Key);
        else if (context.Key.SequenceEqual(KeyOf(Decode(context.Payload).Fence)))
            state.Put(context.Key, context.Payload.Span);
        else
            return CommandOutcome.Rejected();
        return CommandOutcome.Ok();
    }

    public bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) => true;

    public void Changed(in RecordChange change)
    {
        if (MoveGates.IsOwn(change.Key))
        {
            if (change.Value is { } record && Gates.Follow(change.Key, record.ToArray()))
                Updated.Notify();
            return;
        }

        var key = change.Key.ToArray();
        var others = _fences.RemoveAll(known => key.AsSpan().SequenceEqual(KeyOf(known.Fence)));
        _fences = change.Value is { } value ? others.Add(Decode(value.ToArray())) : others;
        Updated.Notify();
    }

    public void Load(IStateReader state)
    {
        Gates.Load(state);
        _fences = [.. state.Scan(default).Where(row => !MoveGates.IsOwn(row.Key.Span)).Select(row => Decode(row.Value.Value))];
        Updated.Notify();
    }

    /// <inheritdoc cref="MoveGates.FindReason"/>
    public CommandRefusal? FindReason(string table, ReadOnlySpan<byte> key, bool mayBeStale = false, bool ofGrains = true)
    {
        // A gate comes first, because its caller waits for the catalog.
        if (Gates.FindReason(table, key, mayBeStale, isScan: !ofGrains) is { } moving)
            return moving;
        foreach (var (fence, range) in _fences)
        {
            if ((ofGrains || fence.GrainType.Length == 0) && range?.Contains(table, key, isScan: !ofGrains) == true)
                return new(fence.Reason, (int)RefusalCode.Left);
        }

        return null;
    }

    public static byte[] KeyOf(Fence fence) => FieldWriter.Key().Text(fence.Provider).Text(fence.GrainType).Text(fence.StateName).ToKey();

    private static (Fence Fence, DataRange? Range) Decode(ReadOnlyMemory<byte> record)
    {
        var fence = Fence.Parser.ParseFrom(FieldReader.Record(record).Rest().Span);
        return (fence, DataRange.Of(fence.Provider, fence.GrainType, fence.StateName, fence.SparesQueues));
    }
}

/// <summary>A table with commands that use other records than the one of their key.</summary>
internal interface IKeysInPayload
{
    /// <summary>Returns the keys of these records. May throw for a malformed command.</summary>
    IEnumerable<ReadOnlyMemory<byte>> KeysOf(ReadOnlyMemory<byte> payload);
}
