using System.Threading.Channels;
using Google.Protobuf;

namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// Sends messages on a connection. Messages that wait at the same time are sent together. Small messages overtake large ones, so groups that catch up delay the other groups by only one message. The
/// owner must close a connection that does not accept its messages.
/// </summary>
/// <param name="isBusy">Returns true if more messages will probably follow in a moment.</param>
/// <param name="take">Called just before a message is written. Returns false to drop it.</param>
internal sealed class Outbox<T>(Func<bool> isBusy, Func<T, bool> take)
    where T : IMessage
{
    /// <summary>No more messages are added to a batch of this size, in bytes.</summary>
    private const int BatchBytes = 64 << 10;

    private readonly Channel<(T Message, bool IsLarge)> _waiting = Channel.CreateUnbounded<(T, bool)>(new() { SingleReader = true, AllowSynchronousContinuations = true });
    private readonly Queue<T> _large = [];

    /// <summary>Adds a message. On a quiet connection, the calling thread also sends it, which saves a thread switch. So the caller must not hold a lock.</summary>
    public void Add(T message, bool isLarge = false) => _waiting.Writer.TryWrite((message, isLarge));

    /// <summary>Sends messages until the token is cancelled, or the connection fails. The connection cannot be used afterwards, because a message may have been sent in part.</summary>
    public async Task RunAsync(MessageStream messages, CancellationToken cancellationToken)
    {
        using var ending = cancellationToken.Register(() => _waiting.Writer.TryComplete());
        var count = 0;
        while (_large.Count > 0 || await _waiting.Reader.WaitToReadAsync(CancellationToken.None).ConfigureAwait(false))
        {
            if (count > 1 || isBusy())
                await QueuedWork.RunFirstAsync().ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            count = 0;
            for (var bytes = 0; bytes < BatchBytes && _waiting.Reader.TryRead(out var next); count++)
            {
                if (next.IsLarge)
                    _large.Enqueue(next.Message);
                else
                    bytes += Write(next.Message);
            }

            for (var bytes = 0; bytes < BatchBytes && _large.TryDequeue(out var message);)
                bytes += Write(message);
            await messages.FlushAsync(cancellationToken).ConfigureAwait(false);
        }

        int Write(T message) => take(message) ? messages.Write(message) : 0;
    }
}

/// <summary>The work that waits in the thread pool's queue.</summary>
internal static class QueuedWork
{
    /// <summary>Completes when the work that is queued now has started. That work may add more items to the caller's batch.</summary>
    public static Task RunFirstAsync() => Task.Factory.StartNew(static () => { }, CancellationToken.None, TaskCreationOptions.PreferFairness, TaskScheduler.Default);
}
