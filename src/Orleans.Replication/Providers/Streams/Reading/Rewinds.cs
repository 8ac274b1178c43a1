using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// The positions of the subscriptions that read one log before its checkpoint. Orleans keeps them only in the agent and in the
/// subscriber's activation, and one silo may take both with it. Used only by the agent, one turn at a time.
/// </summary>
/// <remarks>
/// A rewind is forgotten when it has caught up, or when its subscription has ended. A stored one does not name its
/// stream. If its subscriber never appears, it is forgotten when the log no longer has the events that it could have wanted.
/// </remarks>
internal sealed class Rewinds(RewindStore store, ISubscriptions subscriptions, TimeProvider time)
{
    private const int MaxChecksAtOnce = 32;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromMinutes(1);

    private readonly Dictionary<Guid, Entry> _all = [];

    /// <summary>The end of the log when the stored rewinds were read.</summary>
    private long _loadedEnd;
    private bool _hasMoved;

    /// <summary>The position that the checkpoint must not pass, because only the log has the start of a rewind.</summary>
    public long Held => _all.Values.Select(entry => entry.StartBatch).Append(Progress.None).Min();

    /// <summary>True if <see cref="SaveAsync"/> should be called.</summary>
    public bool IsDue { get; private set; }

    /// <param name="end">The position after the last event.</param>
    public async Task LoadAsync(long end, CancellationToken cancellationToken)
    {
        foreach (var (subscription, position) in await store.ReadAsync(cancellationToken).ConfigureAwait(true))
            _all[subscription] = new() { Position = position, IsStored = true, IsConfirmed = true };
        _loadedEnd = end;
    }

    /// <summary>True while the next agent would not know that a subscription rewinds.</summary>
    public bool IsUnsaved(Guid subscription) =>
        _all.GetValueOrDefault(subscription) is { IsStored: false, StartBatch: Progress.None };

    /// <summary>Returns the first position that a subscription needs; null if it does not rewind.</summary>
    public long? PositionOf(Guid subscription) => _all.GetValueOrDefault(subscription)?.Position;

    /// <summary>
    /// Returns where an earlier agent has left a subscription; null if this agent has taken it up, or need not.
    /// </summary>
    public long? FindInterrupted(Guid subscription) =>
        _all.GetValueOrDefault(subscription) is { IsTakenUp: false } entry ? entry.Position : null;

    /// <summary>Notes the starts that subscribers have stored in the log, unless the agent knows better.</summary>
    public void Read(IEnumerable<EventBatch> batches)
    {
        foreach (var batch in batches)
        {
            if (batch.Rewind is not var (subscription, position) || subscriptions.KnowsStart(subscription))
                continue;
            if (!_all.TryGetValue(subscription, out var entry))
                _all[subscription] = entry = new() { Position = position, StartBatch = batch.Position };
            (entry.Stream, entry.CheckAt) = (batch.StreamId, After(EventBatch.RewindLifetime));
        }
    }

    /// <summary>Notes the first position that a subscription still needs.</summary>
    public void Move(Subscription subscription, long position)
    {
        if (!_all.TryGetValue(subscription.Id, out var entry))
            _all[subscription.Id] = entry = new();
        if (!entry.IsTakenUp)
            entry.CheckAt = subscription.IsImplicit ? long.MaxValue : After(CheckInterval);
        (entry.Position, entry.Stream, entry.IsTakenUp, entry.IsConfirmed) = (position, subscription.Stream, true, true);
        (IsDue, _hasMoved) = (IsDue || !entry.IsStored, true);
    }

    public void End(Guid subscription) => _hasMoved |= _all.Remove(subscription, out var entry) && entry.IsConfirmed;

    /// <summary>Ends the rewinds that have nothing left to read, and makes the progress due.</summary>
    /// <param name="pending">The streams with undelivered events.</param>
    /// <param name="first">The first position that the log still has.</param>
    public void OnInterval(IEnumerable<StreamId> pending, long first)
    {
        var busy = _all.Count > 0 ? pending.ToHashSet() : [];
        foreach (var (subscription, entry) in _all)
        {
            if (entry.Stream is { } stream ? entry.IsTakenUp && !busy.Contains(stream) : first >= _loadedEnd)
                End(subscription);
        }

        IsDue |= _hasMoved;
    }

    /// <summary>Asks Orleans which subscriptions still exist. Only those are worth storing.</summary>
    public async Task ForgetEndedAsync(CancellationToken cancellationToken)
    {
        var now = time.GetTimestamp();
        var due = _all.Where(one => one.Value.CheckAt <= now).ToLookup(one => one.Value.Stream!.Value);
        foreach (var some in due.Chunk(MaxChecksAtOnce))
        {
            cancellationToken.ThrowIfCancellationRequested();
            await Task.WhenAll(some.Select(CheckAsync)).ConfigureAwait(true);
        }

        async Task CheckAsync(IGrouping<StreamId, KeyValuePair<Guid, Entry>> ofStream)
        {
            var existing = await TryListAsync(ofStream.Key).ConfigureAwait(true);

            // A start that was read again meanwhile is newer than the answer.
            foreach (var (subscription, entry) in ofStream.Where(one => one.Value.CheckAt <= now))
            {
                if (existing?.Contains(subscription) == false)
                    End(subscription);
                else
                    (entry.IsConfirmed, entry.CheckAt, IsDue) = (true, After(CheckInterval), IsDue || !entry.IsStored);
            }
        }
    }

