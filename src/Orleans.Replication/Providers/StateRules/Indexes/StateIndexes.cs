using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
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

    public async Task<long> CountAsync<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range = default, CancellationToken cancellationToken = default)
        where TKey : notnull => (await TallyAsync(index, range, byKey: false, cancellationToken).ConfigureAwait(false)).Total;

    public async Task<IReadOnlyDictionary<TKey, long>> CountByKeyAsync<TState, TKey>(
        StateIndex<TState, TKey> index, ItemRange<TKey> range = default, CancellationToken cancellationToken = default)
        where TKey : notnull => (await TallyAsync(index, range, byKey: true, cancellationToken).ConfigureAwait(false)).ToDictionary<TKey>();

    /// <summary>Counts the entries that an index has, also while it is incomplete.</summary>
    /// <exception cref="ReplicationException">A group has not answered.</exception>
    public async Task<long> MeasureAsync(string index, CancellationToken cancellationToken)
    {
        var all = new EncodedQuery(index, first: null, end: null, descending: false, limit: 1, continuation: null) { AllowPartial = true };
        var tally = await AskAsync(index, header => TallyAsync(header, all, byKey: false, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        return tally.Total;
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
    public async Task<IndexHeader> FindAsync(string name, CancellationToken cancellationToken)
    {
        var header = await IndexHeader.FindAsync(routes.ClientOf(ReplicationGroups.Default), IndexTable.TableName, name, cancellationToken)
            .ConfigureAwait(false) ?? throw Incomplete(name, IndexPart.NotCreated(ReplicationGroups.Default));
        var declared = services.GetService<DeclaredRules>()?.Indexes.FirstOrDefault(index => index.Id == header.Id);
        return header with { Selector = declared?.Selector ?? default };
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
        var completeness = new Completeness(query);
        var groups = await FindGroupsAsync(index, completeness, cancellationToken).ConfigureAwait(false);
        List<List<byte[]>> positions = [];
        Dictionary<IGroupClient, long> versions = [];
        var range = index.Keys.Entries(query.First, query.End) with
        {
            MaxRecords = query.ShareOf(groups.Count),
            IsDescending = query.Descending,
        };
        await groups.ForEachAsync(AddAsync, cancellationToken).ConfigureAwait(false);
        return (query.Merge(positions, completeness.IsPartial), new(groups, versions));

        async Task AddAsync(IGroupClient group, CancellationToken stop)
        {
            var part = await IndexPart.ReadAsync(group, index, range, stop).ConfigureAwait(false);
            completeness.Accept(part.Gap);
            lock (positions)
            {
                positions.Add(part.Positions);
                versions[group] = part.Version;
            }
        }
    }

    private Task<IndexTally> TallyAsync<TKey>(StateIndex index, ItemRange<TKey> range, bool byKey, CancellationToken cancellationToken)
    {
        var query = EncodedQuery.Of(index, new IndexQuery<TKey> { Range = range });
        return RepeatAsync(index.Name, AnswerAsync, cancellationToken);

        Task<IndexTally> AnswerAsync(IndexHeader header)
        {
            RequireSame(index, header);
            return TallyAsync(header, query, byKey, cancellationToken);
        }
    }

    /// <summary>Counts the whole range of a query, whatever its limit is.</summary>
    private async Task<IndexTally> TallyAsync(IndexHeader index, EncodedQuery query, bool byKey, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var completeness = new Completeness(query);
        var groups = await FindGroupsAsync(index, completeness, cancellationToken).ConfigureAwait(false);
        var tally = new IndexTally(index.Name, byKey);
        var entries = index.Keys.Entries(query.First, query.End);
        await groups.ForEachAsync(CountAsync, cancellationToken).ConfigureAwait(false);
        return tally;

        Task CountAsync(IGroupClient group, CancellationToken stop) =>
            IndexPart.CountAsync(group, index, entries, tally, completeness.Accept, stop);
    }

    /// <summary>Returns the groups with the states, after the checks that precede each read of entries.</summary>
    private async Task<List<IGroupClient>> FindGroupsAsync(IndexHeader index, Completeness completeness, CancellationToken cancellationToken)
    {
        var groups = await places.LocateAsync(index.Source, cancellationToken).ConfigureAwait(false);
        completeness.Accept(places.FindObstacle(index.Source));
        if (groups.Count == 0)
            throw Incomplete(index.Name, $"The catalog lacks '{index.Source.Provider}'.");

        // A waiting row and its state can be in different shards. One read could miss both while the grain takes the row.
        if (groups.Count > 1 && MigrationMark.In(routes, index.Source.Provider).Exists)
            await groups.ForEachAsync(CheckAsync, cancellationToken).ConfigureAwait(false);
        return groups;

        async Task CheckAsync(IGroupClient group, CancellationToken stop) =>
            completeness.Accept((await IndexPart.ReadAsync(group, index, entries: null, stop).ConfigureAwait(false)).Gap);
    }

    /// <summary>Fails an answer that may lack states, unless its query allows that.</summary>
    private sealed class Completeness(EncodedQuery query)
    {
        public bool IsPartial { get; private set; }

        /// <param name="gap">Why states may be missing; null if none is.</param>
        public void Accept(string? gap)
        {
            if (gap is not null)
                IsPartial = query.AllowPartial ? true : throw Incomplete(query.Index, gap);
        }
    }

    /// <summary>The groups of an index in the order of their shards, and the version at which each has answered.</summary>
    private sealed record AskedGroups(List<IGroupClient> All, Dictionary<IGroupClient, long> Versions);
}
