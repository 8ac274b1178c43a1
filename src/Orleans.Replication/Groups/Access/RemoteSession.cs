using Orleans.Replication.Groups.Messages;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Numbers the writes of this process to one group, so that it can repeat them on any silo (SAFETY 7). The group has the
/// same sessions for its members.
/// </summary>
internal sealed class RemoteSession
{
    private readonly Lock _lock = new();
    private readonly SortedSet<ulong> _unfinished = [];
    private ulong _id;
    private ulong _last;

    /// <summary>Held by the write that opens the session. Never disposed, because writes may still wait for it.</summary>
    public SemaphoreSlim Opening { get; } = new(1, 1);

    /// <summary>True if there is no session.</summary>
    public bool ShouldOpen
    {
        get
        {
            lock (_lock)
                return _id == 0;
        }
    }

    /// <summary>Takes the answer to a request for a session; 0 if the group offers none.</summary>
    public void OnOpened(ulong id)
    {
        lock (_lock)
            _id = id;
    }

    /// <summary>Called when the group has ended a session. The next write opens a new one.</summary>
    public void OnEnded(ulong id)
    {
        lock (_lock)
            _id = _id == id ? 0 : _id;
    }

    /// <summary>Numbers a write. Call <see cref="Finish"/> when it is not sent again.</summary>
    /// <returns>Null without a session.</returns>
    public WriteNumber? Begin()
    {
        lock (_lock)
        {
            if (_id == 0)
                return null;
            _unfinished.Add(++_last);
            return new WriteNumber { Session = _id, Sequence = _last, Floor = _unfinished.Min };
        }
    }

    /// <summary>Allows the group to forget the result of a write.</summary>
    public void Finish(WriteNumber? number)
    {
        lock (_lock)
            _unfinished.Remove(number?.Sequence ?? 0);
    }
}
