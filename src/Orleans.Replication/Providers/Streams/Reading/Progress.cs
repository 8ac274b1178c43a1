using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// How far the subscribers of one log have come. It owns all that the next agent learns about them. Used only by the agent, one
/// turn at a time.
/// </summary>
/// <remarks>
/// Four records are stored. Each position in them is the first one that is still needed.
/// <list type="number">
/// <item>The checkpoint. The next agent reads from there, and earlier events may be removed.</item>
/// <item>The <see cref="Lead"/> of the other subscribers, while an absent class holds the checkpoint back.</item>
/// <item>The <see cref="Rewinds"/>: single subscriptions that are behind those two.</item>
/// <item>The <see cref="IdleSubscriptions"/>: those that rewind when their grains resume them.</item>
/// </list>
/// The changes of states count as one more log, with versions as positions. They have only the first two.
/// </remarks>
internal sealed partial class Progress(
    LeadStore leads, Rewinds? rewinds, DeliveryStatus status, TimeSpan interval, TimeProvider time, ILogger logger)
{
    /// <summary>In place of a position: nothing is needed.</summary>
    public const long None = long.MaxValue;

    /// <summary>The first event of each class that the agent has missed. Such a class has no cursors.</summary>
    private readonly Dictionary<GrainType, (long Position, IDisposable Waiting)> _held = [];

    private Func<long, Task> _saveCheckpoint = _ => Task.CompletedTask;
    private Task _saving = Task.CompletedTask;
    private Task _savingRewinds = Task.CompletedTask;
    private Task _checkingRewinds = Task.CompletedTask;
    private Task _checkingIdle = Task.CompletedTask;
    private long _savedAt = time.GetTimestamp();
    private bool _isOverdue;

    /// <summary>The lead that is stored, or may be.</summary>
    private Lead _lead = Lead.Nothing;

    /// <summary>What was delivered at the last interval: to all subscribers, and to those whose class is there.</summary>
    private (long All, long Others) _before;

    public long Checkpoint { get; private set; }

    /// <summary>
    /// The news of the last round. They count in the next one, because a class may leave while they are processed.
    /// </summary>
    public List<StreamNews> News { get; } = [];

    /// <summary>True once in each interval. Then call <see cref="Save"/>.</summary>
    public bool IsDue => _saving.IsCompleted && time.GetElapsedTime(_savedAt) >= interval;

    /// <summary>Null for the changes of states.</summary>
    public Rewinds? Rewinds => rewinds;

    /// <summary>Null for the changes of states.</summary>
    public IdleSubscriptions? Idle { get; init; }

    /// <summary>Reads what earlier agents have stored.</summary>
    /// <param name="end">The position after the last event.</param>
    /// <param name="saveCheckpoint">Stores a checkpoint, unless the stored one is higher.</param>
    public async Task LoadAsync(long checkpoint, long end, Func<long, Task> saveCheckpoint, CancellationToken cancellationToken)
    {
        await (rewinds?.LoadAsync(end, cancellationToken) ?? Task.CompletedTask).ConfigureAwait(true);
        await (Idle?.LoadAsync(cancellationToken) ?? Task.CompletedTask).ConfigureAwait(true);

        // A lead beyond the end belongs to events that a recovery has lost.
        var lead = await leads.ReadAsync(cancellationToken).ConfigureAwait(true);
        (Checkpoint, _saveCheckpoint, _lead) = (checkpoint, saveCheckpoint, lead.Position <= end ? lead : Lead.Nothing);
    }

    /// <summary>
    /// Begins a round. Takes the <see cref="News"/>, and keeps the checkpoint before those of the missed classes.
    /// </summary>
    /// <param name="isOverdue">True if a subscriber has had no cursor for so long that nothing may be saved.</param>
    public void Hold(SubscriberClass[] missed, bool isOverdue)
    {
        foreach (var (type, hold) in _held)
        {
            if (!missed.Any(one => one.Type == type) && _held.Remove(type))
                hold.Waiting.Dispose();
        }

        foreach (var one in missed.Where(one => !_held.ContainsKey(one.Type)))
        {
            var from = _lead.Of(one.Type);
            if (News.Where(news => one.Subscribes(news.StreamId)).Min(news => news.FindFirst(from)) is { } first)
                _held[one.Type] = (first, status.Await(one.Type));
        }

        News.Clear();
        _isOverdue = isOverdue;
    }

    /// <summary>
    /// Saves what was delivered one interval ago: a new subscriber has no cursor until it has told the agent its start.
    /// </summary>
    /// <param name="given">The agent has processed the news before this position.</param>
    /// <param name="needs">The first position that each cursor needs, and the class for which it waits, if any.</param>
    public void Save(long given, IEnumerable<(long Position, GrainType? Awaited)> needs)
    {
        var others = _isOverdue ? 0 : Math.Min(given, rewinds?.Held ?? None);
        var absent = _held.ToDictionary(hold => hold.Key, hold => hold.Value.Position);
        foreach (var (position, awaited) in needs)
        {
            if (awaited is { } type)
                absent[type] = Math.Min(position, absent.GetValueOrDefault(type, None));
            else
                others = Math.Min(others, position);
        }

        var all = absent.Values.Append(others).Min();
        var (checkpoint, passed) = (Math.Min(_before.All, all), Math.Min(_before.Others, others));
        (_before, _savedAt) = ((all, others), time.GetTimestamp());
        if (passed > Math.Max(all, _lead.Position))
            _lead = new(
                passed, absent.ToDictionary(one => one.Key, one => Math.Max(_lead.Of(one.Key), Math.Min(one.Value, passed))));
        _saving = TryAsync(SaveAsync(checkpoint, _lead));
    }

    /// <summary>Stores the rewinds if one has begun.</summary>
    public void SaveRewinds()
    {
        if (rewinds is { IsDue: true } && _savingRewinds.IsCompleted)
            _savingRewinds = TryAsync(rewinds.SaveAsync());
    }

    /// <summary>Forgets the rewinds that are over, and checks the idle subscriptions. Call it once in each interval.</summary>
    /// <param name="pending">The streams with undelivered events.</param>
    /// <param name="first">The first position that the log still has.</param>
    public void Tidy(IEnumerable<StreamId> pending, long first, CancellationToken cancellationToken)
    {
        rewinds?.OnInterval(pending, first);
        if (rewinds is not null && _checkingRewinds.IsCompleted)
            _checkingRewinds = TryAsync(rewinds.ForgetEndedAsync(cancellationToken));
        if (Idle is not null && _checkingIdle.IsCompleted)
            _checkingIdle = TryAsync(Idle.CheckAsync(cancellationToken));
    }

    /// <summary>True if some subscribers may have got this position from an earlier agent.</summary>
    public bool MayRepeat(long position) => position < _lead.Position;

    /// <summary>
    /// True if an earlier agent has delivered the batch to this subscriber, and it has not asked for it again.
    /// </summary>
    /// <param name="type">The subscriber's class, without type arguments.</param>
    public bool IsRepeat(Guid subscription, GrainType type, IAddressedBatch batch) =>
        MayRepeat(batch.Position) && batch.Recipient is { HasNamedStart: false }
        && batch.Position < Math.Min(_lead.Of(type), rewinds?.PositionOf(subscription) ?? Idle?.PositionOf(subscription) ?? None);

    /// <summary>Notes the position of a subscription that rewinds.</summary>
    /// <returns>The earlier position at which the last agent has left this subscription, or at which it became idle; mostly null.</returns>
    public long? BeginDelivery(Subscription subscription, GrainType type, EventBatch batch)
    {
        var left = rewinds!.FindInterrupted(subscription.Id);
        if (Idle?.PositionOf(subscription.Id) is { } idle)
            left = Math.Min(idle, left ?? None);

        // An empty batch that only causes a call can have the position of a missed one.
        if (left < batch.Position || (left == batch.Position && batch.IsEmpty))
            return left;

        // The batch of a stored token is no rewind yet. Otherwise each subscriber that resumes would cost a write.
        if (batch.Position >= Math.Max(Checkpoint, _lead.Of(type)))
            rewinds.End(subscription.Id);
        else if (!batch.StartsAtToken || left is not null)
            rewinds.Move(subscription, batch.Position);
        return null;
    }

    private async Task SaveAsync(long checkpoint, Lead lead)
    {
        await (Idle?.SaveAsync() ?? Task.CompletedTask).ConfigureAwait(true);
        if (checkpoint > Checkpoint)
        {
            await _saveCheckpoint(checkpoint).ConfigureAwait(false);
            Checkpoint = checkpoint;
        }

        await leads.SaveAsync(lead).ConfigureAwait(false);
    }

    [SuppressMessage("Design", "CA1031", Justification = "The save is retried. Without it, some events are delivered again.")]
    private async Task TryAsync(Task saving)
    {
        try
        {
            await saving.ConfigureAwait(false);
        }
        catch (Exception error)
        {
            var isExpected = error is ReplicationException or Raft.RaftException or OperationCanceledException;
            LogNotSaved(isExpected ? LogLevel.Debug : LogLevel.Warning, error, status.Provider);
        }
    }

    [LoggerMessage(Message = "Could not save a checkpoint of stream provider '{Provider}'. Retrying.")]
    private partial void LogNotSaved(LogLevel level, Exception error, string provider);
}
