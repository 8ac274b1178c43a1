using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// Counts or deletes the entries of one grain type, for <c>state delete-all</c>, in batches of limited size. Each entry
/// is deleted whole, and only if it is unchanged since it was found. The silo keeps no progress: another request finds
/// the rest.
/// </summary>
internal sealed class TypeDeletion(
    DataMap map, DataRoutes routes, EntryWriter writer, LoadNotice notice, IServiceProvider services)
{
    /// <summary>Each batch asks the silos once for their active grains.</summary>
    private const int MaxBatch = 8192;

    /// <summary>The number of small commands that run at the same time.</summary>
    private const int MaxCommands = 128;

    /// <summary>The number of entries with parts that are deleted at the same time.</summary>
    private const int MaxWithParts = 16;

    private readonly RunningMoves _moves = new(map, services);

    /// <param name="request">The entries, and whether to delete them.</param>
    /// <param name="progressed">Receives the number of records that are done, after each batch.</param>
    /// <param name="cancellationToken">Stops the work. The running batch may be deleted in part.</param>
    /// <exception cref="ArgumentException">
    /// The grain type is not one of the application, or the provider is unknown.
    /// </exception>
    public async Task<DataReply> RunAsync(
        DeleteAllRequest request, Func<long, ValueTask> progressed, CancellationToken cancellationToken)
    {
        var filter = FilterOf(request);
        await _moves.PrepareReadAsync(filter, grain: null, cancellationToken).ConfigureAwait(false);
        var (reply, done) = (new DataReply { DeleteAll = new() }, 0L);

        // A nearly full disk needs the space of deleted records back before it accepts further deletions.
        var reader = new EntryReader(map, (group, scan, stop) => scan.RunByPagesAsync(routes.ClientOf(group), stop));
        foreach (var (_, waiting) in request.Deletes ? OpenWaiting(reader, filter) : [])
            await PlaceAsync(waiting, filter, cancellationToken).ConfigureAwait(false);
        var found = reader.ReadAsync(filter, grain: null, withValues: false, cancellationToken)
            .Where(record => record.Part is null && !(IsCleared(record) && KeepsRecord(record)));
        await foreach (var batch in found.Chunk(MaxBatch).WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            var changed = request.Deletes ? await DeleteAsync(batch, reply, cancellationToken).ConfigureAwait(false) : [];
            foreach (var same in batch.Where(head => !changed.Contains(head.Entry)).GroupBy(head => head.Entry.Provider))
            {
                var count = CountOf(same.Key, reply.DeleteAll);
                count.Cleared += same.Count(IsCleared);
                count.Entries += same.Count(head => !IsCleared(head));
                count.KeepsRecords = KeepsRecord(same.First());
            }

            reply.DeleteAll.Changed += changed.Count;
            await progressed(done += batch.Length).ConfigureAwait(false);
        }

        foreach (var (provider, waiting) in OpenWaiting(reader, filter))
        {
            var rows = await waiting.ReadAsync(filter, grain: null, cancellationToken).LongCountAsync(cancellationToken)
                .ConfigureAwait(false);
            var count = CountOf(provider, reply.DeleteAll);
            (count.Waiting, count.Uncertain, count.KeepsRecords) = (rows, waiting.Uncertain, true);
        }

        return reply;
    }

    private static StateFilter FilterOf(DeleteAllRequest request) =>
        request.GrainType.Length == 0 || request.GrainType.StartsWith("sys.", StringComparison.Ordinal)
        ? throw new ArgumentException(
            $"'{request.GrainType}' is not a grain type of the application. Types that start with 'sys.' have records that "
            + "streams and migrations need.")
        : new()
        {
            GrainType = GrainType.Create(request.GrainType),
            KeyPrefix = request.KeyPrefix,
            Provider = request.Provider.Length > 0 ? request.Provider : null,
            Name = request.HasName ? request.Name : null,
        };

    private static bool IsCleared(EntryRecord head) => head.Layout.IsCleared(head.Record.Value);

    private static ProviderCount CountOf(string provider, DeleteAllReply reply)
    {
        if (reply.Providers.FirstOrDefault(count => count.Provider == provider) is not { } found)
            reply.Providers.Add(found = new() { Provider = provider });
        return found;
    }

    private static Task ForEachAsync(
        IEnumerable<EntryRecord> heads, int atOnce, Func<EntryRecord, Task> use, CancellationToken cancellationToken) =>
        Parallel.ForEachAsync(
            heads, new ParallelOptions { MaxDegreeOfParallelism = atOnce, CancellationToken = cancellationToken },
            (head, _) => new(use(head)));

    /// <summary>Gives the rows of a former store their records, so that they are deleted like other entries.</summary>
    private static async Task PlaceAsync(IWaitingEntries waiting, StateFilter filter, CancellationToken cancellationToken)
    {
        try
        {
            await Parallel.ForEachAsync(
                waiting.ReadAsync(filter, grain: null, cancellationToken),
                new ParallelOptions { MaxDegreeOfParallelism = MaxCommands, CancellationToken = cancellationToken },
                (row, stop) => new(waiting.PlaceAsync(row.Entry, stop))).ConfigureAwait(false);
        }
        catch (ReplicationDiskFullException)
        {
            // The other entries make room. The reply counts the rows that are left.
        }
    }

    private IEnumerable<(string Provider, IWaitingEntries Entries)> OpenWaiting(EntryReader reader, StateFilter filter) =>
        from provider in map.Select(filter.Provider)
        let waiting = provider.Layout.OpenWaiting(reader, provider, services)
        where waiting is not null
        select (provider.Name, waiting);

    private bool KeepsRecord(EntryRecord head) => RunningMoves.NeedsTombstone(routes, head.Layout, head.Entry.Provider);

    private EntryPlace PlaceOf(EntryRecord head) =>
        new(head.Layout, map.Find(head.Entry.Provider)!.GroupOf(head.Entry.Grain), head.Record.Key.ToArray());

    /// <returns>The entries that stay, because they have changed.</returns>
    private async Task<HashSet<EntryId>> DeleteAsync(EntryRecord[] heads, DataReply reply, CancellationToken cancellationToken)
    {
        var entries = heads.Where(head => !IsCleared(head)).Select(head => head.Entry).ToList();
        await _moves.PrepareChangeAsync(entries, cancellationToken).ConfigureAwait(false);
        HashSet<EntryId> changed = [];
        try
        {
            foreach (var same in heads.GroupBy(head => (head.Entry.Provider, PlaceOf(head).Group)))
                await DeleteAsync([.. same], same.Key.Group, Keep, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            // A batch that has failed, or whose tool is gone, may have deleted some entries too.
            reply.MayBeActive |= !await notice.SendAsync(heads.Select(head => head.Entry), areNew: false).ConfigureAwait(false);
            await _moves.FollowAsync(entries).ConfigureAwait(false);
        }

        return changed;

        void Keep(EntryRecord head)
        {
            lock (changed)
                changed.Add(head.Entry);
        }
    }

    /// <summary>Deletes entries of one provider in one group.</summary>
    private async Task DeleteAsync(
        EntryRecord[] heads, string group, Action<EntryRecord> changed, CancellationToken cancellationToken)
    {
        var (layout, keepsRecords) = (heads[0].Layout, KeepsRecord(heads[0]));
        var notes = services.GetKeyedService<IRemovalNotes>(heads[0].Entry.Provider);
        if (!keepsRecords && notes is not null)
        {
            await ForEachAsync(
                heads, MaxCommands, head => notes.NoteRemovalAsync(head.Entry.Grain, head.Entry.Name, cancellationToken),
                cancellationToken).ConfigureAwait(false);
        }

        if (keepsRecords || layout.HasParts)
        {
            await ForEachAsync(heads, keepsRecords ? MaxCommands : MaxWithParts, DeleteAloneAsync, cancellationToken)
                .ConfigureAwait(false);
            return;
        }

        // Memory is equal only to itself, and the load reports the memory that it was given.
        var byKey = heads.ToDictionary(head => head.Record.Key);
        var load = writer.CreateLoad(group, skipped => changed(byKey[skipped.Key]));
        foreach (var head in heads)
        {
            var deletion = LoadedRecord.Delete(head.Record.Key, head.Record.Version);
            await load.AddAsync(layout.Table, deletion, 0, cancellationToken).ConfigureAwait(false);
        }

        await load.FlushAsync(cancellationToken).ConfigureAwait(false);

        async Task DeleteAloneAsync(EntryRecord head)
        {
            var deleting = keepsRecords
                ? writer.ClearAsync(PlaceOf(head), head.Record.Version, cancellationToken)
                : writer.ReplaceAsync(PlaceOf(head), [], head: null, head.Record.Version, cancellationToken);
            if (!await deleting.ConfigureAwait(false))
                changed(head);
            else if (notes is not null)
                await notes.DropCopiesAsync(head.Entry.Grain, head.Entry.Name, CancellationToken.None).ConfigureAwait(false);
        }
    }
}
