using System.Collections.Concurrent;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Queries indexes, on a silo or a client. It reads the header, the entries and the skipped states of each group from one
/// snapshot, and merges the entries. It needs no declaration: the header in the group <c>default</c> leads to the states.
/// </summary>
internal sealed class StateIndexes(
    DataRoutes routes, StatePlaces places, [SiloClock] TimeProvider time, IServiceProvider services) : IStateIndexes
{
    /// <summary>A new cluster needs a moment for its indexes. So the first queries of a process wait this long.</summary>
    private static readonly TimeSpan FirstPatience = TimeSpan.FromSeconds(5);

    /// <summary>Null once an index has answered.</summary>
    private readonly ConcurrentDictionary<string, long?> _firstAskedAt = new(StringComparer.Ordinal);

    private readonly ConcurrentDictionary<string, IndexHeader> _known = new(StringComparer.Ordinal);

    public async Task<IndexPage<TKey>> QueryAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull => await QueryAsync(
            EncodedQuery.Of(index, query), header => RequireSame(index, header), key =>
                KeyCodec.Decode<TKey>(key), cancellationToken)
            .ConfigureAwait(false);

    public async Task<StatePage<TState, TKey>> QueryStatesAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull
    {
        var encoded = EncodedQuery.Of(index, query);
        return await RepeatAsync(index.Name, AnswerAsync, cancellationToken).ConfigureAwait(false);

        async Task<StatePage<TState, TKey>> AnswerAsync(IndexHeader header)
        {
            RequireSame(index, header);
            var decode = header.Source.Layout.OpenDecoder<TState>(header.Source, services);
            var (found, groups) = await ReadAsync(header, encoded, cancellationToken).ConfigureAwait(false);
            var pages = new StatePages<TState, TKey>(index, decode, StateFetch.From(header.Source, groups.All, groups.Versions));
            return await pages.ReadAsync(encoded, found, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <param name="check">Throws if the cluster's index is not the one that the caller means.</param>
    /// <inheritdoc cref="IStateIndexes.QueryAsync" path="/exception"/>
    public Task<IndexPage<TKey>> QueryAsync<TKey>(
        EncodedQuery query, Action<IndexHeader> check, Func<byte[], TKey> decode, CancellationToken cancellationToken)
    {
        return RepeatAsync(query.Index, AnswerAsync, cancellationToken);

        async Task<IndexPage<TKey>> AnswerAsync(IndexHeader header)
        {
            check(header);
            var (found, _) = await ReadAsync(header, query, cancellationToken).ConfigureAwait(false);
            return query.ToPage(found, header.Source.GrainType, decode);
        }
    }

    /// <summary>Reads the header of an index in the group <c>default</c>.</summary>
    /// <exception cref="ReplicationUnavailableException">It has none.</exception>
    public async Task<IndexHeader> FindAsync(string name, CancellationToken cancellationToken) =>
        await IndexHeader.FindAsync(routes.ClientOf(ReplicationGroups.Default), IndexTable.TableName, name, cancellationToken)
            .ConfigureAwait(false) ?? throw Incomplete(name, IndexPart.NotCreated(ReplicationGroups.Default));

    private static ReplicationUnavailableException Incomplete(string name, string reason) =>
        new($"Index '{name}' cannot give a complete answer. {reason}");

    private static void RequireSame(StateIndex index, IndexHeader header)
    {
        if (header.Source.GrainType.ToString() != index.GrainType || header.Source.StateName != index.StateName
            || header.Codec != index.Codec.Name)
        {
            throw new ReplicationConfigurationException(
                $"The cluster's index '{index.Name}' is for {header.Source}, with keys of the kind "
                + $"'{header.Codec}'. This process "
                + $"expects '{index.StateName}' of '{index.GrainType}', with '{index.Codec.Name}'. "
                + "Give a changed index a new name.");
        }
    }

    /// <summary>Repeats the first queries of this process while the index is not ready.</summary>
    private async Task<TPage> RepeatAsync<TPage>(
        string index, Func<IndexHeader, Task<TPage>> answer, CancellationToken cancellationToken)
    {
        var firstAskedAt = _firstAskedAt.GetOrAdd(index, time.GetTimestamp());
        while (true)
        {
            try
            {
                var page = await AskAsync(index, answer, cancellationToken).ConfigureAwait(false);
                if (firstAskedAt is not null)
                    _firstAskedAt[index] = null;
                return page;
            }
            catch (ReplicationUnavailableException) when (firstAskedAt is { } at && time.GetElapsedTime(at) < FirstPatience)
            {
                await Task.Delay(FirstPatience / 50, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task<TPage> AskAsync<TPage>(
        string index, Func<IndexHeader, Task<TPage>> answer, CancellationToken cancellationToken)
    {
        for (long? waitsSince = null; ;)
        {
            var header = _known.GetValueOrDefault(index) ?? await FindAsync(index, cancellationToken).ConfigureAwait(false);
            try
            {
                var page = await answer(header).ConfigureAwait(false);
                _known[index] = header;
                return page;
            }
            catch (ReplicationException error)
            {
                // The index may have been replaced, or its states may have moved.
                var wasKnown = _known.TryRemove(index, out _);
                if (error is not ReplicationConfigurationException)
                    throw;
                var before = places.GroupsOf(header.Source);
                await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
                if (RefusalCodes.Of(error) == RefusalCode.Moving)
                    waitsSince = await routes.PauseAsync(error, waitsSince, cancellationToken).ConfigureAwait(false);
                else if (!wasKnown && before.SequenceEqual(places.GroupsOf(header.Source)))
                    throw;
            }
        }
    }

    private async Task<(FoundPositions Found, AskedGroups Groups)> ReadAsync(
        IndexHeader index, EncodedQuery query, CancellationToken cancellationToken)
    {
        var groups = await places.LocateAsync(index.Source, cancellationToken).ConfigureAwait(false);
        var (positions, isPartial) = (new List<List<byte[]>>(), false);
        Dictionary<IGroupClient, long> versions = [];
        Accept(places.FindObstacle(index.Source));
        if (groups.Count == 0)
            throw Incomplete(index.Name, $"The catalog lacks '{index.Source.Provider}'.");

        // A waiting row and its state can be in different shards. One read could miss both while the grain takes the row.
        if (groups.Count > 1 && MoveMark.In(routes, index.Source.Provider).Exists)
            await groups.ForEachAsync((group, stop) => AddAsync(group, null, stop), cancellationToken).ConfigureAwait(false);
        var range = index.Keys.Entries(query.First, query.End) with
        {
            MaxRecords = query.ShareOf(groups.Count),
            IsDescending = query.Descending,
        };
        await groups.ForEachAsync((group, stop) => AddAsync(group, range, stop), cancellationToken).ConfigureAwait(false);
        return (query.Merge(positions, isPartial), new(groups, versions));

        async Task AddAsync(IGroupClient group, RecordRange? entries, CancellationToken stop)
        {
            var part = await IndexPart.ReadAsync(group, index, entries, stop).ConfigureAwait(false);
            Accept(part.Gap);
            if (entries is null)
                return;
            lock (positions)
            {
                positions.Add(part.Positions);
                versions[group] = part.Version;
            }
        }

        void Accept(string? gap)
        {
            if (gap is not null)
                isPartial = query.AllowPartial ? true : throw Incomplete(index.Name, gap);
        }
    }

    /// <summary>The groups of an index in the order of their shards, and the version at which each has answered.</summary>
    private sealed record AskedGroups(List<IGroupClient> All, Dictionary<IGroupClient, long> Versions);
}
