using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>A name under which a query uses a table.</summary>
/// <param name="Schema">Null for a name without a point.</param>
internal sealed record TableName(StateTable Table, string? Schema, string Name);

/// <summary>Finds the table that a query means. A table is <c>type.state</c>, or only the type if that has one state.</summary>
internal sealed class TableNames(IReadOnlyList<StateTable> tables)
{
    /// <summary>Returns the shortest name of a table, as a query writes it.</summary>
    public string NameOf(StateTable table) => tables.Count(other => SqlText.AreSame(other.GrainType, table.GrainType)) == 1
        ? SqlText.ShortName(table.GrainType)
        : $"{SqlText.ShortName(table.GrainType)}.{SqlText.ShortName(table.StateName)}";

    public bool HasWord(string word) => tables.Any(table => SqlText.AreSame(table.GrainType, word) || SqlText.AreSame(table.StateName, word));

    /// <summary>Returns the names that a statement may mean with a table that DuckDB misses. There is at least one.</summary>
    /// <param name="missing">DuckDB gives <c>type.state</c> at first, and only the state when it knows the type as a schema.</param>
    /// <exception cref="ArgumentException">No table has this name, or several have.</exception>
    public IEnumerable<TableName> Find(string missing, string statement)
    {
        var qualified = tables.Where(table => SqlText.AreSame(FullNameOf(table), missing) || SqlText.AreSame(table.StateName, missing))
            .Where(table => SqlText.Qualifies(statement, table.GrainType, table.StateName)).ToList();
        foreach (var same in qualified.GroupBy(FullNameOf, StringComparer.OrdinalIgnoreCase))
        {
            var table = RequireOne([.. same], same.Key);
            yield return new(table, table.GrainType, table.StateName);
        }

        var bare = tables.Where(table => SqlText.AreSame(table.GrainType, missing)).ToList();
        if (bare.Count == 0)
            bare.AddRange(tables.Where(table => SqlText.AreSame(FullNameOf(table), missing)));
        yield return bare.Count > 0 ? new(RequireOne(bare, missing), Schema: null, missing) : throw Unknown(missing);
    }

    private static string FullNameOf(StateTable table) => $"{table.GrainType}.{table.StateName}";

    private StateTable RequireOne(List<StateTable> found, string typed)
    {
        if (found is [var only])
            return only;
        var all = string.Join(", ", found.Select(NameOf));
        throw new ArgumentException(found.DistinctBy(FullNameOf, StringComparer.OrdinalIgnoreCase).Count() == 1
            ? $"The tables {all} differ only in their case, which SQL ignores. 'export' reads them."
            : $"The grain type '{typed}' has several states. Name one of these tables: {all}.");
    }

    private ArgumentException Unknown(string typed)
    {
        if (tables.Count == 0)
            return new($"There is no table '{typed}'. No grain class of this cluster declares a state.");
        var spellings =
            from table in tables
            from spelling in (string[])[table.GrainType, table.StateName, FullNameOf(table), $"{table.GrainType}grain"]
            select (NameOf(table), spelling);
        return new($"There is no table '{typed}'. {NameAdvice.Nearest("table", typed, spellings)} 'sql --tables' lists all.");
    }
}
