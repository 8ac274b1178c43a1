using Orleans.Replication.Data;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Adds the states to the hits of a page.</summary>
internal sealed class StatePages<TState, TKey>(StateIndex<TState, TKey> index, StateDecoder decode, RecordFetch fetch)
    where TKey : notnull
{
    public async Task<StatePage<TState, TKey>> ReadAsync(
        EncodedQuery query, FoundPositions found, CancellationToken cancellationToken)
    {
        if (found.Split(GrainType.Create(index.GrainType)).ToList() is not [_, ..] wanted)
            return new([], null, found.IsPartial);
        var grains = wanted.ConvertAll(hit => hit.Grain);
        var (records, count) = await StateFetch.FitAsync(fetch, grains, StateFetch.PageBytes, fitting => fitting, cancellationToken)
            .ConfigureAwait(false);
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
}
