using System.Collections.Concurrent;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Queries indexes, on a silo or a client. It reads the header, the entries and the skipped states of each group from one
/// snapshot, and merges the entries. It needs no declaration: the header in the group <c>default</c> leads to the states.
/// </summary>
internal sealed class StateIndexes(DataRoutes routes, StatePlaces places, [SiloClock] TimeProvider time) : IStateIndexes
{
    /// <summary>A client reads the catalog again after this time, so that it learns of a migration.</summary>
    private static readonly TimeSpan MaxCatalogAge = TimeSpan.FromSeconds(1);

    /// <summary>A new cluster needs a moment for its indexes. So the first queries of a process wait this long.</summary>
    private static readonly TimeSpan FirstPatience = TimeSpan.FromSeconds(5);

    /// <summary>Null once an index has answered.</summary>
    private readonly ConcurrentDictionary<string, long?> _firstAskedAt = new(StringComparer.Ordinal);

    private readonly ConcurrentDictionary<string, IndexHeader> _known = new(StringComparer.Ordinal);
    private long _catalogReadAt;

    public async Task<IndexPage<TKey>> QueryAsync<TState, TKey>(
        StateIndex<TState, TKey> index, IndexQuery<TKey> query, CancellationToken cancellationToken = default)
        where TKey : notnull => await QueryAsync(
            EncodedQuery.Of(index, query), header => RequireSame(index, header), key =>
                KeyCodec.Decode<TKey>(key), cancellationToken)
            .ConfigureAwait(false);

    /// <param name="check">Throws if the cluster's index is not the one that the caller means.</param>
    /// <inheritdoc cref="IStateIndexes.QueryAsync" path="/exception"/>
    public async Task<IndexPage<TKey>> QueryAsync<TKey>(
        EncodedQuery query, Action<IndexHeader> check, Func<byte[], TKey> decode, CancellationToken cancellationToken)
    {
        var firstAskedAt = _firstAskedAt.GetOrAdd(query.Index, time.GetTimestamp());
        while (true)
        {
            try
            {
                var page = await AskAsync(query, check, decode, cancellationToken).ConfigureAwait(false);
                if (firstAskedAt is not null)
                    _firstAskedAt[query.Index] = null;
                return page;
            }
            catch (ReplicationUnavailableException) when (firstAskedAt is { } at && time.GetElapsedTime(at) < FirstPatience)
            {
                await Task.Delay(FirstPatience / 50, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Reads the header of an index in the group <c>default</c>.</summary>
    /// <exception cref="ReplicationUnavailableException">It has none.</exception>
    public async Task<IndexHeader> FindAsync(string name, CancellationToken cancellationToken)
    {
        var (group, key) = (routes.ClientOf(ReplicationGroups.Default), new IndexKeys(name).Header);
        try
        {
            return await group.FindAsync(IndexTable.TableName, key, cancellationToken).ConfigureAwait(false) is { } record
                ? IndexHeader.Decode(key, record.Value, record.Version)
                : throw Incomplete(name, IndexPart.NotCreated(group.Name));
        }
        catch (ReplicationConfigurationException error) when (error.Message.Contains(
            $"no table '{IndexTable.TableName}'", StringComparison.Ordinal))
        {
            throw Incomplete(name, IndexPart.NotCreated(group.Name));
        }
    }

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

    private async Task<IndexPage<TKey>> AskAsync<TKey>(
        EncodedQuery query, Action<IndexHeader> check, Func<byte[], TKey> decode, CancellationToken cancellationToken)
    {
        for (long? waitsSince = null; ;)
        {
            var header = _known.GetValueOrDefault(query.Index)
                ?? await FindAsync(query.Index, cancellationToken).ConfigureAwait(false);
            try
            {
                check(header);
                var (positions, isPartial) = await ReadAsync(header, query, cancellationToken).ConfigureAwait(false);
                _known[query.Index] = header;
                return query.ToPage(positions, header.Source.GrainType, isPartial, decode);
            }
            catch (ReplicationException error)
            {
                // The index may have been replaced, or its states may have moved.
                var wasKnown = _known.TryRemove(query.Index, out _);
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

    private async Task<(List<byte[]> Positions, bool IsPartial)> ReadAsync(
        IndexHeader index, EncodedQuery query, CancellationToken cancellationToken)
    {
        if (!routes.View.IsConfirmed || places.GroupsOf(index.Source).Count == 0
            || (!routes.HasReplicas && time.GetElapsedTime(Volatile.Read(ref _catalogReadAt)) > MaxCatalogAge))
        {
            var began = time.GetTimestamp();
            await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
            Volatile.Write(ref _catalogReadAt, began);
        }

        var (positions, isPartial) = (new List<byte[]>(), false);
        Accept(places.FindObstacle(index.Source));
        var groups = places.GroupsOf(index.Source).Select(routes.ClientOf).ToList();
        if (groups.Count == 0)
            throw Incomplete(index.Name, $"The catalog lacks '{index.Source.Provider}'.");
        routes.RequireHome(index.Source.Provider, index.Source.GrainType, groups[0].Name);

        // A waiting row and its state can be in different shards. One read could miss both while the grain takes the row.
        if (groups.Count > 1 && MoveMark.In(routes, index.Source.Provider).Exists)
            await ForEachAsync(entries: null).ConfigureAwait(false);
        await ForEachAsync(
            index.Keys.Entries(query.First, query.End) with { MaxRecords = query.Limit + 1, IsDescending = query.Descending })
            .ConfigureAwait(false);
        return (positions, isPartial);

        Task ForEachAsync(RecordRange? entries) => groups is [var only]
            ? AddAsync(only, entries, cancellationToken)
            : groups.ForEachAsync((group, stop) => AddAsync(group, entries, stop), cancellationToken);

        async Task AddAsync(IGroupClient group, RecordRange? entries, CancellationToken stop)
        {
            var (_, found, gap) = await IndexPart.ReadAsync(group, index, entries, stop).ConfigureAwait(false);
            Accept(gap);
            lock (positions)
                positions.AddRange(found);
        }

        void Accept(string? gap)
        {
            if (gap is not null)
                isPartial = query.AllowPartial ? true : throw Incomplete(index.Name, gap);
        }
    }
}
