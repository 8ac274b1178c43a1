using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Providers.States.Batches;

/// <summary>
/// Collects the changes of one <see cref="ReplicatedState{TState}"/> while its last batch is under way. They keep their
/// order. Only one batch is under way, because a second one could overtake the rest of the first. Thread-safe.
/// </summary>
/// <remarks>
/// It needs no timer for the time limits. A batch gets the time that its oldest call has left, and each call behind it
/// is younger. The loop runs only while a call waits for it.
/// </remarks>
internal sealed class OperationQueue(IGroupClient group, BatchRoom room)
{
    /// <summary>After a batch of at least this size, the next one waits a moment for the same callers.</summary>
    private const int MinLingeringBatch = 3;

    private static readonly TimeSpan LingerTime = TimeSpan.FromMilliseconds(1);

    private readonly BatchSender _sender = new(group, room.Time);

    /// <summary>True if the group has answered the last command. Only the loop uses it.</summary>
    private bool _isAnswered;

    // The lock guards the fields below it. A change stays in the queue until it has ended.
    private readonly Lock _lock = new();
    private readonly Queue<QueuedChange> _changes = [];
    private bool _isRunning;
    private TaskCompletionSource? _enough;
    private int _wanted;

    /// <inheritdoc cref="IGroupClient.RefuseIfBusy"/>
    [SuppressMessage("Reliability", "CA2012", Justification = "The task is returned, and the caller uses it once.")]
    public ValueTask<T>? RefuseIfBusy<T>()
    {
        lock (_lock)
        {
            if (_changes.Count == 0 || !room.Space.IsFull)
                return null;
        }

        return RefuseAsync<T>(commandBytes: 0);
    }

    /// <inheritdoc cref="IGroupClient.ProposeAsync"/>
    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken)
    {
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled<CommandResult>(cancellationToken);
        var change = new QueuedChange(command, room.Time.GetTimestamp(), cancellationToken);
        if (!TryAdd(change, out var mustStart))
            return RefuseAsync<CommandResult>(change.Bytes);
        if (mustStart)
            _ = RunAsync();
        return cancellationToken.CanBeCanceled || Tracing.IsOn ? WaitAsync(change) : new(change.Task);
    }

    private ValueTask<T> RefuseAsync<T>(int commandBytes)
    {
        group.Metrics?.Proposed(ProposalOutcome.Busy, TimeSpan.Zero);
        return room.RefuseAsync<T>(commandBytes);
    }

    private bool TryAdd(QueuedChange change, out bool mustStart)
    {
        lock (_lock)
        {
            mustStart = !_isRunning;

            // The first change always fits, so that a hot state blocks no other. The group's queue limits those.
            change.HasSpace = room.Space.TryTake(change.Bytes);
            if (!change.HasSpace && _changes.Count > 0)
                return false;
            _changes.Enqueue(change);
            _isRunning = true;
            if (_changes.Count >= _wanted)
                _enough?.TrySetResult();
            return true;
        }
    }

    /// <summary>A cancelled change is not sent any more. If it is under way already, it may still take effect.</summary>
    private async ValueTask<CommandResult> WaitAsync(QueuedChange change)
    {
        using var activity = Tracing.StartProposal(group.Name, change.Command);
        using var cancellation = change.Cancelled.UnsafeRegister(
            static (state, token) => ((QueuedChange)state!).TrySetCanceled(token), change);
        try
        {
            var result = await change.Task.ConfigureAwait(false);
            activity?.SetTag("raft.batch.calls", change.BatchCalls);
            Tracing.Applied(activity, result);
            return result;
        }
        catch (Exception error) when (activity is not null)
        {
            Tracing.Fail(activity, error);
            throw;
        }
    }

    private async Task RunAsync()
    {
        // The batches do not belong to the trace of the first caller.
        Activity.Current = null;
        while (Take() is { } changes)
        {
            try
            {
                await SendAsync(changes).ConfigureAwait(false);
            }
            catch (Exception error)
            {
                foreach (var change in changes)
                    change.TrySetException(error);
            }
        }
    }

    /// <summary>Returns the next operations, or one write; null if nothing waits, and the loop must end.</summary>
    private List<QueuedChange>? Take()
    {
        var timeout = group.WriteTimeout;
        lock (_lock)
        {
            while (_changes.TryPeek(out var oldest) && (oldest.Task.IsCompleted || TryExpire(oldest, timeout)))
                RemoveOldest();
            _isRunning = _changes.TryPeek(out var first);
            if (first is null)
            {
                _changes.TrimExcess();
                return null;
            }

            List<QueuedChange> taken = [first];
            var bytes = first.Bytes;
            foreach (var change in _changes.Skip(1))
            {
                // A much younger call would lose most of its time limit.
                var isYoung = room.Time.GetElapsedTime(first.Began, change.Began) > timeout / 2;
                bytes += change.Bytes;
                if (isYoung || bytes > room.MaxBatchBytes || !change.FitsIntoBatch || !first.FitsIntoBatch)
                    break;
                if (!change.Task.IsCompleted)
                    taken.Add(change);
            }

            return taken;
        }
    }

    /// <summary>Refuses a change that has too little time left. If it were sent, its outcome would be unknown.</summary>
    private bool TryExpire(QueuedChange change, TimeSpan timeout)
    {
        var waited = room.Time.GetElapsedTime(change.Began);
        if (waited < 0.9 * timeout)
            return false;
        var message = $"The change has waited {waited} for earlier changes of its state. Nothing was written. Retry later.";
        change.TrySetException(_isAnswered ? new ReplicationBusyException(message) : new ReplicationUnavailableException(message));
        group.Metrics?.Proposed(_isAnswered ? ProposalOutcome.Busy : ProposalOutcome.Unavailable, waited);
        return true;
    }

    private void RemoveOldest()
    {
        var change = _changes.Dequeue();
        if (change.HasSpace)
            room.Space.Free(change.Bytes);
    }

    /// <summary>Ends at least the first change. Those that have not run stay in the queue.</summary>
    private async Task SendAsync(List<QueuedChange> changes)
    {
        _isAnswered = false;
        var isBatch = changes[0].FitsIntoBatch;
        var results = isBatch ? await _sender.TrySendBatchAsync(changes).ConfigureAwait(false) : null;
        if (results is not [_, ..])
        {
            // Without results, the batches of other silos have filled the entry. An ordinary command gets its turn.
            var singles = results is null ? changes : changes[..1];
            await Task.WhenAll(singles.ConvertAll(_sender.SendAloneAsync)).ConfigureAwait(false);
            _isAnswered = changes[0].Task.IsCompletedSuccessfully;
            return;
        }

        _isAnswered = true;
        var enough = Release(changes[results.Count - 1], results.Count);
        for (var i = 0; i < results.Count; i++)
            _sender.Complete(changes[i], results[i], results.Count);
        if (enough is not null)
            await enough.WaitAsync(LingerTime).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Frees the space of the answered changes, before their callers can come again.</summary>
    /// <returns>Completes when most of these callers are back; null if the next batch should not wait for them.</returns>
    private Task? Release(QueuedChange last, int answered)
    {
        lock (_lock)
        {
            _wanted = _changes.Count - (_changes.Count / 8);
            while (_changes.Peek() != last)
                RemoveOldest();
            RemoveOldest();

            // A fake clock might never end the wait.
            var lingers = answered >= MinLingeringBatch && _changes.Count < _wanted && room.Time == TimeProvider.System;
            _enough = lingers ? new(TaskCreationOptions.RunContinuationsAsynchronously) : null;
            return _enough?.Task;
        }
    }
}
