using System.Buffers;
using System.Collections.Immutable;
using Google.Protobuf;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>Replaces an entry of any kind and size atomically, in small commands (SAFETY 24). Each group has this table.</summary>
/// <remarks>
/// <code>
/// step     effect                                                          readers see   writers
/// Stage    begins a copy, or keeps it alive. Loads add its parts           the former    continue
/// Hold     the copy becomes the group's current one                        the former    wait
/// Switch   writes the new head. This is the moment of the replacement      the new       wait
/// Settle   moves some parts to the entry's table, and deletes former ones  the new       wait until the last step
/// Release  undoes a Hold
/// Discard  deletes some parts of a copy that has not switched
///
/// key: 0 for the current copy;  1 | id for a copy that has not switched;  2 | id | key for a part
/// </code>
/// Readers find the parts that have not settled through <see cref="ReplacedRecords"/>. Any silo may settle, release or discard at
/// any time, so the leader completes what a lost silo or tool has begun.
/// </remarks>
internal sealed class ReplacementTable : IReplicatedTable, ISpaceUser
{
    public const string TableName = "replacements";

    public static readonly byte[] CurrentKey = [0];

    /// <summary>The note of a command that changes records, but nothing that a reader sees. It is not a valid origin.</summary>
    public static readonly byte[] UnseenNote = [byte.MaxValue];

    private const byte CopyKind = 1;
    private const byte PartKind = 2;

    /// <summary>Other writes wait for the step before them, so steps stay small.</summary>
    private const int MaxStepBytes = 256 << 10;

    private static readonly CommandRefusal Held = new("An operator replaces this entry. Retry in a moment.", (int)RefusalCode.Replacing);

    private volatile StoredCopy? _current;
    private volatile ImmutableSortedDictionary<long, StoredCopy> _staged = ImmutableSortedDictionary<long, StoredCopy>.Empty;

    public string Name => TableName;

    /// <summary>The copy whose entry accepts no writes, as this replica has applied it.</summary>
    public StoredCopy? Current => _current;

    /// <summary>The copies that have not switched.</summary>
    public IEnumerable<StoredCopy> Staged => _staged.Values;

    public static Command ToCommand(ReplacementCommand command) => new(TableName, CopyKey(command.Copy.Id), Encode(command));

    /// <summary>Reads the answer to a command, and the version of that command.</summary>
    public static (StepResult Result, long Version) ReadAnswer(in CommandResult result)
    {
        var reader = FieldReader.Record(result.Payload);
        return ((StepResult)reader.Byte(), reader.Int64());
    }

    public static byte[] CopyKey(long id) => FieldWriter.Key().Byte(CopyKind).Int64(id).ToArray();

    /// <summary>The bytes before the key of each part of a copy.</summary>
    public static byte[] PartsOf(long id) => FieldWriter.Key().Byte(PartKind).Int64(id).ToArray();

    public static Replacement? Find(IStateReader records, ReadOnlySpan<byte> key) =>
        records.TryGet(key, out var record) ? Decode(record.Value) : null;

    /// <summary>Returns the parts of a copy in a range, with the keys and the version that they get in the entry's table.</summary>
    public static IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanParts(
        IStateReader records, Replacement copy, ReadOnlyMemory<byte> first, ReadOnlyMemory<byte> end)
    {
        var prefix = PartsOf(copy.Id);
        return records.ScanRange((byte[])[.. prefix, .. first.Span], (byte[])[.. prefix, .. end.Span])
            .Select(row => KeyValuePair.Create(row.Key[prefix.Length..], new StateRecord(row.Value.Value, copy.Version)));
    }

    /// <summary>Returns the copy of a command that needs its entry in this group; null if it also runs behind a fence.</summary>
    public static Replacement? FindTarget(ReadOnlyMemory<byte> payload) =>
        ReadCommand(payload) is { Step: <= ReplacementStep.Switch } command ? command.Copy : null;

    /// <summary>Refuses a change of the current copy's entry. A command names an entry by the key of its head.</summary>
    public CommandRefusal? Refuse(string table, ReadOnlySpan<byte> key) =>
        _current?.Copy is { } copy && copy.Table == table && (key.SequenceEqual(copy.Head.Span) || copy.HasInRest(key)) ? Held : null;

    /// <summary>Refuses a step or a condition of a transaction. Its key starts with that of a head.</summary>
    public CommandRefusal? RefuseStep(ReadOnlySpan<byte> key) => _current?.Copy is { } copy && key.StartsWith(copy.Head.Span) ? Held : null;

