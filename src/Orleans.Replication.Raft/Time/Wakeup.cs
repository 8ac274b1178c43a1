using System.Threading.Channels;

namespace Orleans.Replication.Raft.Time;

/// <summary>Ends the pause of one loop early. A signal between two pauses ends the next one.</summary>
internal sealed class Wakeup(TimeProvider time)
{
    private readonly Channel<bool> _signals = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Does not block, and does not run the loop on this thread.</summary>
    public void Signal() => _signals.Writer.TryWrite(true);

    /// <returns>True after a signal; false after the interval.</returns>
    public async Task<bool> WaitAsync(TimeSpan interval, CancellationToken cancellationToken)
    {
        using var deadline = new Deadline(interval, time, cancellationToken, CancellationToken.None);
        await ((Task)_signals.Reader.WaitToReadAsync(deadline.Token).AsTask()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return _signals.Reader.TryRead(out _);
    }
}
