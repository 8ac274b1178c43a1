using Orleans.Providers.Streams.Common;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>A subscription whose grain had no observer for some batches. Immutable.</summary>
/// <param name="Position">The first position that it needs.</param>
/// <param name="Last">The position of the last batch that it has missed.</param>
/// <param name="Missed">The number of batches with events that it has missed.</param>
internal sealed record IdleSubscription(Subscription Subscription, GrainId Grain, long Position, long Last, long Missed);

/// <summary>
/// The subscriptions of one log that wait for their grains to resume them. They hold neither the checkpoint nor the queue. One
/// is forgotten when its rewind has begun, or when the log no longer has any of its events. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class IdleSubscriptions(IdleStore store, ISubscriptions subscriptions, DeliveryStatus status)
{
    /// <summary>The cluster version from which subscribers refuse a batch without an observer.</summary>
    public const int Since = 10;

    /// <summary>The most subscriptions that one check asks the silos about.</summary>
    private const int MaxChecked = 1000;

    private readonly Dictionary<Guid, IdleSubscription> _all = [];
    private readonly HashSet<Guid> _unsaved = [];

    /// <summary>The subscriptions that the next agent would know, although perhaps without their last batches.</summary>
    private readonly HashSet<Guid> _stored = [];
    private int _nextChecked;

    /// <summary>The first position that the log still has.</summary>
    public long First { get; set; }

    /// <summary>The subscriptions whose grains have resumed. The reader takes them, and causes a delivery to each.</summary>
    public List<Subscription> Resumed { get; } = [];

    public async Task LoadAsync(CancellationToken cancellationToken)
    {
        foreach (var (id, idle) in await store.ReadAsync(cancellationToken).ConfigureAwait(true))
            _all[id] = idle;
        _stored.UnionWith(_all.Keys);
    }

    /// <summary>Returns the first position that a subscription needs; null if it is not idle.</summary>
    public long? PositionOf(Guid subscription) => _all.GetValueOrDefault(subscription)?.Position;

    public bool IsUnsaved(Guid subscription) => _all.ContainsKey(subscription) && !_stored.Contains(subscription);

    /// <summary>Notes the batches that a grain has refused.</summary>
    /// <param name="left">The position of a rewind that was interrupted before these batches; mostly null.</param>
    public void Add(Subscription subscription, GrainId grain, long? left, List<EventBatch> batches)
    {
        var known = _all.GetValueOrDefault(subscription.Id);
        var idle = known ?? (left is { } start ? new(subscription, grain, Math.Max(start, First), batches[0].Position - 1, 0) : null);
        foreach (var batch in batches.Where(batch => !batch.IsEmpty))
        {
            idle ??= new(subscription, grain, batch.Position, batch.Position - 1, 0);

            // A new agent repeats the batches after the checkpoint.
            if (batch.Position > idle.Last)
                idle = idle with { Last = batch.Position, Missed = idle.Missed + 1 };
            else if (batch.Position < idle.Position)
                idle = idle with { Position = batch.Position };
        }

        if (idle is null || idle == known)
            return;
        if (known is null)
            status.Pauses(grain, subscription.Stream);
        _all[subscription.Id] = idle;
        _unsaved.Add(subscription.Id);
    }

    /// <summary>Forgets a subscription, and counts its batches that the log no longer has.</summary>
    public void End(Guid subscription)
    {
        if (Forget(subscription) is not { } idle || idle.Position >= First)
            return;

        // Of a partly removed range, only the loss of the first batch is certain.
        var lost = idle.Last < First ? Math.Max(1, idle.Missed) : 1;
        var reason = new InvalidOperationException("The events were removed before the grain has resumed its subscription.");
        status.Skipped(idle.Subscription.Stream, new EventSequenceTokenV2(idle.Position), idle.Grain, reason, lost);
    }

    /// <summary>Looks at the next subscriptions. Their grains may have resumed, or their events may be gone.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        var some = _all.Values.Skip(_nextChecked).Take(MaxChecked).ToList();
        _nextChecked = _nextChecked + MaxChecked < _all.Count ? _nextChecked + MaxChecked : 0;
        if (some.Count == 0)
            return;
        var observed = await subscriptions.FindObservedAsync([.. some.Select(idle => (idle.Grain, idle.Subscription.Id))]).ConfigureAwait(true);
        Resumed.AddRange(some.Select(idle => idle.Subscription).Where(one => observed.Contains(one.Id)));
        foreach (var idle in some.Where(idle => Math.Max(idle.Position, idle.Last) < First))
        {
            cancellationToken.ThrowIfCancellationRequested();
            var exists = await subscriptions.ExistsAsync(idle.Subscription).ConfigureAwait(true);
            if (_all.GetValueOrDefault(idle.Subscription.Id) != idle)
                continue;
            if (exists)
                End(idle.Subscription.Id);
            else
                Forget(idle.Subscription.Id);
        }
    }

    /// <summary>Stores the changes. The checkpoint must not pass their batches before.</summary>
    public async Task SaveAsync()
    {
        Guid[] changed = [.. _unsaved];
        var added = Array.FindAll(changed, _all.ContainsKey);
        _unsaved.Clear();
        try
        {
            await store.WriteAsync(changed, _all).ConfigureAwait(true);
            _stored.UnionWith(added.Where(_all.ContainsKey));
        }
        catch
        {
            _unsaved.UnionWith(changed);
            throw;
        }
    }

    private IdleSubscription? Forget(Guid subscription)
    {
        if (_all.Remove(subscription, out var idle))
            _unsaved.Add(subscription);
        _stored.Remove(subscription);
        return idle;
    }
}

