using System.Collections.Concurrent;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Serving;

/// <summary>Accepts connections, and serves each one until it ends. A failed connection does not stop the server. When the server is disposed, it closes all connections.</summary>
internal sealed partial class ConnectionServer(
    IConnectionListener listener, Func<ConnectionContext, string?> identify, Func<ConnectionContext, string, CancellationToken, Task> serve, ILogger logger,
    int maxConnections)
    : IAsyncDisposable
{
    private readonly ConcurrentDictionary<ConnectionContext, Task> _connections = new();
    private readonly RefusalLog _refusals = new(logger);
    private readonly CancellationTokenSource _stopping = new();
    private Task _accepting = Task.CompletedTask;

    public void Start(Loops loops, string name) => _accepting = loops.Run(name, token => AcceptAsync(loops.Time, token), _stopping.Token);

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await listener.UnbindAsync(CancellationToken.None).ConfigureAwait(false);
        await _accepting.ConfigureAwait(false);
        foreach (var connection in _connections.Keys)
            connection.Abort();
        await Task.WhenAll(_connections.Values).ConfigureAwait(false);
        await listener.DisposeAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    private async Task AcceptAsync(TimeProvider time, CancellationToken cancellationToken)
    {
        while (await listener.AcceptAsync(cancellationToken).ConfigureAwait(false) is { } connection)
        {
            var started = new TaskCompletionSource();
            _connections[connection] = ServeAsync(connection, started.Task);
            started.SetResult();
        }

        // A transport may stop shortly before this server does.
        await Task.Delay(TimeSpan.FromSeconds(5), time, cancellationToken).ConfigureAwait(false);
        throw new IOException("The transport has closed the listener.");
    }

    private async Task ServeAsync(ConnectionContext connection, Task registered)
    {
        await registered.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        try
        {
            if (_connections.Count > maxConnections)
                Refuse(connection, $"the maximum of {maxConnections} connections is reached");
            else if (identify(connection) is not { } peer)
                Refuse(connection, "the transport has not authenticated the peer");
            else
                await serve(connection, peer, _stopping.Token).ConfigureAwait(false);
        }
        catch (ProtocolViolationException e)
        {
            Refuse(connection, e.Message);
        }
        catch (Exception e)
        {
            LogEnded(e, connection.ConnectionId);
        }
        finally
        {
            await CloseAsync(connection).ConfigureAwait(false);
            _connections.TryRemove(connection, out _);
        }
    }

    private void Refuse(ConnectionContext connection, string reason) => _refusals.Add(connection.RemoteEndPoint?.ToString() ?? connection.ConnectionId, reason, isNormal: false);

    private async ValueTask CloseAsync(ConnectionContext connection)
    {
        try
        {
            connection.Abort();
            await connection.DisposeAsync().ConfigureAwait(false);
        }
        catch (Exception e)
        {
            LogEnded(e, connection.ConnectionId);
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Connection {ConnectionId} ended.")]
    private partial void LogEnded(Exception exception, string connectionId);
}

/// <summary>Logs why peers are refused. A refused peer tries again and again, so each reason is logged as a warning only once a minute.</summary>
internal sealed partial class RefusalLog(ILogger logger)
{
    private const long RepeatAfterMilliseconds = 60_000;
    private const int MaxRemembered = 1000;

    /// <summary>By the hash code of the peer and the reason. The reason can contain long texts from the peer.</summary>
    private readonly ConcurrentDictionary<int, long> _warnedAt = new();

    /// <param name="peer">The refused peer.</param>
    /// <param name="reason">The reason.</param>
    /// <param name="isNormal">True if the refusal is no reason for a warning.</param>
    public void Add(string peer, string reason, bool isNormal) => LogRefused(isNormal || IsRepeated(HashCode.Combine(peer, reason)) ? LogLevel.Debug : LogLevel.Warning, peer, reason);

    private bool IsRepeated(int refusal)
    {
        var now = Environment.TickCount64;
        if (_warnedAt.TryGetValue(refusal, out var last) && now - last < RepeatAfterMilliseconds)
            return true;
        if (_warnedAt.Count >= MaxRemembered)
            _warnedAt.Clear();
        _warnedAt[refusal] = now;
        return false;
    }

    [LoggerMessage(Message = "Connection from {Peer} refused: {Reason}.")]
    private partial void LogRefused(LogLevel level, string peer, string reason);
}
