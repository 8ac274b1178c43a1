using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// A key of a unique index that a command gives to a state. The command is refused, unless it is certain that no other
/// state has the key (SAFETY 42). Uniqueness is not stored: the declaration of the leader decides.
/// </summary>
internal readonly record struct AddedKey(DeclaredIndex Index, byte[] Key)
{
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
            throw new CommandRefusedException(new($"{RefusalCodes.DuplicateText}{name}'.", Code: 0));
        if (entries.Scan(keys.Skipped([])).Any())
            throw NotYet(Index, "It has skipped a state, which may have the key. 'orleans-replication indexes' names that state.");
    }

    /// <remarks>A ready index has the keys, which saves the deserialization of the former state.</remarks>
    private static IReadOnlyList<byte[]> ReadFormerKeys(DeclaredIndex unique, SelectedRecord record, IAccompaniedCommand command)
    {
        var entries = command.Open();
        if (!IsReady(unique, entries))
            return new SelectedRecord(record.Key.ToArray(), command.Before(record.Key)).Select(unique).Keys;
        return entries.TryGet(new IndexKeys(unique.Index.Name).Reverse(record.Key), out var reverse)
            ? Selection.Decode(reverse.Value)
            : [];
    }

    private static bool IsReady(DeclaredIndex unique, IStateReader entries) =>
        IndexHeader.Find(entries, unique.Index.Name) is { Phase: IndexPhase.Ready } header && header.Id == unique.Id;

    /// <remarks>Callers of all releases repeat a write with this code, for twice their time limit.</remarks>
    private static CommandRefusedException NotYet(DeclaredIndex unique, string reason) =>
        new(new($"The unique index '{unique.Index.Name}' takes no new key yet. {reason}", (int)RefusalCode.Replacing));
}
