using Orleans.Configuration;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>The states of a group that wait for a trigger, as the indexes in its local replica show them.</summary>
/// <param name="Indexes">The complete indexes of the triggers.</param>
/// <param name="Gap">A sentence if a waiting state could be missing, so that no state may expire; otherwise null.</param>
internal sealed record WaitingStates(RaftGroup Group, IReadOnlyList<IndexHeader> Indexes, string? Gap = null)
{
    /// <summary>The answer holds only if the indexes are <see cref="IsSameAs">the same</see> afterwards.</summary>
    public bool Contains(ReadOnlySpan<byte> state)
    {
        foreach (var index in Indexes)
        {
            if (Group.GetReader(IndexTable.TableName).TryGet(index.Keys.Reverse(state), out _))
                return true;
        }

        return false;
    }

    /// <summary>False if a trigger has been added meanwhile, or if an index has been incomplete.</summary>
    public bool IsSameAs(WaitingStates later) =>
        later.Gap is null && Indexes.Select(index => index.Version).SequenceEqual(later.Indexes.Select(index => index.Version));
}

/// <summary>Finds the states that an expiry must keep, because a trigger still has a call to make (SAFETY 41).</summary>
internal sealed class TriggerHolds(IReplicationHost host, SiloRules silos)
{
    /// <remarks>
    /// A trigger counts if the group has its index, if any silo declares it, or if it is noted. A rollback drops the index, and
    /// leaves the note while states may wait.
    /// </remarks>
    public WaitingStates Find(RaftGroup group, StateSource source)
    {
        var table = group.GetReader(IndexTable.TableName);
        var stored = IndexHeader.AllIn(table).FindAll(
            index => StateTrigger.NameIn(index.Name) is not null && index.Source.Key.AsSpan().SequenceEqual(source.Key));
        var complete = stored.FindAll(index => IsComplete(table, index));
        var declared = silos.IndexNamesOf(source).Select(StateTrigger.NameIn).OfType<string>().ToList();
        var noted = FindNoted(source).ToList();
        var all = declared.Concat(noted).Concat(stored.Select(NameOf));
        if (all.Except(complete.Select(NameOf)).FirstOrDefault() is not { } lacking)
            return new(group, complete);

        var reason = noted.Contains(lacking) && !declared.Contains(lacking)
            ? $"states may wait for the trigger '{lacking}', which no silo declares. Declare it again, or add "
                + $"'{new TriggerRecord("", "", lacking).Permit}' to {nameof(RaftReplicationOptions.CatalogChanges)} to give its calls up"
            : $"the index of the trigger '{lacking}' is incomplete. 'indexes' shows why";
        return new(group, complete, $"It is paused, because {reason}.");
    }

    private static string NameOf(IndexHeader index) => StateTrigger.NameIn(index.Name)!;

    private static bool IsComplete(IStateReader table, IndexHeader index) =>
        index.Phase == IndexPhase.Ready && !table.Scan(index.Keys.Skipped([])).Any();

    private IEnumerable<string> FindNoted(StateSource source) =>
        from note in TriggerRecord.AllIn(ContractTable.ReadLocal(host.GetGroup(ReplicationGroups.Default)))
        where note.GrainType == source.GrainType.ToString() && note.StateName == source.StateName
        select note.Name;
}
