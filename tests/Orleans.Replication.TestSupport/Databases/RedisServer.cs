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
    /// <param name="isNode">True for a server for <see cref="FormClusterAsync"/>.</param>
    public static async Task<RedisServer> StartAsync(
        string program, string folder, CancellationToken cancellationToken, RedisServer? primary = null, bool isNode = false)
    {
        Directory.CreateDirectory(folder);
        var port = FreePorts.Take(1)[0];
        string[] own = ["--bind", "127.0.0.1", "--port", $"{port}", "--dir", folder, "--appendonly", "yes", "--appendfsync", "always"];
        if (isNode)
            own = [.. own, "--cluster-enabled", "yes", "--cluster-port", $"{FreePorts.Take(1)[0]}"];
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

    /// <summary>Gives each node an equal share of the slots, and waits until all nodes serve.</summary>
    public static async Task FormClusterAsync(IReadOnlyList<RedisServer> nodes, CancellationToken cancellationToken)
    {
        const int Slots = 16384;
        var bus = (await nodes[0].RunAsync("CONFIG", "GET", "cluster-port"))[1].ToString();
        foreach (var (i, node) in nodes.Index())
        {
            await node.RunAsync("CLUSTER", "ADDSLOTSRANGE", i * Slots / nodes.Count, ((i + 1) * Slots / nodes.Count) - 1);
            await node.RunAsync("CLUSTER", "MEET", "127.0.0.1", nodes[0].Port, bus);
        }

        foreach (var node in nodes)
        {
            await Eventually.PollAsync(
                async _ => $"{await node.RunAsync("CLUSTER", "INFO")}".Contains("cluster_state:ok", StringComparison.Ordinal),
                "the Redis Cluster to serve",
                cancellationToken);
        }
    }

    public ValueTask DisposeAsync() => _process.DisposeAsync();

    private async Task<RedisResult> RunAsync(string command, params object[] arguments)
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync($"{ConnectionString},allowAdmin=true");
        return await connection.GetServer(ConnectionString).ExecuteAsync(command, arguments);
    }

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
