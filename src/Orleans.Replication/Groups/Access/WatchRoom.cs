using Orleans.Replication.Model;

namespace Orleans.Replication.Groups.Access;

/// <summary>Counts the application's watches on other silos, and keeps them within the <see cref="WatchLimits"/>.</summary>
/// <param name="shards">The number of shards in all sets.</param>
internal sealed class WatchRoom(int shards)
{
    private readonly Lock _lock = new();
    private int _watches;

    /// <summary>The maximum number of watches of states and groups.</summary>
    public int Limit => WatchLimits.Basic + shards;

    /// <summary>Counts a watch, until the result is disposed.</summary>
    /// <returns>Null at the limit.</returns>
    public IDisposable? TryEnter()
    {
        lock (_lock)
        {
            if (_watches >= Limit)
                return null;
            _watches++;
            return new Place(this);
        }
    }

    private void Leave()
    {
        lock (_lock)
            _watches--;
    }

    private sealed class Place(WatchRoom room) : IDisposable
    {
        public void Dispose() => room.Leave();
    }
}
