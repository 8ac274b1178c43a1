using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Serialization.States;
using Orleans.Runtime;

namespace Orleans.Replication.Testing.States;

/// <summary>Answers a query by running the selector on all states of a group in memory.</summary>
internal sealed class InMemoryIndexes(InMemoryGroup group, IServiceProvider services) : IStateIndexes
{
    public Task<IndexPage<TKey>> QueryAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        var encoded = EncodedQuery.Of(index, query);
        var (found, _) = Find<TState>(index, encoded, cancellationToken);
        return Task.FromResult(encoded.ToPage(found, SourceOf(index).GrainType, key => KeyCodec.Decode<TKey>(key)));
    }

    public async Task<StatePage<TState, TKey>> QueryStatesAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        var (encoded, source) = (EncodedQuery.Of(index, query), SourceOf(index));
        var (found, records) = Find<TState>(index, encoded, cancellationToken);
        var pages = new StatePages<TState, TKey>(
            index, source.Layout.OpenDecoder<TState>(source, services), (_, _, _) => Task.FromResult(records));
        return await pages.ReadAsync(encoded, found, cancellationToken).ConfigureAwait(false);
    }

    public Task<long> CountAsync<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range = default, CancellationToken cancellationToken = default)
        where TKey : notnull => Task.FromResult(Count(index, range, byKey: false, cancellationToken).Total);

    public Task<IReadOnlyDictionary<TKey, long>> CountByKeyAsync<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range = default, CancellationToken cancellationToken = default)
        where TKey : notnull =>
        Task.FromResult<IReadOnlyDictionary<TKey, long>>(Count(index, range, byKey: true, cancellationToken).ToDictionary<TKey>());

    private IndexTally Count<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range, bool byKey, CancellationToken cancellationToken)
        where TKey : notnull
    {
        var (found, _) = Find<TState>(index, EncodedQuery.Of(index, new IndexQuery<TKey> { Range = range }), cancellationToken);
        var tally = new IndexTally(index.Name, byKey);
        var keys = new IndexKeys(index.Name);
        foreach (var position in found.All)
            tally.Add(keys.Entry(position));
        return tally;
    }

    private StateSource SourceOf(StateIndex index) =>
        new(DataNames.Of(DataNames.States, group.Name), index.GrainType, index.StateName);

    /// <returns>All positions in the range of the query, and the records of all states.</returns>
    private (FoundPositions Found, Dictionary<GrainId, ScannedRecord> Records) Find<TState>(
        StateIndex index, EncodedQuery query, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var (source, states) = (SourceOf(index), services.GetRequiredService<StateSerializer<TState>>());
        var (positions, records, isPartial) = (new List<byte[]>(), new Dictionary<GrainId, ScannedRecord>(), false);
        using var onLeader = new EmptyRequestContext();
        foreach (var (key, record) in group.ReadStates(source.Prefix).Where(row => source.IsState(row.Key.Span)))
        {
            if (states.Deserialize(record.Pieces, key.Span) is not { } state)
                continue;
            var selection = Selection.Of(index, state, source.GrainOf(key.Span));
            if (selection.Refusal is { } refusal)
                isPartial = query.AllowPartial
                    ? true : throw new ReplicationUnavailableException(refusal.Message, refusal.InnerException);
            positions.AddRange(selection.Keys.Select(one => IndexKeys.PositionOf(one, source.GrainKeyOf(key.Span))));
            records[source.GrainOf(key.Span)] = new(key, record.Version, record.Value, record.Value.Length);
        }

        List<byte[]> all = [.. query.Sort(positions.Where(position => query.Contains(position)))];
        return (new(all, Math.Min(query.Limit, all.Count), isPartial), records);
    }
}
