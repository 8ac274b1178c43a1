using System.Collections.Concurrent;
using System.IO.Hashing;
using System.Text;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <summary>A page of a feed, before its states are decoded.</summary>
/// <param name="Changes">Each record has version 0 if it does not exist.</param>
internal sealed record StoredChanges(
    StateSource Source, List<(GrainId Grain, ScannedRecord Record)> Changes, string Cursor, bool StartsOver, bool IsAtEnd);

/// <summary>
/// Reads the pages of feeds, on a silo or a client (SAFETY 45). It needs no declaration: the header in the group <c>default</c>
/// leads to the states. A state is read after its entry, so it may be newer. Its later entry then repeats it.
/// </summary>
internal sealed partial class FeedReader(DataRoutes routes, StatePlaces places, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    /// <summary>How long a call waits for a change, and for a feed that is being built or moved.</summary>
    public const int WaitSeconds = 5;

    private const int MaxEntries = 1000;

    /// <summary>With fewer entries for each shard, a page would mostly consist of requests.</summary>
    private const int MinEntriesOfGroup = 16;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>Replaces the wait for a change if no silo takes that wait, for example at the limit of watches.</summary>
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(500);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);
    private readonly ConcurrentDictionary<string, IndexHeader> _known = new(StringComparer.Ordinal);

    private string Service => routes.View.Catalog.Find(DataNames.Service)?.Places[0] ?? "";

    /// <param name="waits">False to return at once at the end of the feed.</param>
    /// <inheritdoc cref="IStateFeeds.ReadAsync" path="/exception"/>
    public async Task<StoredChanges> ReadAsync(string name, string? cursor, bool waits, CancellationToken cancellationToken)
    {
        var (page, waitAsync) = await RepeatAsync(name, cursor, cancellationToken).ConfigureAwait(false);
        if (!waits || page is not { Changes: [], StartsOver: false, IsAtEnd: true })
            return page;
        await waitAsync().ConfigureAwait(false);
        return (await RepeatAsync(name, page.Cursor, cancellationToken).ConfigureAwait(false)).Page;
    }

    private static ReplicationUnavailableException NotReady(string name, string reason) =>
        new($"Feed '{name}' cannot be read now. {reason} 'orleans-replication status' shows what it waits for.");

    private static long HistoryOf(List<IGroupClient> groups, FeedPart[] parts)
    {
        var writer = FieldWriter.Key();
        foreach (var (group, part) in groups.Zip(parts))
            writer.Text(group.Name).Guid(part.History.Epoch).Int64(part.History.Start);
        return (long)XxHash3.HashToUInt64(writer.ToArray());
    }

    /// <summary>Returns why a cursor cannot be continued; null if it can.</summary>
    private static string? FindBreak(FeedCursor cursor, List<IGroupClient> groups, FeedPart[] parts)
    {
        var pairs = cursor.Positions.Zip(parts, (position, part) => (Position: position.DeletedAfter, Part: part)).ToList();
        if (cursor.History != HistoryOf(groups, parts) || pairs.Exists(one => one.Position > one.Part.Counter))
            return "the data was restored or moved, or the feed was built again";
        return pairs.Exists(one => one.Part.Swept > one.Position) ? "the feed no longer has a deletion that the reader has missed" : null;
    }

    private static async Task<FeedPart[]> ReadPartsAsync(
        IndexHeader feed, List<IGroupClient> groups, FeedCursor? cursor, CancellationToken cancellationToken)
    {
        var parts = new FeedPart[groups.Count];
        var limit = Math.Max(MinEntriesOfGroup, MaxEntries / groups.Count);
        await groups.ForEachAsync(ReadAsync, cancellationToken).ConfigureAwait(false);
        return Array.Find(parts, part => part.Gap is not null) is { Gap: { } gap } ? throw NotReady(feed.Name, gap) : parts;

        async Task ReadAsync(IGroupClient group, CancellationToken stop)
        {
            var shard = groups.IndexOf(group);
            parts[shard] = await FeedPart.ReadAsync(group, feed, cursor?.Positions[shard], limit, stop).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Reads the records of the entries. The shards share the bytes of the page: in turns, each adds the states of its next command.
    /// Shortens the parts that have not fitted.
    /// </summary>
    /// <param name="first">The shard with the first turn. Only that turn may exceed the page.</param>
    private static async Task<List<(GrainId, ScannedRecord)>> FetchAsync(
        StateSource source, List<IGroupClient> groups, FeedPart[] parts, int first, CancellationToken cancellationToken)
    {
        var entries = (
            from shard in Enumerable.Range(0, parts.Length)
            from command in parts[shard].Entries.GroupBy(entry => entry.Index).Index()
            from entry in command.Item
            let turn = (command.Index * parts.Length) + ((shard - first + parts.Length) % parts.Length)
            orderby turn
            select (Turn: turn, Shard: shard, entry.Grain)).ToList();
        var fetch = StateFetch.From(source, groups, groups.Zip(parts).ToDictionary(one => one.First, one => one.Second.Counter));
        var (records, count) = await StateFetch
            .FitAsync(fetch, entries.ConvertAll(entry => entry.Grain), StateFetch.PageBytes, RoundToTurn, cancellationToken)
            .ConfigureAwait(false);
        var taken = entries.Take(count).CountBy(entry => entry.Shard).ToDictionary();
        for (var shard = 0; shard < parts.Length; shard++)
            parts[shard] = parts[shard].Take(taken.GetValueOrDefault(shard));
        return [.. parts.SelectMany(part => part.Entries).Select(entry => (entry.Grain, records.GetValueOrDefault(entry.Grain)))];

        int RoundToTurn(int fitting) => entries.FindIndex(entry => entry.Turn == entries[fitting].Turn) is > 0 and var start
            ? start
            : entries.FindLastIndex(entry => entry.Turn == entries[0].Turn) + 1;
    }

    /// <summary>Reads a page. Repeats that for some seconds while the feed is not ready, or its states are moving.</summary>
    private async Task<Answer> RepeatAsync(string name, string? cursor, CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        while (true)
        {
            try
            {
                var feed = _known.GetValueOrDefault(name) ?? await FindAsync(name, cancellationToken).ConfigureAwait(false);
                var answer = await ReadAsync(feed, cursor, cancellationToken).ConfigureAwait(false);
                _known[name] = feed;
                return answer;
            }
            catch (ReplicationException error)
            {
                // The feed may have been replaced, or its states may have moved.
                _known.TryRemove(name, out _);
                var hasMoved = RefusalCodes.Of(error) is RefusalCode.Moving or RefusalCode.Left;
                var isLate = time.GetElapsedTime(began).TotalSeconds >= WaitSeconds;
                if (isLate && RefusalCodes.Of(error) == RefusalCode.Moving)
                    throw NotReady(name, error.Message);
                if (isLate || !(hasMoved || error is ReplicationUnavailableException))
                    throw;
                await Task.Delay(RetryPause, time, cancellationToken).ConfigureAwait(false);
                if (hasMoved)
                    await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task<IndexHeader> FindAsync(string name, CancellationToken cancellationToken) =>
        await IndexHeader.FindAsync(routes.ClientOf(ReplicationGroups.Default), FeedTable.TableName, name, cancellationToken)
            .ConfigureAwait(false) ?? throw new ReplicationUnavailableException(
            $"Feed '{name}' cannot be read now, because the cluster does not have it. Check the name, and that each silo with a replica "
            + "declares it with AddStateFeed. For a declared feed, 'orleans-replication status' shows what it waits for.");

    private async Task<Answer> ReadAsync(IndexHeader feed, string? text, CancellationToken cancellationToken)
    {
        var groups = await places.LocateAsync(feed.Source, cancellationToken).ConfigureAwait(false);
        if ((groups.Count == 0 ? $"The catalog lacks '{feed.Source.Provider}'." : places.FindObstacle(feed.Source)) is { } obstacle)
            throw NotReady(feed.Name, obstacle);
        var given = FeedCursor.Parse(text, Service, feed.Name);
        var from = given?.Positions.Count == groups.Count ? given : null;
        var parts = await ReadPartsAsync(feed, groups, from, cancellationToken).ConfigureAwait(false);
        var reason = given is null ? null : FindBreak(given, groups, parts);
        if (reason is not null)
        {
            LogStartsOver(feed.Name, reason);
            parts = await ReadPartsAsync(feed, groups, cursor: null, cancellationToken).ConfigureAwait(false);
        }

        // The first turn changes with the cursor, so a shard with large and busy states cannot keep the others waiting.
        var first = (int)(XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(text ?? "")) % groups.Count);
        var changes = await FetchAsync(feed.Source, groups, parts, first, cancellationToken).ConfigureAwait(false);
        var next = new FeedCursor(HistoryOf(groups, parts), Array.ConvertAll(parts, part => part.Next));
        var isAtEnd = Array.TrueForAll(parts, part => part.Next.After == part.Counter);
        return new(
            new(feed.Source, changes, next.ToText(Service, feed.Name), StartsOver: given is null || reason is not null, isAtEnd),
            () => WaitAsync(feed, groups, next, cancellationToken));
    }

    private async Task WaitAsync(IndexHeader feed, List<IGroupClient> groups, FeedCursor cursor, CancellationToken cancellationToken)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        Task[] waits = [.. groups.Zip(cursor.Positions, WaitInAsync)];
        await Task.WhenAny(waits).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(waits).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        async Task WaitInAsync(IGroupClient group, FeedPosition position)
        {
            try
            {
                await FeedPart.WaitAsync(group, feed, position, WaitSeconds, ended.Token).ConfigureAwait(false);
            }
            catch (ReplicationException)
            {
                await Task.Delay(PollPause, time, ended.Token).ConfigureAwait(false);
            }
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "A reader of feed '{Feed}' starts over with all states, because {Reason}.")]
    private partial void LogStartsOver(string feed, string reason);

    /// <param name="WaitAsync">Waits for a change after the page.</param>
    private sealed record Answer(StoredChanges Page, Func<Task> WaitAsync);
}
