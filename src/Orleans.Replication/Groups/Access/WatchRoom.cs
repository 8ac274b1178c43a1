using Orleans.Replication.Model;

namespace Orleans.Replication.Groups.Access;

/// <summary>Counts the watches of this process on other silos, and keeps them within the <see cref="WatchLimits"/>.</summary>
/// <param name="shards">The number of shards in all sets.</param>
internal sealed class WatchRoom(int shards)
{
    private readonly Lock _lock = new();
    private int _states;
    private int _journals;
    private volatile bool _isWide;

    /// <summary>
    /// True from cluster version 3 on. An earlier silo has room for <see cref="WatchLimits.Basic"/> watches only. More
    /// would take the streams that requests need.
    /// </summary>
    public bool IsWide => _isWide;

    /// <summary>True if the limit would rise with the cluster version.</summary>
    public bool MayWiden => !_isWide && shards > 0;

    /// <summary>The maximum number of watches of states and groups.</summary>
    public int Limit => WatchLimits.Basic + (_isWide ? shards : 0);

    /// <summary>Called when a silo reports cluster version 3 or later.</summary>
    public void Widen() => _isWide = true;

    /// <summary>Counts a watch of the application, until the result is disposed.</summary>
    /// <returns>Null at the limit.</returns>
    public IDisposable? TryEnter()
    {
        lock (_lock)
        {
            if (_states + (_isWide ? 0 : _journals) >= Limit)
                return null;
            _states++;
            return new Place(this, isOfJournals: false);
        }
    }

    /// <summary>Counts the watch of a group's journals, until the result is disposed. Each group has at most one.</summary>
    /// <returns>Null if the room is not wide, and the rest is left to the application.</returns>
    public IDisposable? TryEnterJournals()
    {
        lock (_lock)
        {
            if (!_isWide && (_journals >= WatchLimits.Basic / 2 || _states + _journals >= WatchLimits.Basic))
                return null;
            _journals++;
            return new Place(this, isOfJournals: true);
        }
    }

    private void Leave(bool isOfJournals)
    {
        lock (_lock)
            (isOfJournals ? ref _journals : ref _states)--;
    }

    private sealed class Place(WatchRoom room, bool isOfJournals) : IDisposable
    {
        public void Dispose() => room.Leave(isOfJournals);
    }
}