    /// <remarks>Only the loads of the parts add data. A replacement that has switched must be able to end.</remarks>
    public bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) => true;

    public SpaceUse UseOf(in Command command) => ReadCommand(command.Payload).Step switch
    {
        ReplacementStep.Settle => SpaceUse.Moves,
        ReplacementStep.Discard => SpaceUse.Deletes,
        _ => SpaceUse.Small,
    };

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        var command = ReadCommand(context.Payload);
        var (asked, current) = (command.Copy, Find(state, CurrentKey));

        // After a move, the id may be that of another entry's copy.
        var staged = Find(state, context.Key) is { } found && found.IsSame(asked) ? found : null;
        var own = current?.IsSame(asked) == true ? current : null;
        var result = command.Step switch
        {
            ReplacementStep.Stage when asked.Id == 0 => Put(state, CopyKey(context.Index), new(asked) { Id = context.Index }),
            ReplacementStep.Settle => own is { Version: > 0 } ? Settle(own, command, context, state) : StepResult.Done,
            ReplacementStep.Release => Release(own, state),
            ReplacementStep.Discard => staged is null ? StepResult.Done : Discard(staged, own, command, state),
            _ when staged is not { IsDiscarded: false } => StepResult.Gone,
            ReplacementStep.Stage => Put(state, context.Key, staged),
            ReplacementStep.Hold => current is null ? Put(state, CurrentKey, staged) : own is null ? StepResult.Again : StepResult.Done,
            ReplacementStep.Switch => own is not null && IsApplied(state) ? Switch(own, command, context, state) : StepResult.Again,
            _ => throw new ArgumentException("The step of a replacement is newer than the version of the leader."),
        };
        var answer = FieldWriter.Record().Byte((byte)result).Int64(context.Index).ToArray();
        return new(true, answer) { Note = command.Step == ReplacementStep.Settle ? UnseenNote : null };
    }

    public void Changed(in RecordChange change)
    {
        if (change.Key is [PartKind, ..])
            return;
        var stored = change.Value is { } value ? new StoredCopy(Decode(value.ToArray()), change.Version) : null;
        if (change.Key is [CopyKind, .. var id])
            _staged = stored is null ? _staged.Remove(FieldReader.Key(id).Int64()) : _staged.SetItem(stored.Copy.Id, stored);
        else
            _current = stored;
    }

    public void Load(IStateReader state)
    {
        _current = state.TryGet(CurrentKey, out var record) ? new(Decode(record.Value), record.Version) : null;
        _staged = state.Scan(new[] { CopyKind }).Select(row => new StoredCopy(Decode(row.Value.Value), row.Value.Version))
            .ToImmutableSortedDictionary(stored => stored.Copy.Id, stored => stored);
    }

    /// <summary>The guard sees only earlier log entries. So the hold must be in one of them.</summary>
    private bool IsApplied(IStateTransaction state) => state.TryGet(CurrentKey, out var hold) && hold.Version == _current?.Version;

    private static StepResult Switch(Replacement copy, ReplacementCommand command, in CommandContext context, IStateTransaction state)
    {
        var entry = context.OtherTables!.Open(copy.Table);
        if (command.HasExpected && (entry.TryGet(copy.Head.Span, out var head) ? head.Version : 0) != command.Expected)
        {
            state.Delete(CurrentKey);
            return StepResult.Conflict;
        }

        if (command.HasHead)
            entry.Put(copy.Head.Span, command.Head.Span);
        else
            entry.Delete(copy.Head.Span);
        state.Delete(context.Key);
        return Put(state, CurrentKey, new(copy) { Version = context.Index });
    }

    private static StepResult Settle(Replacement copy, ReplacementCommand command, in CommandContext context, IStateTransaction state)
    {
        var entry = (TableTransaction)context.OtherTables!.Open(copy.Table);
        var (first, end, prefix) = (copy.Rest[0].First.Memory, copy.Rest[0].End.Memory, PartsOf(copy.Id));
        var parts = TakeSome(ScanParts(state, copy, first, end), command, ref end);
        var former = TakeSome(entry.ScanRange(first, end), command, ref end);

        // A single part may fill a whole command. So the former records before it get a step of their own.
        if (parts is [var only] && former.Count(row => row.Key.Span.SequenceCompareTo(only.Key.Span) < 0) is > 0 and var before
            && only.Key.Span.SequenceCompareTo(end.Span) < 0)
        {
            (former, end) = (former[..before], only.Key);
        }

        foreach (var (key, _) in former)
            entry.Delete(key.Span);
        foreach (var (key, part) in parts.TakeWhile(part => part.Key.Span.SequenceCompareTo(end.Span) < 0))
        {
            entry.Put(key.Span, part.Value.Span, copy.Version);
            state.Delete([.. prefix, .. key.Span]);
        }

        return Advance(state, CurrentKey, copy, end);
    }

    private static StepResult Release(Replacement? current, IStateTransaction state)
    {
        if (current is { Version: 0 })
            state.Delete(CurrentKey);
        return StepResult.Done;
    }

    /// <remarks>The record gets a new version, so the guard of each later load fails.</remarks>
    private static StepResult Discard(Replacement copy, Replacement? current, ReplacementCommand command, IStateTransaction state)
    {
        Release(current, state);
        var (end, prefix) = (copy.Rest[0].End.Memory, PartsOf(copy.Id));
        foreach (var (key, _) in TakeSome(ScanParts(state, copy, copy.Rest[0].First.Memory, end), command, ref end))
            state.Delete([.. prefix, .. key.Span]);
        return Advance(state, CopyKey(copy.Id), new(copy) { IsDiscarded = true }, end);
    }

    /// <summary>Takes the records for one step, at least one. If others follow, lowers the end to the first of them.</summary>
    private static List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> TakeSome(
        IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> rows, ReplacementCommand command, ref ReadOnlyMemory<byte> end)
    {
        var left = (long)Math.Min(MaxStepBytes, command.MaxCommandBytes / 4);
        List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> taken = [];
        foreach (var row in rows)
        {
            left -= (2 * (row.Key.Length + LoadTable.RecordOverheadBytes)) + row.Value.Pieces.Length;
            if (left < 0)
            {
                // A record that is larger than a step ends its step.
                end = taken.Count > 0 ? row.Key : (byte[])[.. row.Key.Span, 0];
                return taken.Count > 0 ? taken : [row];
            }

            taken.Add(row);
        }

        return taken;
    }

    private static StepResult Advance(IStateTransaction state, byte[] key, Replacement copy, ReadOnlyMemory<byte> done)
    {
        copy.Rest[0].First = ByteString.CopyFrom(done.Span);
        if (copy.Rest[0].First == copy.Rest[0].End)
            copy.Rest.RemoveAt(0);
        if (copy.Rest.Count == 0)
            state.Delete(key);
        else
            Put(state, key, copy);
        return copy.Rest.Count == 0 ? StepResult.Done : StepResult.Again;
    }

    private static StepResult Put(IStateTransaction state, ReadOnlySpan<byte> key, Replacement copy)
    {
        state.Put(key, Encode(copy).AsSpan());
        return StepResult.Done;
    }

    private static byte[] Encode(IMessage message) => FieldWriter.Record().Rest(message.ToByteArray()).ToArray();

    private static Replacement Decode(ReadOnlyMemory<byte> record) => Replacement.Parser.ParseFrom(FieldReader.Record(record).Rest().Span);

    private static ReplacementCommand ReadCommand(ReadOnlyMemory<byte> payload) =>
        ReplacementCommand.Parser.ParseFrom(FieldReader.Record(payload).Rest().Span);
}

/// <summary>The answer to a step. The numbers are sent between silos.</summary>
internal enum StepResult : byte
{
    Done = 0,

    /// <summary>More parts are left, or another copy is the current one, or the hold was released.</summary>
    Again = 1,

    /// <summary>The head has another version. The hold has ended.</summary>
    Conflict = 2,

    /// <summary>The group does not have the copy, or discards it.</summary>
    Gone = 3,
}

/// <param name="Version">The version of the record. It changes with each step.</param>
internal sealed record StoredCopy(Replacement Copy, long Version);

internal sealed partial class Replacement
{
    public bool IsSame(Replacement other) => (Id, Table, Head) == (other.Id, other.Table, other.Head);

    public bool HasInRest(ReadOnlySpan<byte> key)
    {
        foreach (var range in Rest)
        {
            if (key.SequenceCompareTo(range.First.Span) >= 0 && key.SequenceCompareTo(range.End.Span) < 0)
                return true;
        }

        return false;
    }
}
