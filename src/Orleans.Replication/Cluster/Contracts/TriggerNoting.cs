using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>Reads the indexes of triggers.</summary>
internal interface ITriggerIndexes
{
    /// <summary>Returns the triggers that have an index in the replica of this silo. Sends no request.</summary>
    IEnumerable<TriggerRecord> ListLocal();

    /// <returns>True if a state waits; false if the index is complete and empty; null if that is unknown.</returns>
    Task<bool?> HasWaitingAsync(TriggerRecord trigger, CancellationToken cancellationToken);
}

/// <param name="MayWait">True if the trigger must be noted.</param>
internal sealed record TriggerVerdict(TriggerRecord Trigger, bool IsDeclared, bool MayWait)
{
    public bool IsDroppedEarly => MayWait && !IsDeclared;
}

/// <summary>Decides which triggers a starting silo keeps noted. Without any trigger in the cluster, it sends no request.</summary>
internal sealed class TriggerNoting(
    IEnumerable<StateTrigger> declared, ITriggerIndexes indexes, IOptions<RaftReplicationOptions> options)
{
    public IReadOnlyList<TriggerRecord> Declared { get; } =
        [.. declared.Select(trigger => new TriggerRecord(trigger.Index.GrainType, trigger.Index.StateName, trigger.Name)).Distinct()];

    /// <summary>Returns the noted triggers that this build lacks, and does not give up.</summary>
    public IEnumerable<TriggerRecord> FindDropped(CatalogContracts noted) =>
        TriggerRecord.AllIn(noted).Except(Declared).Where(trigger => !IsGivenUp(trigger));

    /// <summary>Judges each trigger of these states that this build declares, or that the cluster knows.</summary>
    public async Task<List<TriggerVerdict>> JudgeAsync(
        CatalogContracts noted, IReadOnlyList<DeclaredContract> states, CancellationToken cancellationToken)
    {
        var notes = TriggerRecord.AllIn(noted);
        var all = Declared.Union(notes).Union(indexes.ListLocal()).Where(trigger => states.Any(state => trigger.IsOf(state.Address)));
        return [.. await Task.WhenAll(all.Select(JudgeOneAsync)).ConfigureAwait(false)];

        // The leader removes the note of a declared trigger when it sees an empty index.
        async Task<TriggerVerdict> JudgeOneAsync(TriggerRecord trigger)
        {
            if (Declared.Contains(trigger))
                return new(trigger, IsDeclared: true, MayWait: true);
            if (IsGivenUp(trigger))
                return new(trigger, IsDeclared: false, MayWait: false);
            var hasWaiting = await indexes.HasWaitingAsync(trigger, cancellationToken).ConfigureAwait(false);
            return new(trigger, IsDeclared: false, hasWaiting ?? notes.Contains(trigger));
        }
    }

    private bool IsGivenUp(TriggerRecord trigger) => options.Value.CatalogChanges.Contains(trigger.Permit);
}
