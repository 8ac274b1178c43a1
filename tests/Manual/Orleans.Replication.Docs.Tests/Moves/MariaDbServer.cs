using MySqlConnector;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>A MariaDB on loopback, in a new folder. It has no accounts, so it needs no system tables.</summary>
internal sealed class MariaDbServer : IAsyncDisposable
{
    public const string Program = "/usr/sbin/mariadbd";

    private readonly int _port = FreePorts.Take(1)[0];
    private readonly ChildProcess _process;

    public MariaDbServer(string folder)
    {
        Directory.CreateDirectory(Path.Combine(folder, "orleans"));
        string[] arguments =
        [
            "--no-defaults", $"--datadir={folder}", $"--socket={folder}/socket", $"--secure-file-priv={folder}",
            "--bind-address=127.0.0.1", $"--port={_port}", $"--user={Environment.UserName}", "--skip-grant-tables",
            "--skip-name-resolve", "--character-set-server=utf8mb4", "--transaction-isolation=READ-COMMITTED",
            "--innodb-log-file-size=8M", "--innodb-flush-log-at-trx-commit=0", "--innodb-stats-persistent=0",
        ];
        _process = ChildProcess.Start(Program, arguments, $"{folder}.log");
    }

    /// <summary>Waits until the server answers, and returns the connection string.</summary>
    public async Task<string> CreateTablesAsync(CancellationToken cancellationToken)
    {
        var address = $"Server=127.0.0.1;Port={_port};User=root;Database=orleans;SslMode=None;ConnectionTimeout=60;MaximumPoolSize=8";
        await using var connection = new MySqlConnection(address);
        await Eventually.PollAsync(TryOpenAsync, "MariaDB to answer", cancellationToken, Eventually.StartLimit);
        var script = await File.ReadAllTextAsync(Path.Combine(AppContext.BaseDirectory, "Moves", "mariadb.sql"), cancellationToken);
        await using var command = new MySqlCommand(script, connection);
        await command.ExecuteNonQueryAsync(cancellationToken);
        return address;

        async Task<bool> TryOpenAsync(CancellationToken token) => _process.HasExited
            ? throw new InvalidOperationException($"MariaDB has exited: {_process.LogTail()}")
            : await Record.ExceptionAsync(() => connection.OpenAsync(token)) is null;
    }

    public ValueTask DisposeAsync() => _process.DisposeAsync();
}
