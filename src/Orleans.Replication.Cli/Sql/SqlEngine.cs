using System.Data.Common;
using System.Globalization;
using System.Runtime.InteropServices;
using DuckDB.NET.Data;

namespace Orleans.Replication.Cli;

/// <summary>DuckDB has refused a statement, or has failed at it. The message may have several lines.</summary>
internal sealed class QueryException(string message, Exception? innerException = null) : Exception(message, innerException)
{
    /// <summary>True if the text of the statement is wrong, whatever the rows are.</summary>
    public bool IsMistake => Message.Split(' ')[0] is "Parser" or "Binder" or "Catalog";
}

/// <summary>An empty DuckDB in this process. No other class uses that library, so no other command loads it.</summary>
internal sealed class SqlEngine : IDisposable
{
    /// <summary>Each thread has buffers of its own, which count against the limit of memory.</summary>
    private const int MaxThreads = 4;

    private static readonly TimeSpan InterruptInterval = TimeSpan.FromMilliseconds(20);

    private readonly DuckDBConnection _connection;

    private SqlEngine(DuckDBConnection connection) => _connection = connection;

    /// <exception cref="PlatformNotSupportedException">DuckDB's native library does not load.</exception>
    public static SqlEngine Open(ScratchFolder folder)
    {
        var connection = new DuckDBConnection("DataSource=:memory:");
        try
        {
            connection.Open();
            using var command = connection.CreateCommand();
            command.CommandText = SettingsFor(folder.Location);
            command.ExecuteNonQuery();
            return new(connection);
        }
        catch (Exception error) when (error.GetBaseException() is DllNotFoundException or BadImageFormatException)
        {
            throw new PlatformNotSupportedException(
                $"'sql' needs the native library of DuckDB, which cannot be loaded on {RuntimeInformation.OSDescription} "
                + $"({RuntimeInformation.RuntimeIdentifier}). It needs x64 or arm64, and on Linux glibc, which Alpine lacks. "
                + "Run the query from another machine. The other commands work here.",
                error);
        }
    }

    /// <returns>The number of rows that the statement has written.</returns>
    /// <exception cref="QueryException">It has failed.</exception>
    public Task<int> ExecuteAsync(string sql, CancellationToken cancellationToken) =>
        RunAsync(sql, command => command.ExecuteNonQuery(), cancellationToken);

    /// <summary>Returns a small result, with each value as a text. It has no columns if the statement has no result.</summary>
    /// <exception cref="QueryException">It has failed.</exception>
    public Task<(string[] Columns, List<string?[]> Rows)> ReadAsync(string sql, CancellationToken cancellationToken) =>
        RunAsync(sql, Read, cancellationToken);

    public void Dispose() => _connection.Dispose();

    /// <remarks>
    /// Without external access, DuckDB loads no extension, and a query cannot turn it on again. The allowed folders keep all local files
    /// within reach, for <c>COPY</c> and for a join with a CSV file.
    /// </remarks>
    private static string SettingsFor(string folder)
    {
        string[] roots = OperatingSystem.IsWindows() ? [.. Directory.GetLogicalDrives(), Environment.CurrentDirectory, folder] : ["/"];
        return string.Create(CultureInfo.InvariantCulture, $"""
            SET autoinstall_known_extensions = false;
            SET autoload_known_extensions = false;
            SET extension_directory = {SqlText.Literal(Path.Combine(folder, "extensions"))};
            SET temp_directory = {SqlText.Literal(Path.Combine(folder, "spill"))};
            SET memory_limit = '1GB';
            SET threads = {Math.Min(Environment.ProcessorCount, MaxThreads)};
            SET TimeZone = 'UTC';
            SET allowed_directories = [{string.Join(", ", roots.Select(SqlText.Literal))}];
            SET enable_external_access = false;
            """);
    }

    private static (string[] Columns, List<string?[]> Rows) Read(DbCommand command)
    {
        using var reader = command.ExecuteReader();
        var positions = Enumerable.Range(0, reader.FieldCount).ToArray();
        var columns = Array.ConvertAll(positions, reader.GetName);
        List<string?[]> rows = [];
        while (columns.Length > 0 && reader.Read())
            rows.Add(Array.ConvertAll(positions, at => reader.IsDBNull(at) ? null : TextOf(reader.GetValue(at))));
        return (columns, rows);
    }

    private static string? TextOf(object value) => value is IConvertible or IFormattable
        ? Convert.ToString(value, CultureInfo.InvariantCulture)
        : System.Text.Json.JsonSerializer.Serialize(value);

    /// <remarks>DuckDB's calls block, so they get a thread of their own.</remarks>
    private async Task<T> RunAsync<T>(string sql, Func<DbCommand, T> run, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        using var command = _connection.CreateCommand();
        command.CommandText = sql;
        var running = Task.Factory.StartNew(() => run(command), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await ((Task)running).WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // DuckDB forgets an interrupt that comes just before a query begins.
        while (!running.IsCompleted)
        {
            command.Cancel();
            await ((Task)running).WaitAsync(InterruptInterval, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        try
        {
            return await running.ConfigureAwait(false);
        }
        catch (Exception error) when (error is DbException or InvalidOperationException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw new QueryException(error.Message.TrimEnd(), error);
        }
    }
}
