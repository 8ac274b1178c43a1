namespace Orleans.Replication.Groups.Access;

/// <summary>Counts the writes of this process to one group, for the health check <c>progress</c>.</summary>
internal sealed class RemoteWrites
{
    private int _waiting;
    private long _answered;

    /// <summary>True while a write has no result.</summary>
    public bool AreWaiting => Volatile.Read(ref _waiting) > 0;

    /// <summary>The number of writes that the group has committed.</summary>
    public long Answered => Volatile.Read(ref _answered);

    /// <summary>Counts a write as waiting, until the result is disposed.</summary>
    public IDisposable Enter()
    {
        Interlocked.Increment(ref _waiting);
        return new Waiting(this);
    }

    public void OnAnswered() => Interlocked.Increment(ref _answered);

    private sealed class Waiting(RemoteWrites writes) : IDisposable
    {
        public void Dispose() => Interlocked.Decrement(ref writes._waiting);
    }
}
