using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Reads the records of the states of some grains. A grain without a record is left out.</summary>
/// <param name="maxBytes">A larger record is returned with its length, but without its value.</param>
internal delegate Task<Dictionary<GrainId, ScannedRecord>> RecordFetch(
    IReadOnlyList<GrainId> grains, int maxBytes, CancellationToken cancellationToken);

/// <summary>Adds the states to the hits of a page.</summary>
internal sealed class StatePages<TState, TKey>(StateIndex<TState, TKey> index, StateDecoder decode, RecordFetch fetch)
    where TKey : notnull
{
    /// <summary>A page ends before its records exceed this size, unless it would have none.</summary>
    public const int MaxBytes = 4 << 20;

    public async Task<StatePage<TState, TKey>> ReadAsync(
        EncodedQuery query, FoundPositions found, CancellationToken cancellationToken)
    {
        if (found.Split(GrainType.Create(index.GrainType)).ToList() is not [_, ..] wanted)
            return new([], null, found.IsPartial);
        var (records, count) = await FetchAsync(wanted.ConvertAll(hit => hit.Grain), cancellationToken).ConfigureAwait(false);
        var (hits, isPartial) = (new List<StateHit<TState, TKey>>(count), found.IsPartial);
        Dictionary<GrainId, (object? State, IReadOnlyList<byte[]> Keys)> states = new(count);
        foreach (var (key, grain) in wanted.Take(count))
        {
            if (!states.TryGetValue(grain, out var read))
                states[grain] = read = await DecodeAsync(grain).ConfigureAwait(false);

            // The state may have changed since the index was read.
            if (read.Keys.Contains(key, ByteKeyComparer.Instance))
                hits.Add(new(KeyCodec.Decode<TKey>(key), grain, (TState)read.State!));
        }

        return new(hits, query.ContinuationOf(found with { Count = count }), isPartial);

        async ValueTask<(object?, IReadOnlyList<byte[]>)> DecodeAsync(GrainId grain)
        {
            try
            {
                var state = records.TryGetValue(grain, out var record)
                    ? await decode(grain, record.Key, new StateRecord(record.Value, record.Version), cancellationToken)
                        .ConfigureAwait(false)
                    : null;
                var selection = state is null ? new([]) : Selection.Of(index, state, grain);
                return selection.Refusal is { } refusal
                    ? throw new ReplicationUnavailableException(refusal.Message, refusal.InnerException)
                    : (state, selection.Keys);
            }
            catch (Exception error) when (query.AllowPartial && error is not (OperationCanceledException or OutOfMemoryException))
            {
                isPartial = true;
                return (null, []);
            }
        }
    }

    /// <summary>
    /// Reads the small records, and the sizes of the others. Then it reads only those large ones that fit into the page.
    /// </summary>
    /// <returns>The records, and the number of hits in the page.</returns>
    private async Task<(Dictionary<GrainId, ScannedRecord> Records, int Count)> FetchAsync(
        List<GrainId> hits, CancellationToken cancellationToken)
    {
        List<GrainId> grains = [.. hits.Distinct()];
        var records = await fetch(grains, MaxBytes / grains.Count, cancellationToken).ConfigureAwait(false);
        var (large, bytes, count) = (new List<GrainId>(), 0L, hits.Count);
        foreach (var grain in grains)
        {
            var record = records.GetValueOrDefault(grain);
            if ((bytes += record.Length) > MaxBytes && grain != grains[0])
            {
                count = hits.IndexOf(grain);
                break;
            }

            if (record.Value.Length < record.Length && records.Remove(grain))
                large.Add(grain);
        }

        if (large.Count > 0)
        {
            foreach (var (grain, record) in await fetch(large, int.MaxValue, cancellationToken).ConfigureAwait(false))
                records[grain] = record;
        }

        return (records, count);
    }
}
