using System.Threading.Channels;
using Google.Protobuf;

namespace Orleans.Replication.Raft;

/// <summary>Sends messages on a connection, in the order in which they were added. Messages that wait at the same time are sent together. The owner must limit their number.</summary>
/// <param name="isBusy">Returns true if more messages will probably follow in a moment.</param>
/// <param name="take">Called just before a message is written. Returns false to drop it.</param>
internal sealed class Outbox<T>(Func<bool> isBusy, Func<T, bool> take)
    where T : IMessage
{
    /// <summary>No more messages are added to a batch of this size, in bytes.</summary>
    private const int BatchBytes = 64 << 10;

    private readonly Channel<T> _waiting = Channel.CreateUnbounded<T>(new() { SingleReader = true, AllowSynchronousContinuations = true });

    /// <summary>Adds a message. On a quiet connection, the calling thread also sends it, which saves a thread switch. So the caller must not hold a lock.</summary>
    public void Add(T message) => _waiting.Writer.TryWrite(message);

    /// <summary>Sends messages until the token is cancelled, or the connection fails. The connection cannot be used afterwards, because a message may have been sent in part.</summary>
    public async Task RunAsync(MessageStream messages, CancellationToken cancellationToken)
    {
        using var ending = cancellationToken.Register(() => _waiting.Writer.TryComplete());
        var count = 0;
        while (await _waiting.Reader.WaitToReadAsync(CancellationToken.None).ConfigureAwait(false))
        {
            if (count > 1 || isBusy())
                await QueuedWork.RunFirstAsync().ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            count = 0;
            for (var bytes = 0; bytes < BatchBytes && _waiting.Reader.TryRead(out var message); count++)
                bytes += take(message) ? messages.Write(message) : 0;
            await messages.FlushAsync(cancellationToken).ConfigureAwait(false);
        }
    }
}

/// <summary>The work that waits in the thread pool's queue.</summary>
internal static class QueuedWork
{
    /// <summary>Completes when the work that is queued now has started. That work may add more items to the caller's batch.</summary>
    public static Task RunFirstAsync() => Task.Factory.StartNew(static () => { }, CancellationToken.None, TaskCreationOptions.PreferFairness, TaskScheduler.Default);
}
