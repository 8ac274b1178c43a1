namespace Orleans.Replication.Simulator;

/// <summary>
/// One direction between two machines. Its streams take turns, and share its speed. As in TCP, bytes that cannot pass
/// wait, and all later bytes of their stream wait behind them.
/// </summary>
internal sealed class Link(Simulation sim, Machine from, Machine to)
{
    /// <summary>The largest write that passes a link with <see cref="LinkFault.DropsLarge"/>.</summary>
    public const int PacketBytes = 1400;

    private readonly Queue<StreamEnd> _turns = [];
    private readonly List<StreamEnd> _stuck = [];
    private LinkFault _fault;
    private bool _isBusy;

    public Machine From => from;

    public Machine To => to;

    /// <summary>Null for the speed of the <see cref="Network"/>.</summary>
    public double? Megabits { get; set; }

    /// <summary>Null for the round trip of the <see cref="Network"/>.</summary>
    public TimeSpan? RoundTrip { get; set; }

    public TimeSpan OneWay => (RoundTrip ?? sim.Network.RoundTrip) / 2;

    public double BytesPerSecond => (Megabits ?? sim.Network.Megabits) * 1e6 / 8;

    /// <summary>The writes of all streams, and their ends.</summary>
    public long SentMessages { get; private set; }

    public long SentBytes { get; private set; }

    /// <summary>The bytes that the streams have accepted, and not sent yet.</summary>
    public long WaitingBytes { get; set; }

    public bool IsCut => _fault == LinkFault.Cut;

    public LinkFault Fault
    {
        get => _fault;
        set
        {
            _fault = value;
            _stuck.ForEach(_turns.Enqueue);
            _stuck.Clear();

            // The senders notice the change with their next retransmission.
            sim.Scheduler.After(Ms(sim.Dice.Next(200)), sim.Scheduler.Outside, Send);
        }
    }

    /// <summary>Gives a stream a turn. It keeps getting turns until it has nothing to send.</summary>
    public void Add(StreamEnd end)
    {
        _turns.Enqueue(end);
        Send();
    }

    /// <summary>Lets a stream try again whose waiting bytes were dropped.</summary>
    public void Retry(StreamEnd end)
    {
        if (_stuck.Remove(end))
            Add(end);
    }

    private void Send()
    {
        while (!_isBusy && !IsCut && _turns.TryDequeue(out var end))
        {
            if (_fault == LinkFault.DropsLarge && end.NextWriteBytes > PacketBytes)
            {
                _stuck.Add(end);
                continue;
            }

            var turnBytes = (int)Math.Clamp(BytesPerSecond / 25, 2 * PacketBytes, 256 << 10);
            var bytes = Math.Min(end.NextWriteBytes, turnBytes);
            var duration = Seconds(bytes / BytesPerSecond);
            SentBytes += bytes;
            SentMessages += bytes == end.NextWriteBytes ? 1 : 0;
            sim.Scheduler.Mix(bytes);
            if (end.SendNext(bytes, duration + (OneWay * (0.9 + (0.2 * sim.Dice.NextDouble())))))
                _turns.Enqueue(end);
            if (bytes <= PacketBytes / 4)
                continue;
            _isBusy = true;
            sim.Scheduler.After(duration, sim.Scheduler.Outside, () =>
            {
                _isBusy = false;
                Send();
            });
        }
    }
}

internal enum LinkFault
{
    None,

    /// <summary>Nothing passes.</summary>
    Cut,

    /// <summary>Only small writes pass, as on a path with a wrong MTU.</summary>
    DropsLarge,
}
