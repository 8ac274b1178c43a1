using System.Runtime.CompilerServices;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>The entries of a provider that have no record yet, because they wait in rows of a former store.</summary>
internal interface IWaitingEntries
{
    /// <summary>
    /// The number of rows that <see cref="ReadAsync"/> has left out, because their grain is not certain.
    /// </summary>
    long Uncertain { get; }

    /// <summary>Returns the entries as their grains would read them. Each has the version of its row.</summary>
    IAsyncEnumerable<EntryRecord> ReadAsync(StateFilter filter, GrainId? grain, CancellationToken cancellationToken);

    /// <summary>Returns those entries that have the key of a row with a value, whoever its owner is.</summary>
    Task<List<EntryId>> FindFittingAsync(IReadOnlyList<EntryId> entries, CancellationToken cancellationToken);

    /// <summary>
    /// Returns how to show a stored record afterwards; null if <see cref="ReadAsync"/> has returned its entry.
    /// </summary>
    EntryRecord? Reconcile(EntryRecord stored);

    /// <summary>
    /// Gives an entry its record, as a read of its grain would. Does nothing without the provider, or if the entry is not known
    /// to be able to read its row.
    /// </summary>
    Task PlaceAsync(EntryId entry, CancellationToken cancellationToken);
}

/// <summary>
/// The entries as grains see them: the stored ones, and the <see cref="IWaitingEntries"/>. Lives for one request.
/// </summary>
/// <param name="services">Those of a silo or a client; null for a backup.</param>
internal sealed class ShownEntries(EntryReader reader, IServiceProvider? services)
{
    private const int MaxParallel = 128;

    private Dictionary<string, IWaitingEntries> _waiting = [];

    /// <summary>The rows that the last reading has left out, and that may belong to the selected grains.</summary>
    public long UncertainRows => _waiting.Values.Sum(waiting => waiting.Uncertain);

    /// <inheritdoc cref="IStateListing.ListAsync(StateFilter, CancellationToken)"/>
    public async IAsyncEnumerable<ListedState> ListAsync(
        StateFilter filter, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var (open, partBytes) = (default(ListedState), 0L);
        await foreach (var found in ReadAsync(filter, null, false, cancellationToken).ConfigureAwait(false))
        {
            var (entry, layout, part, record) = found;
            if (part is not null)
            {
                partBytes += record.Length;
                continue;
            }

            if (open is not null)
                yield return partBytes == 0 ? open : open with { Bytes = open.Bytes + partBytes };
            open = layout.IsCleared(record.Value)
                ? null
                : new(entry.Provider, entry.Grain, entry.Name, record.Version, layout.SizeOf(record));
            partBytes = found.BytesBefore;
        }

        if (open is not null)
            yield return open with { Bytes = open.Bytes + partBytes };
    }

    /// <inheritdoc cref="EntryReader.ReadAsync(StateFilter, GrainId?, bool, CancellationToken)"/>
    public IAsyncEnumerable<EntryRecord> ReadAsync(
        StateFilter filter, GrainId? grain, bool withValues, CancellationToken cancellationToken)
    {
        var (all, stored) = (_waiting = Open(filter), reader.ReadAsync(filter, grain, withValues, cancellationToken));

        // The rows come first. Otherwise, an entry would be missed if its grain took the row between the two scans.
        return all.Count == 0 ? stored : all.Values.ToAsyncEnumerable()
            .SelectMany(waiting => waiting.ReadAsync(filter, grain, cancellationToken))
            .Concat(stored.Select(Reconcile).Where(found => found is not null).Select(found => found!.Value));

        EntryRecord? Reconcile(EntryRecord found) =>
            all.TryGetValue(found.Entry.Provider, out var waiting) ? waiting.Reconcile(found) : found;
    }

    /// <summary>Gives the waiting entries of a grain their records, so that they have etags for a change.</summary>
    public async Task PlaceAsync(StateFilter filter, GrainId grain, CancellationToken cancellationToken)
    {
        foreach (var waiting in Open(filter).Values)
        {
            await foreach (var found in waiting.ReadAsync(filter, grain, cancellationToken).ConfigureAwait(false))
                await waiting.PlaceAsync(found.Entry, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Gives these entries their records, so that no change hides a row that one of them would read.</summary>
    public async Task PlaceAsync(IEnumerable<EntryId> entries, CancellationToken cancellationToken)
    {
        var limits = new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken };
        foreach (var same in entries.GroupBy(entry => entry.Provider))
        {
            if (reader.Map.Find(same.Key) is { } provider
                && provider.Layout.OpenWaiting(reader, provider, services) is { } waiting)
                await Parallel.ForEachAsync(same, limits, (entry, stop) => new(waiting.PlaceAsync(entry, stop)))
                    .ConfigureAwait(false);
        }
    }

    private Dictionary<string, IWaitingEntries> Open(StateFilter filter) => (
        from provider in reader.Map.Select(filter.Provider)
        let waiting = provider.Layout.OpenWaiting(reader, provider, services)
        where waiting is not null
        select (provider.Name, waiting)).ToDictionary();
}
