using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Groups;

/// <summary>
/// Sends the announced changes of a leased state in the order in which the leader first ran them, which is their order without
/// a lease. Their timers alone would mix them up. Only waiting changes have an entry, so other writes pay nothing. Thread-safe.
/// </summary>
internal sealed class RepeatOrder
{
    private readonly Lock _lock = new();

    /// <summary>The waiting changes of each lease, by the ids of their announcements.</summary>
    private readonly Dictionary<byte[], SortedSet<Turn>> _waiting = new(ByteKeyComparer.Instance);
    private long _entered;

    /// <summary>Queues a change for each of its states. All queues have the same order, so transactions cannot block each other.</summary>
    public Turn Enter(ChangeTicket announcement)
    {
        lock (_lock)
        {
            var turn = new Turn(this, announcement.Keys, (announcement.Id, ++_entered));
            foreach (var key in announcement.Keys)
            {
                if (!_waiting.TryGetValue(key, out var queue))
                    _waiting[key] = queue = new(Turn.ByPosition);
                queue.Add(turn);
            }

            return turn;
        }
    }

    /// <summary>A place in the queue. Dispose it once the change is sent, without waiting for the answer.</summary>
    internal sealed class Turn(RepeatOrder order, IReadOnlyList<byte[]> keys, (long Id, long Number) position) : IDisposable
    {
        private TaskCompletionSource? _isFirst;

        public static Comparer<Turn> ByPosition { get; } =
            Comparer<Turn>.Create((one, other) => one.Position.CompareTo(other.Position));

        private (long Id, long Number) Position => position;

        private bool IsFirst => keys.All(key => order._waiting[key].Min == this);

        /// <summary>Waits until all earlier changes are sent.</summary>
        public Task WaitAsync(CancellationToken cancellationToken)
        {
            lock (order._lock)
            {
                return IsFirst
                    ? Task.CompletedTask
                    : (_isFirst = new(TaskCreationOptions.RunContinuationsAsynchronously)).Task.WaitAsync(cancellationToken);
            }
        }

        public void Dispose()
        {
            lock (order._lock)
            {
                List<Turn> followers = [];
                foreach (var key in keys)
                {
                    var queue = order._waiting[key];
                    queue.Remove(this);
                    if (queue.Min is { } next)
                        followers.Add(next);
                    else
                        order._waiting.Remove(key);
                }

                foreach (var next in followers.Distinct().Where(next => next.IsFirst))
                    next._isFirst?.TrySetResult();
            }
        }
    }
}