    public async Task SaveAsync()
    {
        (IsDue, _hasMoved) = (false, false);
        var saved = _all.Where(one => one.Value.IsConfirmed).ToList();
        try
        {
            await store.WriteAsync(saved.ConvertAll(one => (one.Key, one.Value.Position))).ConfigureAwait(true);
            saved.ForEach(one => (one.Value.IsStored, one.Value.StartBatch) = (true, Progress.None));
        }
        catch
        {
            _hasMoved = true;
            throw;
        }
    }

    private long After(TimeSpan wait) => time.GetTimestamp() + (long)(wait.TotalSeconds * time.TimestampFrequency);

    [SuppressMessage("Design", "CA1031", Justification = "Without an answer, the rewinds are kept, and checked again later.")]
    private async Task<HashSet<Guid>?> TryListAsync(StreamId stream)
    {
        try
        {
            return [.. await subscriptions.ListAsync(stream).ConfigureAwait(true)];
        }
        catch (Exception)
        {
            return null;
        }
    }

    private sealed class Entry
    {
        public long Position { get; set; }

        /// <summary>Null for an entry that only the store has.</summary>
        public StreamId? Stream { get; set; }

        /// <summary>The position of the batch with its start, until the store has the entry.</summary>
        public long StartBatch { get; set; } = Progress.None;

        /// <summary>The timestamp at which Orleans is asked whether the subscription exists.</summary>
        public long CheckAt { get; set; } = long.MaxValue;

        /// <summary>False while only the log tells of the subscription. It may have ended, or never have begun.</summary>
        public bool IsConfirmed { get; set; }

        /// <summary>True once this agent has brought the subscriber to the position.</summary>
        public bool IsTakenUp { get; set; }

        public bool IsStored { get; set; }
    }
}

internal readonly record struct Subscription(Guid Id, StreamId Stream, bool IsImplicit);

/// <summary>What an agent knows about the explicit subscriptions.</summary>
internal interface ISubscriptions
{
    /// <summary>True if the subscriber has told this agent where it continues.</summary>
    bool KnowsStart(Guid subscription);

    /// <summary>Asks Orleans for the explicit subscriptions of a stream.</summary>
    Task<IEnumerable<Guid>> ListAsync(StreamId stream);

    /// <summary>False only if it is certain that the subscription has ended.</summary>
    Task<bool> ExistsAsync(Subscription subscription);

    /// <summary>Asks all silos which of the subscriptions have an observer now. A silo that does not answer counts as having none.</summary>
    Task<HashSet<Guid>> FindObservedAsync((GrainId Grain, Guid Subscription)[] asked);
}

/// <summary>Stores the <see cref="Rewinds"/> of one log. One call at a time.</summary>
/// <param name="store">
/// Its items are <c>format | subscription | position | subscription | position ...</c> There is only one, unless that
/// would exceed a command. Release 0.3.0 reads only the first.
/// </param>
internal sealed class RewindStore(OffsetLog store)
{
    private int _maxInItem = int.MaxValue;

    /// <returns>After an interrupted write, a subscription can occur twice. The later position counts.</returns>
    public async Task<List<(Guid Subscription, long Position)>> ReadAsync(CancellationToken cancellationToken)
    {
        var all = new List<(Guid, long)>();
        for (var (next, end) = (0L, 1L); next < end;)
        {
            var page = await store.ReadAsync(next, 1, OffsetLog.PageBytes, ReadConsistency.Linearizable, cancellationToken)
                .ConfigureAwait(false);
            if (page.Items is not [var item])
                break;
            for (var reader = FieldReader.Record(item.Value); !reader.IsEnd;)
                all.Add((reader.Guid(), reader.Int64()));
            (next, end) = (item.Offset + 1, page.Extent.NextOffset);
        }

        return all;
    }

    /// <summary>
    /// Replaces all stored rewinds, which can take several appends. Only the last append removes the old items, so
    /// a failure before it loses no rewind.
    /// </summary>
    public async Task WriteAsync(List<(Guid Subscription, long Position)> all)
    {
        var parts = all.Chunk(_maxInItem).DefaultIfEmpty([]).ToList();
        try
        {
            foreach (var (index, part) in parts.Index())
            {
                var item = FieldWriter.Record();
                foreach (var (subscription, position) in part)
                    item.Guid(subscription).Int64(position);
                var rules = new LogRules(index == parts.Count - 1 ? parts.Count : 0, 0, TimeSpan.Zero, LogOverflow.DropOldest);
                await store.AppendAsync([item.ToArray()], rules, CancellationToken.None).ConfigureAwait(false);
            }
        }
        catch (Exception error) when (error is ArgumentException or OperationRejectedException && parts[0].Length > 1)
        {
            // A silo without a replica does not know the size of a command.
            _maxInItem = (parts[0].Length + 1) / 2;
            await WriteAsync(all).ConfigureAwait(false);
        }
    }
}
