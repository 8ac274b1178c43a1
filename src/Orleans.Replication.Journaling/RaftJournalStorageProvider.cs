using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Journaling;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.DurableJournals;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Journaling;

/// <summary>A named provider of journals in a Raft group or a shard set. Also lists the journals.</summary>
internal sealed class RaftJournalStorageProvider(string name, string format, RaftJournalStorageOptions options, Func<GrainId, IGroupClient> groupOf, Func<IReadOnlyList<IGroupClient>> groups)
    : IJournalStorageProvider, IJournalStorageCatalog
{
    private static readonly Comparer<ReadOnlyMemory<byte>> ByBytes = Comparer<ReadOnlyMemory<byte>>.Create(static (one, other) => one.Span.SequenceCompareTo(other.Span));

    private readonly NewJobShards _newShards = new(TimeProvider.System);

    /// <summary>Creates the provider with a name.</summary>
    public static RaftJournalStorageProvider Create(IServiceProvider services, string name)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftJournalStorageOptions>>().Get(name);
        var route = services.GetRoute(DataNames.DurableJournals, name, options.Group);
        return new(
            name,
            services.GetRequiredService<IOptions<JournaledStateManagerOptions>>().Value.JournalFormatKey,
            options,
            route.For,
            route.All)
        {
            Writer = services.GetService<PatientWriter>(),
        };
    }

    /// <summary>Null outside a silo.</summary>
    private PatientWriter? Writer { get; init; }

    /// <inheritdoc/>
    public IJournalStorage CreateStorage(JournalId journalId) => journalId.IsDefault
        ? throw new ArgumentException("The id of the journal is empty.", nameof(journalId))
        : new RaftJournalStorage(journalId, SegmentKeys.Header(name, journalId.Value), format,
            options.CompactionThresholdBytes, () => groupOf(SegmentKeys.GrainOf(journalId.Value)), _newShards, Writer);

    /// <summary>Lists the journals that existed when the listing started, ordered by the bytes of their ids. Reads only the headers, and the properties if metadata is requested.</summary>
    public async IAsyncEnumerable<JournalCatalogEntry> ListAsync(
        JournalCatalogListOptions? options = null, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        var (prefix, min, max) = (options?.Prefix.Value ?? string.Empty, options?.MinId.Value, options?.MaxId.Value);
        var withMetadata = options?.IncludeMetadata == true;
        var headers = SegmentKeys.Header(name, prefix);
        var ranges = withMetadata ? new[] { RecordRange.Prefix(headers), RecordRange.Prefix(SegmentKeys.Properties(headers)) } : [RecordRange.Prefix(headers)];
        var snapshots = new ConcurrentQueue<IStateSnapshot>();
        try
        {
            await groups.FollowAsync(all =>
            {
                while (snapshots.TryDequeue(out var former))
                    former.Dispose();
                return all.ForEachAsync(
                    async (group, stop) =>
                        snapshots.Enqueue(await group.ReadAsync(SegmentKeys.TableName, ranges, stop).ConfigureAwait(false)),
                    cancellationToken);
            }).ConfigureAwait(false);
            var found = snapshots.SelectMany(snapshot => snapshot.Scan(headers).Select(row => (row.Key, Snapshot: snapshot)));
            foreach (var (key, snapshot) in snapshots.Count == 1 ? found : found.OrderBy(row => row.Key, ByBytes))
            {
                cancellationToken.ThrowIfCancellationRequested();
                var id = SegmentKeys.IdOf(key.Span);
                if ((min is null || string.CompareOrdinal(id, min) >= 0) && (max is null || string.CompareOrdinal(id, max) <= 0))
                {
                    await _newShards.WaitAsync(id, cancellationToken).ConfigureAwait(false);
                    yield return new(new(id), withMetadata ? StoredJournal.Find(key.Span, snapshot)?.ToMetadata() : null);
                }
            }
        }
        finally
        {
            foreach (var snapshot in snapshots)
                snapshot.Dispose();
        }
    }
}
