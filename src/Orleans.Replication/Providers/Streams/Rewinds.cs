using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// The positions of the subscriptions that read one log before its checkpoint. Orleans keeps them only in the agent and in the
/// subscriber's activation, and one silo may take both with it. Used only by the agent, one turn at a time.
/// </summary>
/// <param name="store">Has one item: <c>format | subscription | position | subscription | position ...</c></param>
internal sealed class Rewinds(OffsetLog store, Handshakes handshakes)
{
    /// <summary>The stream is null for an entry that was read, until its subscriber has been told.</summary>
    private readonly Dictionary<Guid, (long Position, StreamId? Stream)> _all = [];

    /// <summary>The subscriptions that the store lacks, each with the position of the batch that has its start.</summary>
    private readonly Dictionary<Guid, long> _unsaved = [];
    private bool _hasMoved;

    /// <summary>The position that the checkpoint must not pass, because only the log has the start of a rewind.</summary>
    public long Held => _unsaved.Count > 0 ? _unsaved.Values.Min() : EventCursor.None;

    /// <summary>True if <see cref="SaveAsync"/> should be called.</summary>
    public bool IsDue { get; private set; }

    public async Task LoadAsync(CancellationToken cancellationToken)
    {
        var page = await store.ReadAsync(0, 1, OffsetLog.PageBytes, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(true);
        if (page.Items is not [var item])
            return;
        for (var reader = FieldReader.Record(item.Value); !reader.IsEnd;)
        {
            var (subscription, position) = (reader.Guid(), reader.Int64());
            _all[subscription] = (position, null);
        }
    }

    public bool IsUnsaved(Guid subscription) => _unsaved.ContainsKey(subscription);

    /// <summary>Notes the starts that subscribers have stored in the log, unless the agent knows better.</summary>
    public void Read(IEnumerable<EventBatch> batches)
    {
        foreach (var batch in batches)
        {
            if (batch.Rewind is var (subscription, position) && !handshakes.KnowsStart(subscription)
                && _all.TryAdd(subscription, (position, null)))
                IsDue |= _unsaved.TryAdd(subscription, batch.Position);
        }
    }

    /// <summary>Returns where an earlier agent has left a subscription; null if this agent has taken it up, or need not.</summary>
    public long? FindInterrupted(Guid subscription) =>
        _all.TryGetValue(subscription, out var entry) && entry.Stream is null ? entry.Position : null;

    /// <summary>Notes the first position that a subscription still needs.</summary>
    public void Move(Guid subscription, StreamId stream, long position)
    {
        IsDue |= !_all.ContainsKey(subscription) && _unsaved.TryAdd(subscription, EventCursor.None);
        (_all[subscription], _hasMoved) = ((position, stream), true);
    }

    public void End(Guid subscription) => _hasMoved |= _all.Remove(subscription);

    /// <summary>Ends the rewinds of all streams that have no undelivered events, and makes the progress due.</summary>
    public void OnInterval(List<StreamId> pending)
    {
        var busy = _all.Count > 0 ? pending.ToHashSet() : [];
        foreach (var (subscription, entry) in _all)
        {
            if (entry.Stream is { } stream && !busy.Contains(stream))
                End(subscription);
        }

        IsDue |= _hasMoved;
    }

    public async Task SaveAsync()
    {
        (IsDue, _hasMoved) = (false, false);
        var (item, added) = (FieldWriter.Record(), _unsaved.Keys.ToList());
        foreach (var (subscription, entry) in _all)
            item.Guid(subscription).Int64(entry.Position);
        try
        {
            var onlyLast = new LogRules(1, 0, TimeSpan.Zero, LogOverflow.DropOldest);
            await store.AppendAsync([item.ToArray()], onlyLast, CancellationToken.None).ConfigureAwait(true);
            added.ForEach(subscription => _unsaved.Remove(subscription));
        }
        catch
        {
            _hasMoved = true;
            throw;
        }
    }
}
