namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The receive window of one stream: how much the peer may send. The peer gets new credit when the application has consumed half of the window. New
/// credit for received but unread bytes would disable the back-pressure. Guarded by the session's gate.
/// </summary>
/// <remarks>Invariant: <c>SizeBytes = CreditBytes + UnreadBytes + consumed bytes without new credit</c>.</remarks>
internal sealed class ReceiveWindow
{
    private const int GrowthRoundTrips = 4;

    private readonly int _initialBytes;
    private readonly int _maxBytes;
    private readonly WindowBudget _budget;
    private readonly TimeProvider _time;
    private long _consumedBytes;
    private long _lastUpdate;

    public ReceiveWindow(int initialBytes, int maxBytes, WindowBudget budget, TimeProvider time)
    {
        _initialBytes = initialBytes;
        _maxBytes = maxBytes;
        _budget = budget;
        _time = time;
        SizeBytes = initialBytes;
        CreditBytes = initialBytes;
        _lastUpdate = time.GetTimestamp();
    }

    public long SizeBytes { get; private set; }

    /// <summary>The number of bytes that the peer may still send.</summary>
    public long CreditBytes { get; private set; }

    /// <summary>The number of bytes in received frames that the application has not consumed, including the frame that is being received.</summary>
    public long UnreadBytes { get; private set; }

    /// <summary>Subtracts a received frame from the credit. Returns false when the peer has sent more than it may.</summary>
    public bool TryReceive(uint bytes)
    {
        if (bytes > CreditBytes)
            return false;

        CreditBytes -= bytes;
        UnreadBytes += bytes;
        return true;
    }

    /// <summary>
    /// Records that the application has consumed bytes. Returns the new credit for the peer; 0 until half of the window is consumed.
    /// </summary>
    public long Consume(long bytes, TimeSpan roundTrip)
    {
        UnreadBytes -= bytes;
        _consumedBytes += bytes;
        if (_consumedBytes * 2 < SizeBytes)
            return 0;

        var now = _time.GetTimestamp();
        var isFast = roundTrip > TimeSpan.Zero && _time.GetElapsedTime(_lastUpdate, now) < roundTrip * GrowthRoundTrips;
        _lastUpdate = now;
        return GiveBack(isFast ? Grow() : 0);
    }

    /// <summary>
    /// Extends the window when the application has examined all received data and needs more before it can consume any. Without this, a message that
    /// is larger than the window would wait forever. Returns false when the window cannot grow and the peer has no credit left.
    /// </summary>
    public bool TryExtend(out long giveBack)
    {
        giveBack = 0;
        if (CreditBytes * 2 >= SizeBytes)
            return true;

        giveBack = GiveBack(Grow());
        return CreditBytes > 0;
    }

    /// <summary>Returns the window's growth to the budget, because the stream has ended.</summary>
    public void Release()
    {
        _budget.Return(SizeBytes - _initialBytes);
        SizeBytes = _initialBytes;
    }

    private long Grow()
    {
        var growth = Math.Min(SizeBytes, _maxBytes - SizeBytes);
        return growth > 0 && _budget.TryTake(growth) ? growth : 0;
    }

    private long GiveBack(long growth)
    {
        var credit = _consumedBytes + growth;
        _consumedBytes = 0;
        SizeBytes += growth;
        CreditBytes += credit;
        return credit;
    }
}

/// <summary>
/// Limits how much the windows of all streams of one session can grow together. Yamux has no window for the whole session, so this budget limits the
/// memory of a connection. Guarded by the session's gate.
/// </summary>
internal sealed class WindowBudget(long bytes)
{
    public long LeftBytes { get; private set; } = bytes;

    public bool TryTake(long bytes)
    {
        if (bytes > LeftBytes)
            return false;

        LeftBytes -= bytes;
        return true;
    }

    public void Return(long bytes) => LeftBytes += bytes;
}
