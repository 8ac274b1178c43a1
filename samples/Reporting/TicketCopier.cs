using Npgsql;
using Orleans.Replication;

namespace Reporting;

/// <summary>
/// Keeps the table <c>tickets</c> equal to the stored states. Each page and its cursor are one transaction, so a crash loses nothing.
/// Each silo runs a copier. Of those that have read from the same cursor, only the first stores its page.
/// </summary>
internal sealed partial class TicketCopier(IStateFeeds feeds, NpgsqlDataSource database, ILogger<TicketCopier> logger) : BackgroundService
{
    private const string CreateTables = """
        CREATE TABLE IF NOT EXISTS tickets (id text PRIMARY KEY, title text, cost numeric NOT NULL);
        CREATE TABLE IF NOT EXISTS feed_cursors (feed text PRIMARY KEY, cursor text);
        INSERT INTO feed_cursors VALUES ('tickets', NULL) ON CONFLICT DO NOTHING;
        """;

    private const string MoveCursor = "UPDATE feed_cursors SET cursor = $1 WHERE feed = 'tickets' AND coalesce(cursor, '') = $2";

    private const string Upsert = "INSERT INTO tickets VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE SET title = $2, cost = $3";

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            try
            {
                await using var create = database.CreateCommand(CreateTables);
                await create.ExecuteNonQueryAsync(stoppingToken);
                while (true)
                    await CopyPageAsync(stoppingToken);
            }
            catch (Exception error) when (error is ReplicationException or InvalidDataException or NpgsqlException)
            {
                LogRetry(error.Message);
                await Task.Delay(TimeSpan.FromSeconds(1), stoppingToken);
            }
        }
    }

    /// <summary>A text in PostgreSQL cannot have the character 0. One such title must not stop the copy.</summary>
    private static object ToText(string? text) => text?.Replace('\0', '\uFFFD') ?? (object)DBNull.Value;

    private async Task CopyPageAsync(CancellationToken cancellationToken)
    {
        await using var readCursor = database.CreateCommand("SELECT cursor FROM feed_cursors WHERE feed = 'tickets'");
        var cursor = await readCursor.ExecuteScalarAsync(cancellationToken) as string;

        // This can wait for seconds, so it holds neither a lock nor a connection.
        var page = await feeds.ReadAsync(TicketGrain.Feed, cursor, cancellationToken);

        await using var connection = await database.OpenConnectionAsync(cancellationToken);
        await using var transaction = await connection.BeginTransactionAsync(cancellationToken);
        await using var moveCursor = new NpgsqlCommand(MoveCursor, connection)
        {
            Parameters = { new() { Value = page.Cursor }, new() { Value = cursor ?? "" } },
        };
        if (await moveCursor.ExecuteNonQueryAsync(cancellationToken) == 0)
            return;

        await using var batch = new NpgsqlBatch(connection);
        if (page.StartsOver)
            Add("DELETE FROM tickets");
        foreach (var change in page.Changes)
        {
            var id = ToText(change.Grain.Key.ToString());
            if (change.IsDeleted)
                Add("DELETE FROM tickets WHERE id = $1", id);
            else
                Add(Upsert, id, ToText(change.State.Title), change.State.Cost);
        }

        if (batch.BatchCommands.Count > 0)
            await batch.ExecuteNonQueryAsync(cancellationToken);
        await transaction.CommitAsync(cancellationToken);

        void Add(string sql, params object[] values)
        {
            var command = new NpgsqlBatchCommand(sql);
            command.Parameters.AddRange(Array.ConvertAll(values, value => new NpgsqlParameter { Value = value }));
            batch.BatchCommands.Add(command);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "The copy of the tickets continues in a second. {Reason}")]
    private partial void LogRetry(string reason);
}
