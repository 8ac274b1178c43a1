using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.StateRules.Indexes;

namespace Orleans.Replication.Testing.States;

/// <summary>Answers a query by running the selector on all states of a group in memory.</summary>
internal sealed class InMemoryIndexes(InMemoryGroup group, IServiceProvider services) : IStateIndexes
{
    public Task<IndexPage<TKey>> QueryAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        var encoded = EncodedQuery.Of(index, query);
        cancellationToken.ThrowIfCancellationRequested();
        var source = new StateSource(DataNames.Of(DataNames.States, group.Name), index.GrainType, index.StateName);
        var (states, positions, isPartial) =
            (services.GetRequiredService<StateSerializer<TState>>(), new List<byte[]>(), false);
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
        }

        positions.RemoveAll(position => !encoded.Contains(position));
        return Task.FromResult(encoded.ToPage(positions, source.GrainType, isPartial, key => KeyCodec.Decode<TKey>(key)));
    }
}
