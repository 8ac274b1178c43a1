using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Data;

/// <summary>
/// The silo's part of <c>state revert</c>: finds out which entries of a batch were written after the second backup, and
/// deletes others if it is asked to. The silo keeps nothing between batches.
/// </summary>
internal sealed class EntryRevert(EntryReader reader, DataRoutes routes, EntryWriter writer, IServiceProvider services)
{
    private const int MaxParallel = 16;

    /// <summary>Also true for such a state that Orleans keeps in grain storage.</summary>
    public static bool IsTransactional(EntryId entry, RecordLayout layout, IServiceProvider services)
    {
        var transactions = RecordLayout.Of(DataNames.Transactions)!;
        var declared = services.GetRequiredService<IDeclaredStates>()
            .FindDeclaration(entry.Grain.Type, layout.CatalogNameOf(entry.Provider), entry.Name);
        return layout == transactions || (declared is not null && transactions.TypeIn(declared) is not null);
    }

    /// <exception cref="RpcException">The backups are of another cluster, or an entry is a transactional state.</exception>
    /// <exception cref="ArgumentException">A provider is unknown.</exception>
    public async Task<DataReply> RunAsync(RevertRequest request, CancellationToken cancellationToken)
    {
        if (request.Incarnation != (routes.ClientOf(ReplicationGroups.Default).Incarnation ?? ""))
        {
            throw new RpcException(
                FailureKind.Rejected,
                "The backups are of another cluster, or from before its restore, so their etags prove nothing here. "
                + "'export --from' and 'import' copy entries between clusters.");
        }

        var entries = request.Entries
            .Select(one => (Id: new EntryId(one.Provider, GrainKeys.Of(one.Grain)!.Value, one.Name), Asked: one))
            .ToList();
        foreach (var (id, _) in entries.DistinctBy(one => (one.Id.Provider, one.Id.Grain.Type, one.Id.Name)))
            RequireRevertible(id);
        var heads = await reader.FindHeadsAsync(entries.Select(one => one.Id), withValues: false, cancellationToken)
            .ToDictionaryAsync(head => head.Entry, cancellationToken: cancellationToken).ConfigureAwait(false);
        HashSet<EntryId> changed =
            [.. entries.Where(one => heads.GetValueOrDefault(one.Id).Record.Version != one.Asked.Etag).Select(one => one.Id)];
        var reply = new DataReply();
        if (request.Deletes)
        {
            var due = heads.Values.Where(head => !changed.Contains(head.Entry)).ToList();
            changed.UnionWith(await DeleteAsync(due, reply, cancellationToken).ConfigureAwait(false));
        }

        var digests = await EntryDigests.ReadAsync(reader, changed, cancellationToken).ConfigureAwait(false);
        reply.Verdicts.AddRange(entries.Select(one => !changed.Contains(one.Id) ? RevertVerdict.Unchanged
            : digests.GetValueOrDefault(one.Id, Google.Protobuf.ByteString.Empty) == one.Asked.Digest ? RevertVerdict.Done
            : RevertVerdict.Changed));
        reply.AreGone.AddRange(
            entries.Select(one => !heads.TryGetValue(one.Id, out var head) || head.Layout.IsCleared(head.Record.Value)));
        if (!request.WithContents)
            return reply;
        var compared = entries.Where((_, index) => reply.Verdicts[index] == RevertVerdict.Changed).Select(one => one.Id);
        foreach (var some in compared.Chunk(MaxParallel))
            reply.Contents.AddRange(await Task.WhenAll(some.Select(ReadContentAsync)).ConfigureAwait(false));
        return reply;

        async Task<EntryContent> ReadContentAsync(EntryId entry)
        {
            var content = await ContentDigest.ReadAsync(reader, entry, now: null, cancellationToken).ConfigureAwait(false);

            // A journal that is being cleared is not read, but still has a head.
            if (content.Etag == 0 && heads.TryGetValue(entry, out var head) && head.Layout.IsCleared(head.Record.Value))
                content.Etag = head.Record.Version;
            return content;
        }
    }

    /// <summary>
    /// Even a read changes the etag of a transactional state, and one side of a transaction must not go back alone.
    /// </summary>
    private void RequireRevertible(EntryId entry)
    {
        var layout = reader.Map.Find(entry.Provider)?.Layout
            ?? throw new ArgumentException(reader.Map.Unknown(entry.Provider));
        if (IsTransactional(entry, layout, services))
        {
            throw new RpcException(
                FailureKind.Rejected,
                $"{entry} is a transactional state, and cannot be reverted. Correct it with a transaction, or restore the whole "
                + "cluster. To revert other entries, select them with --type, --name or --provider.");
        }
    }

    /// <returns>The entries that stay, because they were written meanwhile.</returns>
    private async Task<IEnumerable<EntryId>> DeleteAsync(
        List<EntryRecord> heads, DataReply reply, CancellationToken cancellationToken)
    {
        var changes = new EntryChanges(new RunningMigrations(reader.Map, services), routes, services);
        var found = heads.Select(head => Deletion
            .Of(head.Entry, head.Layout, reader.Map.Find(head.Entry.Provider)!.GroupOf(head.Entry.Grain), head.Record)
            .AsByGrain(services));
        var planned = await changes.PlanAsync(found, cancellationToken).ConfigureAwait(false);
        var deleted = await changes.DeleteAsync(
            ChangeCause.Deletion, planned, stays => writer.DeleteAsync(planned, stays, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        reply.MayBeActive = changes.MayBeActive;
        return planned.Select(one => one.Entry).Except(deleted.Select(one => one.Entry));
    }
}
