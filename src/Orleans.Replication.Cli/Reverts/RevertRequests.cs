using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Asks a silo which entries of a revert are still as in the second backup, and lets it delete entries.</summary>
/// <param name="incarnation">That of the backups' cluster.</param>
internal sealed class RevertRequests(AdminClient client, string incarnation, EntryReader good, EntryReader bad)
{
    /// <summary>A key can have kilobytes.</summary>
    private const int BatchBytes = 1 << 20;

    /// <summary>True to compare the content of an entry that has another etag.</summary>
    public bool ByValue { get; init; }

    /// <summary>True if an entry that is deleted or cleared does not come back, and is no reason to stop.</summary>
    public bool KeepsDeleted { get; init; }

    /// <summary>True if a grain could not be deactivated.</summary>
    public bool MayBeActive { get; private set; }

    /// <summary>Returns the step of each entry, with the etag that was compared. Writes nothing.</summary>
    /// <exception cref="AdminException">The backups are of another cluster, or the silo is too old.</exception>
    public async Task<List<PlannedEntry>> CompareAsync(List<ChangedEntry> entries, CancellationToken cancellationToken)
    {
        var reply = await AskAsync(entries, new() { WithContents = ByValue }, keys: null, cancellationToken).ConfigureAwait(false);
        var contents = new Queue<EntryContent>(reply.Contents);
        List<PlannedEntry> steps = [];
        foreach (var (entry, verdict) in entries.Zip(reply.Verdicts))
        {
            var planned = ByValue && verdict == RevertVerdict.Changed
                ? await CompareValueAsync(entry, contents.Dequeue(), cancellationToken).ConfigureAwait(false)
                : new(entry, StepOf(entry, verdict));

            var staysDeleted = planned.Step == RevertStep.PutBack
                ? entry.IsDeleted
                : planned.Step == RevertStep.Changed && reply.AreGone[steps.Count];
            if (KeepsDeleted && staysDeleted)
                planned = planned with { Step = RevertStep.Deleted };
            steps.Add(entry.IsInDoubt ? new(entry, RevertStep.InDoubt) : planned);
        }

        return steps;
    }

    /// <summary>Collects the keys that a deletion of the entries would release. Writes nothing.</summary>
    public Task PlanDeletionAsync(List<ChangedEntry> entries, PlannedKeys keys, CancellationToken cancellationToken) =>
        AskAsync(entries, new(), keys, cancellationToken);

    /// <summary>Deletes the entries that have their etag.</summary>
    /// <returns>The step that was taken for each entry.</returns>
    public async Task<IEnumerable<RevertStep>> DeleteAsync(List<ChangedEntry> entries, CancellationToken cancellationToken)
    {
        var reply = await AskAsync(entries, new() { Deletes = true }, keys: null, cancellationToken).ConfigureAwait(false);
        MayBeActive |= reply.MayBeActive;
        return entries.Zip(reply.Verdicts, StepOf);
    }

    private static RevertStep StepOf(ChangedEntry entry, RevertVerdict verdict) => verdict switch
    {
        RevertVerdict.Unchanged => entry.Digest.IsEmpty ? RevertStep.Delete : RevertStep.PutBack,
        RevertVerdict.Done => RevertStep.Done,
        _ => RevertStep.Changed,
    };

    private async Task<PlannedEntry> CompareValueAsync(
        ChangedEntry entry, EntryContent present, CancellationToken cancellationToken)
    {
        var former = await ContentDigest.ReadAsync(good, entry.Id, present.TimeTicks, cancellationToken).ConfigureAwait(false);
        if (former.Digest == present.Digest)
            return new(entry, RevertStep.Done);
        var damaged = await ContentDigest.ReadAsync(bad, entry.Id, present.TimeTicks, cancellationToken).ConfigureAwait(false);
        return damaged.Digest == present.Digest
            ? new(entry with { ETag = present.Etag }, StepOf(entry, RevertVerdict.Unchanged))
            : new(entry, RevertStep.Changed);
    }

    private async Task<DataReply> AskAsync(
        List<ChangedEntry> entries, RevertRequest template, PlannedKeys? keys, CancellationToken cancellationToken)
    {
        var replies = new DataReply();
        var messages = entries.ConvertAll(entry => entry.ToMessage());
        var atOnce = BatchBytes / messages.Select(message => message.CalculateSize()).Append(1).Max();
        foreach (var some in messages.Chunk(atOnce).DefaultIfEmpty([]))
        {
            var request = new RevertRequest(template) { Incarnation = incarnation, Entries = { some } };
            var reply = await PlannedKeys.AskAsync(client, new() { Revert = request }, keys, cancellationToken).ConfigureAwait(false);
            replies.MergeFrom(reply);
        }

        return replies;
    }
}
