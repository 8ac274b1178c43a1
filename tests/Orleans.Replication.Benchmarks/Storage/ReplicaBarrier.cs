using System.Threading.Channels;
using StackExchange.Redis;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>
/// Waits until one replica of Redis has all writes that were acknowledged so far. With the primary, that is a majority of three.
/// </summary>
/// <remarks>
/// <c>WAIT</c> blocks its connection, so it must not use the connection of the writes. All callers that arrive during one
/// <c>WAIT</c> share the next one, as the writes of a Raft group share a log entry.
/// </remarks>
internal sealed class ReplicaBarrier : IAsyncDisposable
{
    private readonly Channel<TaskCompletionSource> _waiting = Channel.CreateUnbounded<TaskCompletionSource>();
    private readonly ConnectionMultiplexer _connection;
    private readonly Task _serving;

    public ReplicaBarrier(ConfigurationOptions primary)
    {
        _connection = ConnectionMultiplexer.Connect(primary);
        _serving = Task.Run(ServeAsync);
    }

    public Task WaitAsync()
    {
        var caller = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        ObjectDisposedException.ThrowIf(!_waiting.Writer.TryWrite(caller), this);
        return caller.Task;
    }

    public async ValueTask DisposeAsync()
    {
        _waiting.Writer.TryComplete();
        await _serving;
        await _connection.DisposeAsync();
    }

    private async Task ServeAsync()
    {
        while (await _waiting.Reader.WaitToReadAsync())
        {
            List<TaskCompletionSource> callers = [];
            while (_waiting.Reader.TryRead(out var caller))
                callers.Add(caller);
            var replicated = ReplicateAsync();
            await replicated.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            foreach (var caller in callers)
                caller.SetFromTask(replicated);
        }
    }

    private async Task ReplicateAsync()
    {
        // WAIT covers the replication stream up to the last write of its own connection. A message is such a write, without a flush.
        var redis = _connection.GetDatabase();
        var marker = redis.PublishAsync(RedisChannel.Literal("barrier"), "");
        await Task.WhenAll(marker, redis.ExecuteAsync("WAIT", 1, 0));
    }
}
