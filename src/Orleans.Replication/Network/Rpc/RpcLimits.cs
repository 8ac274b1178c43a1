using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Network.Rpc;

/// <summary>Limits the memory of a service: the bytes of all its requests and responses together.</summary>
internal sealed class ByteBudget(long maxBytes)
{
    private long _taken;

    /// <summary>Reserves bytes.</summary>
    /// <returns>Dispose it once, to release the bytes. Null if fewer bytes are free.</returns>
    public IDisposable? TryTake(long bytes)
    {
        if (Interlocked.Add(ref _taken, bytes) <= maxBytes)
            return new Share(this, bytes);
        Interlocked.Add(ref _taken, -bytes);
        return null;
    }

    private sealed class Share(ByteBudget budget, long bytes) : IDisposable
    {
        public void Dispose() => Interlocked.Add(ref budget._taken, -bytes);
    }
}

/// <summary>Limits the number of requests per second, for all callers together.</summary>
internal sealed class RequestRate(int perSecond, TimeProvider time)
{
    private readonly Lock _gate = new();
    private double _left = perSecond;
    private long _at = time.GetTimestamp();

    /// <summary>Counts a request. Returns false if the limit is reached.</summary>
    public bool TryTake()
    {
        lock (_gate)
        {
            var now = time.GetTimestamp();
            _left = Math.Min(perSecond, _left + (time.GetElapsedTime(_at, now).TotalSeconds * perSecond));
            _at = now;
            if (_left < 1)
                return false;
            _left--;
            return true;
        }
    }
}

/// <summary>
/// Limits the streams whose callers have not authenticated, or were refused. When the limit is reached, a new stream resets the oldest one, so that idle or hostile callers cannot keep other callers
/// out.
/// </summary>
internal sealed class UnauthenticatedStreams(int max)
{
    private readonly Lock _lock = new();

    /// <summary>Oldest first.</summary>
    private readonly List<ConnectionContext> _streams = [];

    /// <summary>Adds a stream.</summary>
    public void Add(ConnectionContext stream)
    {
        ConnectionContext? oldest = null;
        lock (_lock)
        {
            _streams.Add(stream);
            if (_streams.Count > max)
            {
                oldest = _streams[0];
                _streams.RemoveAt(0);
            }
        }

        oldest?.Abort();
    }

    /// <summary>Removes a stream, because its caller has authenticated or the stream has ended.</summary>
    public void Remove(ConnectionContext stream)
    {
        lock (_lock)
            _streams.Remove(stream);
    }
}

/// <summary>Limits the open streams of a service, in all and for each peer.</summary>
internal sealed class OpenStreams(int max, int maxPerPeer)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, int> _peers = [];
    private int _all;

    /// <summary>Counts a new stream. Returns false when a limit is reached. Call <see cref="Leave"/> when a counted stream ends.</summary>
    public bool TryEnter(string peerId)
    {
        lock (_lock)
        {
            var open = _peers.GetValueOrDefault(peerId);
            if (_all >= max || open >= maxPerPeer)
                return false;
            _peers[peerId] = open + 1;
            _all++;
            return true;
        }
    }

    /// <summary>A counted stream has ended.</summary>
    public void Leave(string peerId)
    {
        lock (_lock)
        {
            _all--;
            if (--_peers[peerId] == 0)
                _peers.Remove(peerId);
        }
    }
}
