using Orleans.Replication.Nemesis.Processes;
using StackExchange.Redis;

namespace Orleans.Replication.Benchmarks.Databases;

/// <summary>One Redis server on loopback that flushes every write to disk before it answers. Everything else has Redis' defaults.</summary>
internal sealed class RedisServer : IAsyncDisposable
{
    private readonly ChildProcess _process;

    private RedisServer(ChildProcess process, int port) => (_process, Port) = (process, port);

    public int Port { get; }

    public string ConnectionString => $"127.0.0.1:{Port}";

    public int ProcessId => _process.Id;

    /// <summary>Starts the server with an empty folder, and waits until it answers.</summary>
    /// <param name="primary">The server to replicate; null for none.</param>
    public static async Task<RedisServer> StartAsync(string program, string folder, CancellationToken cancellationToken, RedisServer? primary = null)
    {
        Directory.CreateDirectory(folder);
        var port = FreePorts.Take(1)[0];
        string[] own = ["--bind", "127.0.0.1", "--port", $"{port}", "--dir", folder, "--appendonly", "yes", "--appendfsync", "always"];
        var process = ChildProcess.Start(
            program, primary is null ? own : [.. own, "--replicaof", .. primary.ConnectionString.Split(':')], $"{folder}.log");
        var server = new RedisServer(process, port);
        try
        {
            await Eventually.HoldsAsync(_ => server.IsReadyAsync(), "Redis to answer", cancellationToken);
            return server;
        }
        catch
        {
            await server.DisposeAsync();
            throw;
        }
    }

    public ValueTask DisposeAsync() => _process.DisposeAsync();

    private async Task<bool> IsReadyAsync()
    {
        if (_process.HasExited)
            throw new InvalidOperationException($"Redis has exited: {_process.LogTail()}");
        try
        {
            await using var connection = await ConnectionMultiplexer.ConnectAsync(ConnectionString);
            return true;
        }
        catch (RedisConnectionException)
        {
            return false;
        }
    }
}
