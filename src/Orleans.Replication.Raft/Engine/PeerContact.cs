using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Engine;

/// <summary>Owns what the answers of one member have shown: when it answered, how fast, its clock and its disk.</summary>
/// <param name="clock">The clock for leases.</param>
internal sealed class PeerContact(RaftGroupOptions options, TimeProvider clock)
{
    private readonly Lock _gate = new();
    private readonly PeerPace _pace = new(options);
    private long? _answeredAt;

    /// <summary>When the last round trip that counts has ended.</summary>
    private long? _measuredAt;

    /// <summary>The last shared heartbeat that the member has accepted. Its repetitions are answers too.</summary>
    private HeartbeatSeries? _series;

    /// <summary>The wall clock time in the member's last answer, and when the answer arrived.</summary>
    private (DateTimeOffset Time, long At)? _clock;
    private (bool IsLow, bool IsFilledByState, uint UsedReserve) _disk;
    private volatile bool _isLate;

    /// <summary>True from a late or failed request until the next answer.</summary>
    public bool IsLate => _isLate;

    /// <summary>The current wall clock time of the member, calculated from its last answer. Null before the first answer.</summary>
    public DateTimeOffset? Clock
    {
        get
        {
            lock (_gate)
                return _clock is { } read ? read.Time + clock.GetElapsedTime(read.At) : null;
        }
    }

    /// <summary>What the member has reported about its <see cref="Storage.DiskSpace"/>.</summary>
    public (bool IsLow, bool IsFilledByState, uint UsedReserve) Disk
    {
        get
        {
            lock (_gate)
                return _disk;
        }
    }

    /// <summary>True if the member has answered any request within the given time.</summary>
    public bool HasAnsweredWithin(TimeSpan time)
    {
        lock (_gate)
            return Environment.TickCount64 - _answeredAt <= time.TotalMilliseconds || _series?.Age <= time;
    }

    /// <summary>Reads from what is measured about this member.</summary>
    public TimeSpan Measure(Func<PeerPace, TimeSpan> read)
    {
        lock (_gate)
            return read(_pace);
    }

    /// <param name="request">The request.</param>
    /// <param name="response">Its answer.</param>
    /// <param name="roundTrip">Null if the answer may have waited for a disk.</param>
    public void OnAnswer(RaftRequest request, RaftResponse response, TimeSpan? roundTrip)
    {
        lock (_gate)
        {
            Record(response);

            // Round trips that overlap may contain the same pause, so only the first of them counts.
            var counted = _measuredAt is { } last && roundTrip > clock.GetElapsedTime(last) ? null : roundTrip;
            if (counted is not null)
                _measuredAt = clock.GetTimestamp();
            _pace.OnAnswer(counted, response.FlushTicks, response.WritingTicks);
            if (request.Append is not null)
                _disk = (response.LowDisk, response.FilledDisk, response.UsedReserve);
        }
    }

    public void OnSharedHeartbeat(HeartbeatSeries series, RaftResponse response)
    {
        lock (_gate)
        {
            Record(response);
            _series = series;
        }
    }

    public void OnLate() => _isLate = true;

    public void OnTimeout()
    {
        lock (_gate)
            _pace.OnTimeout();
    }

    private void Record(RaftResponse response)
    {
        (_answeredAt, _isLate) = (Environment.TickCount64, false);
        if (response.ClockTicks is > 0 and var ticks && ticks <= DateTime.MaxValue.Ticks)
            _clock = (new DateTimeOffset(ticks, TimeSpan.Zero), clock.GetTimestamp());
    }
}
