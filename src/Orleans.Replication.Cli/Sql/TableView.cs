using System.Globalization;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>
/// Shows the rows in a file to DuckDB. A view reads the file in each query. So the rows are never all in memory, and no statement can
/// change them.
/// </summary>
internal static class TableView
{
    /// <summary>DuckDB's own default for the longest line of JSON.</summary>
    private const long MinLineBytes = 16 << 20;

    /// <summary>The buffers with which one thread of DuckDB reads a file, as a multiple of the longest line.</summary>
    private const int BuffersPerLine = 8;

    /// <summary>Returns the statements that create the view.</summary>
    /// <param name="table">The table's name, for errors.</param>
    /// <param name="hasKeyAlias">True to add the column <c>key</c> as a copy of <c>_key</c>, unless the class has such a member.</param>
    /// <exception cref="AdminException">The values of a column do not fit in a type of DuckDB.</exception>
    public static string Define(TableName name, FetchedTable fetched, string table, bool hasKeyAlias)
    {
        var columns = fetched.Rows.Columns;
        var selection = columns.Select(column => SelectionOf(column, table));
        if (hasKeyAlias && !columns.Any(column => SqlText.AreSame(column.Name, "key")))
            selection = selection.Append($"{RowFormat.KeyName} AS key");
        var types = columns.Select(column => $"{SqlText.Literal(column.Name)}: {SqlText.Literal(SqlTypes.Read(column, table))}");
        var schema = $"memory.{SqlText.Name(name.Schema ?? "main")}";
        return string.Create(CultureInfo.InvariantCulture, $$"""
            {{MakeRoomFor(fetched.Rows.LongestRowBytes)}}
            CREATE SCHEMA IF NOT EXISTS {{schema}};
            CREATE VIEW {{schema}}.{{SqlText.Name(name.Name)}} AS SELECT {{string.Join(", ", selection)}} FROM read_json(
                {{SqlText.Literal(fetched.Path)}}, format = 'newline_delimited', records = true, hive_partitioning = false,
                maximum_object_size = {{Math.Max(MinLineBytes, fetched.Rows.LongestRowBytes + 1)}}, columns = { {{string.Join(", ", types)}} });
            """);
    }

    /// <summary>The buffers for a long line cannot be spilled. So they are added to the limit of memory, for a single thread.</summary>
    private static string MakeRoomFor(long lineBytes) => lineBytes <= MinLineBytes ? "" : string.Create(CultureInfo.InvariantCulture, $"""
        SET threads = 1;
        SET memory_limit = (parse_formatted_bytes(current_setting('memory_limit')) + {BuffersPerLine * lineBytes}) || 'B';
        """);

    private static string SelectionOf(TableColumn column, string table)
    {
        var name = SqlText.Name(column.Name);
        var type = SqlTypes.Queried(column, table);
        return type == SqlTypes.Read(column, table) ? name : $"CAST({name} AS {type}) AS {name}";
    }
}
