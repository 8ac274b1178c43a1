namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// Says whether the application uses memory of a pipe. Another thread can dispose the stream at any moment, and must
/// not return that memory to the pool. So a use begins before the pipe is asked for it.
/// </summary>
internal struct BufferUse
{
    private State _state;

    private enum State
    {
        Idle,
        Used,
        Closed,
    }

    /// <exception cref="InvalidOperationException">The stream was disposed. A completed pipe throws the same.</exception>
    public void Begin()
    {
        if (Interlocked.CompareExchange(ref _state, State.Used, State.Idle) == State.Closed)
            throw new InvalidOperationException("The stream cannot be used, because it was disposed.");
    }

    public void End() => Interlocked.CompareExchange(ref _state, State.Idle, State.Used);

    /// <returns>True if the memory may be freed. No use can begin then.</returns>
    public bool TryClose() => Interlocked.CompareExchange(ref _state, State.Closed, State.Idle) != State.Used;
}
