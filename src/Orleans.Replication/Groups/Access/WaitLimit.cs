namespace Orleans.Replication.Groups.Access;

/// <summary>A time limit that does not count the time in which a large message makes progress.</summary>
internal sealed class WaitLimit : IDisposable
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(200);

    private readonly TimeProvider _time;
    private readonly CancellationTokenSource _timer;
    private readonly CancellationTokenSource _either;
    private ITimer? _check;
    private TimeSpan _granted;
    private long _grantedAt;

    /// <summary>Starts the limit. The tokens end it early.</summary>
    public WaitLimit(TimeSpan limit, TimeProvider time, CancellationToken one, CancellationToken other = default)
    {
        (_time, _granted, _grantedAt) = (time, limit, time.GetTimestamp());
        _timer = new CancellationTokenSource(limit, time);
        _either = CancellationTokenSource.CreateLinkedTokenSource(_timer.Token, one, other);
        Token = _either.Token;
    }

    /// <summary>Cancelled when the limit has ended.</summary>
    public CancellationToken Token { get; }

    /// <summary>The remaining time.</summary>
    public TimeSpan Left => TimeSpan.FromTicks(Math.Max(0, (_granted - _time.GetElapsedTime(_grantedAt)).Ticks));

    /// <summary>Keeps the time that has passed so far counted, whatever progress follows.</summary>
    public void BeginTransfer() => (_granted, _grantedAt) = (Left, _time.GetTimestamp());

    /// <summary>Gives back the time since <see cref="BeginTransfer"/>, or since the start.</summary>
    public void OnProgress()
    {
        _grantedAt = _time.GetTimestamp();
        _timer.CancelAfter(_granted);
    }

    /// <summary>Ends the limit early when a condition holds. Checks it several times a second.</summary>
    public void EndWhen(Func<bool> condition) => _check = _time.CreateTimer(_ => Check(condition), null, CheckInterval, CheckInterval);

    public void Dispose()
    {
        _check?.Dispose();
        _either.Dispose();
        _timer.Dispose();
    }

    private void Check(Func<bool> condition)
    {
        try
        {
            if (condition())
                _timer.Cancel();
        }
        catch (ObjectDisposedException)
        {
            // The wait has just ended.
        }
    }
}
