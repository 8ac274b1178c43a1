using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary>Gives the columns of a silo their types in DuckDB.</summary>
internal static class SqlTypes
{
    private const int MaxDigits = 38;

    /// <summary>DuckDB parses a decimal with up to this many digits 30 times faster than a wider one.</summary>
    private const int FastDigits = 18;

    /// <summary>The type that a query sees.</summary>
    /// <exception cref="AdminException">The values of a decimal column need more digits than DuckDB has.</exception>
    public static string Queried(TableColumn column, string table) => Compose(column.Type, SqlText.Name, type => type.Kind switch
    {
        ColumnKind.Decimal => DecimalOf(MaxDigits, ScaleOf(type, column, table)),
        _ => ScalarOf(type.Kind),
    });

    /// <summary>The type with which the JSON is read. A cast turns it into <see cref="Queried"/>.</summary>
    /// <inheritdoc cref="Queried" path="/exception"/>
    public static string Read(TableColumn column, string table) => Compose(column.Type, SqlText.Name, type => type.Kind switch
    {
        ColumnKind.Decimal => DecimalOf(type.WholeDigits + type.Scale <= FastDigits ? FastDigits : MaxDigits, ScaleOf(type, column, table)),
        ColumnKind.Bytes or ColumnKind.BigInteger => "VARCHAR",
        _ => ScalarOf(type.Kind),
    });

    /// <summary>The type for people. A decimal has no scale here, because that follows from the rows.</summary>
    public static string Shown(ColumnType type) => Compose(type, SqlText.ShortName, scalar => ScalarOf(scalar.Kind));

    private static string Compose(ColumnType type, Func<string, string> quote, Func<ColumnType, string> scalar) => type.Kind switch
    {
        ColumnKind.Struct => $"STRUCT({string.Join(", ", type.Members.Select(one => $"{quote(one.Name)} {Compose(one.Type, quote, scalar)}"))})",
        ColumnKind.List => $"{Compose(type.Item, quote, scalar)}[]",
        ColumnKind.Map => $"MAP({Compose(type.Key, quote, scalar)}, {Compose(type.Item, quote, scalar)})",
        _ => scalar(type),
    };

    private static string DecimalOf(int digits, int scale) => FormattableString.Invariant($"DECIMAL({digits}, {scale})");

    /// <summary>Trailing zeros are kept, as in 12.50, unless the largest value needs their digits.</summary>
    private static int ScaleOf(ColumnType type, TableColumn column, string table) => type.WholeDigits + type.NeededScale <= MaxDigits
        ? Math.Min(type.Scale, MaxDigits - type.WholeDigits)
        : throw new AdminException(
            ExitCodes.NotDone,
            $"The decimals in '{column.Name}' of {table} do not fit in one column of {MaxDigits} digits. Grain {type.LargestGrain} has "
            + $"{type.WholeDigits} digits before the point, and grain {type.FinestGrain} has {type.NeededScale} after it. "
            + "Round the values in the grain, or leave one of these grains out with --prefix.");

    private static string ScalarOf(ColumnKind kind) => kind switch
    {
        ColumnKind.Json => "JSON",
        ColumnKind.Text => "VARCHAR",
        ColumnKind.Boolean => "BOOLEAN",
        ColumnKind.Int8 => "TINYINT",
        ColumnKind.Int16 => "SMALLINT",
        ColumnKind.Int32 => "INTEGER",
        ColumnKind.Int64 => "BIGINT",
        ColumnKind.Int128 => "HUGEINT",
        ColumnKind.Uint8 => "UTINYINT",
        ColumnKind.Uint16 => "USMALLINT",
        ColumnKind.Uint32 => "UINTEGER",
        ColumnKind.Uint64 => "UBIGINT",
        ColumnKind.Uint128 => "UHUGEINT",
        ColumnKind.BigInteger => "BIGNUM",
        ColumnKind.Float => "FLOAT",
        ColumnKind.Double => "DOUBLE",
        ColumnKind.Decimal => "DECIMAL",
        ColumnKind.Timestamp => "TIMESTAMPTZ",
        ColumnKind.Date => "DATE",
        ColumnKind.Time => "TIME",
        ColumnKind.Interval => "INTERVAL",
        ColumnKind.Uuid => "UUID",
        ColumnKind.Bytes => "BLOB",
        _ => throw new AdminException(ExitCodes.NotDone, "The silo has sent a type of column that this tool does not know. Update the tool."),
    };
}