/// <summary>Stores the <see cref="IdleSubscriptions"/> of one log. One call at a time.</summary>
/// <param name="store">
/// Each change is an item, and the last one of a subscription counts. An item with only the subscription ends it.
/// <code>format | subscription | namespace | key | 1 if implicit | grain | position | last | missed</code>
/// </param>
internal sealed class IdleStore(OffsetLog store)
{
    private const int AppendsAtOnce = 64;

    /// <summary>The number of items in the log.</summary>
    private long _items;

    public async Task<Dictionary<Guid, IdleSubscription>> ReadAsync(CancellationToken cancellationToken)
    {
        Dictionary<Guid, IdleSubscription> all = [];
        for (var next = 0L; ;)
        {
            var page = await store.ReadAsync(next, 4096, OffsetLog.PageBytes, ReadConsistency.Linearizable, cancellationToken)
                .ConfigureAwait(false);
            foreach (var item in page.Items)
                Apply(item.Value, all);
            _items = page.Extent.Count;
            if (page.Items is not [.., var last] || (next = last.Offset + 1) >= page.Extent.NextOffset)
                return all;
        }
    }

    /// <summary>Appends the changes. Once most items are outdated, it appends all subscriptions, and then removes the earlier items.</summary>
    public async Task WriteAsync(Guid[] changed, Dictionary<Guid, IdleSubscription> all)
    {
        if (changed.Length == 0)
            return;
        var replacesAll = _items + changed.Length > 4L * all.Count;
        var items = (replacesAll ? changed.Union(all.Keys) : changed).Select(id => Encode(id, all.GetValueOrDefault(id))).ToList();
        var first = long.MaxValue;
        foreach (var some in items.Chunk(AppendsAtOnce))
        {
            var offsets = await Task.WhenAll(some.Select(item => store.AppendAsync([item], null, CancellationToken.None).AsTask()))
                .ConfigureAwait(false);
            first = Math.Min(first, offsets.Min());
        }

        _items += items.Count;
        if (replacesAll)
            _items = (await store.TrimAsync(first, null, null, null, CancellationToken.None).ConfigureAwait(false)).Count;
    }

    private static ReadOnlyMemory<byte> Encode(Guid id, IdleSubscription? idle)
    {
        var item = FieldWriter.Record().Guid(id);
        if (idle is { Subscription: var (_, stream, isImplicit) })
        {
            item.Bytes(stream.Namespace.Span).Bytes(stream.Key.Span).Byte(isImplicit ? (byte)1 : (byte)0);
            item.Grain(idle.Grain).Int64(idle.Position).Int64(idle.Last).Int64(idle.Missed);
        }

        return item.ToArray();
    }

    private static void Apply(ReadOnlyMemory<byte> item, Dictionary<Guid, IdleSubscription> all)
    {
        var reader = FieldReader.Record(item);
        var id = reader.Guid();
        if (reader.IsEnd)
        {
            all.Remove(id);
            return;
        }

        var subscription = new Subscription(id, StreamId.Create(reader.Span(), reader.Span()), IsImplicit: reader.Byte() == 1);
        all[id] = new(subscription, reader.Grain(), reader.Int64(), reader.Int64(), reader.Int64());
    }
}
