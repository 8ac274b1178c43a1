using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Notifies the activations on this silo when their journals change. All activations share one watch on a silo that has a replica. The watch starts with the first subscription. After an
/// interruption, the watch starts again, perhaps on another silo. Then all activations are notified, because changes may have been missed.
/// While the <see cref="WatchRoom"/> has no place for the watch, a silo is asked every second instead.
/// </summary>
internal sealed partial class RemoteJournals(
    AccessClient access, string group, JournalFeed feed, TimeProvider time, LifecycleLoops loops, ILogger logger) : IAsyncDisposable
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(100), TimeSpan.FromSeconds(5));
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private Task? _following;

    // Only the loop uses these. _isSaid: a refusal was logged, and no silo has answered since.
    private TimeSpan _pause = Pauses.First;
    private bool _isSaid;

    /// <inheritdoc cref="JournalFeed.Subscribe"/>
    public IDisposable Subscribe(ReadOnlySpan<byte> journal, Action<long> handler)
    {
        var subscription = feed.Subscribe(journal, handler);
        lock (_lock)
            _following ??= Begin();
        return subscription;
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        if (_following is { } following)
            await following.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    // Runs outside the first caller's context: neither on the scheduler of its activation, nor with its execution context.
    private Task Begin()
    {
        if (ExecutionContext.IsFlowSuppressed())
            return Task.Run(RunAsync);
        using (ExecutionContext.SuppressFlow())
            return Task.Run(RunAsync);
    }

    private Task RunAsync() => loops.Run($"watch of the journals of {group}", _ => FollowAsync(), _stopping.Token);

    private async Task FollowAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                // The replica of this silo reports its changes itself.
                if (access.IsHere(group))
                    _pause = CheckInterval;
                else
                    await WatchAsync().ConfigureAwait(false);
            }
            catch (Exception) when (_stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception error) when (IsInterruption(error) || (_isSaid && IsRefusal(error)))
            {
                LogLost(error, group);
            }
            catch (Exception error) when (IsRefusal(error))
            {
                _isSaid = true;
                LogFailed(error, group);
            }

            await Task.Delay(_pause, time, _stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _pause = Pauses.After(_pause);
        }
    }

    private async Task WatchAsync()
    {
        var (exchange, response) = await access.BeginWatchAsync(group, CreateRequest(), _stopping.Token).ConfigureAwait(false);
        await using (exchange.ConfigureAwait(false))
        {
            try
            {
                while (response.TableChanges is { } changes)
                {
                    Tell(changes);
                    (_pause, _isSaid) = (Pauses.First, false);
                    response = await access.NextOfWatchAsync(exchange, group, _stopping.Token).ConfigureAwait(false);
                }

                LogEnded(exchange.Peer, group, response.Failure?.Kind ?? FailureKind.Unspecified);
            }
            finally
            {
                access.Fail(group, exchange.Peer);
            }
        }
    }

    private static AccessRequest CreateRequest() => new() { WatchTable = new() { Table = IJournalTable.TableName } };

    private static bool IsInterruption(Exception error) =>
        error is IOException or InvalidDataException or TimeoutException or ReplicationUnavailableException or OperationCanceledException;

    private static bool IsRefusal(Exception error) => error is ReplicationException or ArgumentException;

    private void Tell(TableChanges changes)
    {
        if (changes.Any > 0)
            feed.AnyChanged(changes.Any);
        foreach (var record in changes.Records)
            feed.Changed(record.Key.Span, record.Version);
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Silo {Peer} ended the watch of the journals of group {Group}: {Reason}")]
    private partial void LogEnded(string peer, string group, FailureKind reason);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The watch of the journals of group {Group} was lost. Another silo will be asked")]
    private partial void LogLost(Exception exception, string group);

    [LoggerMessage(Level = LogLevel.Warning, Message = "No silo accepts a watch of the journals of group {Group}. Until a silo does, journaled grains on this silo read changes only when they are called")]
    private partial void LogFailed(Exception exception, string group);
}
