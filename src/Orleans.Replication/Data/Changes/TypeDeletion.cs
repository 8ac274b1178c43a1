using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// Counts or deletes the entries of one grain type, for <c>state delete-all</c>, in batches of limited size. Each entry
/// is deleted whole, and only if it is unchanged since it was found. The silo keeps no progress: another request finds
/// the rest.
/// </summary>
internal sealed class TypeDeletion(DataMap map, DataRoutes routes, EntryWriter writer, IServiceProvider services)
{
    /// <summary>The silos get one notice for each batch.</summary>
    private const int MaxBatch = 8192;

    /// <summary>The number of small commands that run at the same time.</summary>
    private const int MaxCommands = 128;

    private const int MaxExamples = 3;

    /// <param name="request">The entries, and whether to delete them.</param>
    /// <param name="progressed">Receives the number of records that are done, after each batch.</param>
    /// <param name="cancellationToken">Stops the work. The running batch may be deleted in part.</param>
    /// <exception cref="ArgumentException">
    /// The grain type is not one of the application, no key can have the prefix, or the provider is unknown.
    /// </exception>
    public async Task<DataReply> RunAsync(
        DeleteAllRequest request, Func<long, ValueTask> progressed, CancellationToken cancellationToken)
    {
        var (filter, moves) = (FilterOf(request), new RunningMigrations(map, services));
        await moves.PrepareReadAsync(filter, grain: null, cancellationToken).ConfigureAwait(false);
        var (reply, done, changes) = (new DeleteAllReply(), 0L, new EntryChanges(moves, routes, services));

        // A nearly full disk needs the space of deleted records back before it accepts further deletions.
        var reader = new EntryReader(map, (group, scan, stop) => scan.RunByPagesAsync(routes.ClientOf(group), stop));
        foreach (var (_, waiting) in request.Deletes ? OpenWaiting(reader, filter) : [])
            await PlaceAsync(waiting, filter, cancellationToken).ConfigureAwait(false);
        var found = reader.ReadAsync(filter, grain: null, withValues: false, cancellationToken).Where(head => head.Part is null)
            .Select(head => Deletion.Of(
                head.Entry, head.Layout, map.Find(head.Entry.Provider)!.GroupOf(head.Entry.Grain), head.Record));
        await ForEachBatchAsync(found, DeleteAsync, cancellationToken).ConfigureAwait(false);

        foreach (var (provider, waiting) in OpenWaiting(reader, filter))
        {
            var count = CountOf(provider, reply);
            await foreach (var row in waiting.ReadAsync(filter, grain: null, cancellationToken).ConfigureAwait(false))
            {
                (count.Waiting, count.KeepsRecords) = (count.Waiting + 1, true);
                AddExample(row.Entry.Grain, reply);
            }

            count.Uncertain = waiting.Uncertain;
        }

        var advice = reply is { Examples: [], Changed: 0 } ? NameAdvice.For(map, filter, grain: null) : "";

        // Entries from a time when the class had other keys can be deleted.
        return reply is { Examples: [], Changed: 0 }
            && KeysOf(filter.GrainType!.Value).FindPrefixProblem(request.KeyPrefix) is { } problem
            ? throw new ArgumentException($"No key of '{request.GrainType}' can start with '{request.KeyPrefix}'. {problem}")
            : new() { DeleteAll = reply, MayBeActive = changes.MayBeActive, Advice = advice };

        async Task DeleteAsync(Deletion[] batch)
        {
            var planned = await changes.PlanAsync(batch, cancellationToken).ConfigureAwait(false);
            var deleted = !request.Deletes ? planned : await changes.DeleteAsync(
                ChangeCause.Deletion, planned, stays => writer.DeleteAsync(planned, stays, cancellationToken), cancellationToken)
                .ConfigureAwait(false);
            foreach (var one in deleted)
            {
                var count = CountOf(one.Entry.Provider, reply);
                _ = one.IsCleared ? count.Cleared++ : count.Entries++;
                count.KeepsRecords |= one.LeavesTombstone;
                AddExample(one.Entry.Grain, reply);
            }

            reply.Changed += planned.Count - deleted.Count;
            await progressed(done += planned.Count).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Finds the next batch while the present one is deleted. Two batches are never deleted at once, because the other writes of
    /// the group would wait behind twice as many commands.
    /// </summary>
    private static async Task ForEachBatchAsync(
        IAsyncEnumerable<Deletion> found, Func<Deletion[], Task> delete, CancellationToken cancellationToken)
    {
        var batches = found.Chunk(MaxBatch).GetAsyncEnumerator(cancellationToken);
        await using var closing = batches.ConfigureAwait(false);
        var hasBatch = await batches.MoveNextAsync().ConfigureAwait(false);
        while (hasBatch)
        {
            var deleting = delete(batches.Current);
            var finding = batches.MoveNextAsync().AsTask();
            await Task.WhenAll(deleting, finding).ConfigureAwait(false);
            hasBatch = await finding.ConfigureAwait(false);
        }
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

    private static ProviderCount CountOf(string provider, DeleteAllReply reply)
    {
        if (reply.Providers.FirstOrDefault(count => count.Provider == provider) is not { } found)
            reply.Providers.Add(found = new() { Provider = provider });
        return found;
    }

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

    private GrainKeys KeysOf(GrainType type) => services.GetRequiredService<IDeclaredStates>().KeysOf(type);

    private void AddExample(GrainId grain, DeleteAllReply reply)
    {
        if (reply.Examples.Count < MaxExamples && KeysOf(grain.Type).Describe(grain) is var text
            && !reply.Examples.Contains(text))
            reply.Examples.Add(text);
    }
}
