using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// A key of a unique index that a command gives to a state. The command is refused, unless it is certain that no other
/// state has the key (SAFETY 42). Uniqueness is not stored: the leader or the writer declares it.
/// </summary>
internal readonly record struct AddedKey(DeclaredIndex Index, byte[] Key)
{
    /// <summary>The number of records in the sample of <see cref="RequireAgreement"/>. All writes of the group wait for it.</summary>
    private const int SampledRecords = 32;

    /// <remarks>Callers of all releases repeat a write with this code, for twice their time limit.</remarks>
    public static CommandRefusedException NotYet(string index, string reason) =>
        new(new($"The unique index '{index}' takes no new key yet. {reason}", (int)RefusalCode.Replacing));

    /// <summary>Collects the keys that a record did not have before the command. Call it before the index is updated.</summary>
    public static void FindAdded(DeclaredIndex unique, SelectedRecord record, IAccompaniedCommand command, List<AddedKey> added)
    {
        var selection = record.Select(unique);
        if (selection.Problem is { } problem)
            throw (Exception?)selection.Refusal ?? NotYet(unique, problem);
        if (selection.Keys.Count == 0)
            return;
        var former = ReadFormerKeys(unique, record, command);
        foreach (var key in selection.Keys)
        {
            if (!former.Contains(key, ByteKeyComparer.Instance))
                added.Add(new(unique, key));
        }
    }

    /// <summary>
    /// Refuses the key while the entries are known to be of another build. A new leader takes writes before its
    /// <see cref="IndexAudit"/> has begun, so it compares the first states here, until they agree.
    /// </summary>
    public void RequireAgreement(IAccompaniedCommand command, TimeProvider time)
    {
        var entries = command.Open();
        if (RepairMark.IsIn(entries, Index))
            throw NotYet(Index, RepairMark.Reason);
        if (command.Cache.ContainsKey(Index.Id) || !IsReady(Index, entries))
            return;
        var sample = new StatePageReader(Index.State.Source, [Index], time) { MaxRecords = SampledRecords }.Read(command.Records, from: default);
        if (IndexComparison.Of(Index, sample, from: default, entries).Differing.Count > 0)
            throw NotYet(Index, RepairMark.Reason);
        command.Cache[Index.Id] = Index;
    }

    /// <summary>The refusal for a key that another state has. It does not contain the key, which may be personal data.</summary>
    public CommandRefusedException Refuse()
    {
        var advice = HasNullPart(KeyCodec.Show(Index.Index.Codec.Name, Key))
            ? "A part of the key is null, which counts like any other value. To leave such states out, let the selector return no key."
            : null;
        return new(DuplicateRefusal.Of(Index.Index.Name, advice));
    }

    /// <summary>Call it when the index has all changes of the command. So the states of a transaction can swap their keys.</summary>
    /// <param name="entries">The table of the indexes. Its scans include the commands that are not committed yet.</param>
    public void RequireSingle(IStateReader entries, bool isShard)
    {
        var name = Index.Index.Name;
        if (isShard)
            throw new InvalidOperationException($"Index '{name}' cannot be unique in a shard set. Move its states to a group.");
        if (!IsReady(Index, entries))
            throw NotYet(Index, "It is being built.");
        var keys = new IndexKeys(name);
        if (entries.Scan(keys.Entry(IndexKeys.PositionOf(Key, []))).Skip(1).Any())
            throw Refuse();
        if (entries.Scan(keys.Skipped([])).Any())
            throw NotYet(Index, "It has skipped a state, which may have the key. 'orleans-replication indexes' names that state.");
    }

    private static bool HasNullPart(object? key) => key is List<object?> parts && parts.Exists(part => part is null || HasNullPart(part));

    /// <remarks>A ready index has the keys, which saves the deserialization of the former state.</remarks>
    private static IReadOnlyList<byte[]> ReadFormerKeys(DeclaredIndex unique, SelectedRecord record, IAccompaniedCommand command)
    {
        var entries = command.Open();
        if (!IsReady(unique, entries) || RepairMark.IsIn(entries, unique))
            return new SelectedRecord(record.Key.ToArray(), command.Before(record.Key)).Select(unique).Keys;
        return entries.TryGet(new IndexKeys(unique.Index.Name).Reverse(record.Key), out var reverse)
            ? Selection.Decode(reverse.Value)
            : [];
    }

    private static bool IsReady(DeclaredIndex unique, IStateReader entries) =>
        IndexHeader.Find(entries, unique.Index.Name) is { Phase: IndexPhase.Ready } header && header.Id == unique.Id;

    private static CommandRefusedException NotYet(DeclaredIndex unique, string reason) => NotYet(unique.Index.Name, reason);
}
