using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Jobs;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>
/// Removes the <see cref="TriggerRecord"/> of a declared trigger whose index is complete and empty, and writes the note again
/// when states wait. So the note is right when a later build drops the index.
/// </summary>
internal sealed class TriggerRecorder(TriggerNoting noting, ITriggerIndexes indexes) : IJobSource
{
    public string Name => "records of triggers";

    public TimeSpan Interval => TimeSpan.FromSeconds(5);

    public bool IsNeeded => noting.Declared.Count > 0;

    public IEnumerable<LeaderJob> FindDue(LedGroup led) =>
        led.Group.Name == ReplicationGroups.Default ? [new("The recording of the triggers", RunAsync)] : [];

    /// <remarks>The table is read first. So a note that a silo writes meanwhile fails the command, and is not removed.</remarks>
    private async Task RunAsync(JobRun run)
    {
        var noted = ContractTable.ReadLocal(run.Group);
        List<ContractTable.Change> changes = [];
        foreach (var trigger in noting.Declared)
        {
            var hasWaiting = await indexes.HasWaitingAsync(trigger, run.Ended).ConfigureAwait(false);
            if (hasWaiting is { } mayWait && trigger.ToChange(noted, mayWait) is { } change)
                changes.Add(change);
        }

        if (changes.Count > 0)
            await run.Client.ProposeAsync(ContractTable.ToCommand(noted, changes), run.Ended).ConfigureAwait(false);
    }
}
