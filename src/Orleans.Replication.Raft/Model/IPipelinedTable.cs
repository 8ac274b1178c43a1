namespace Orleans.Replication.Raft.Model;

/// <summary>
/// Marks a table whose commands may run while earlier log entries are under way (SAFETY 25). No command, of any table,
/// may depend on what this table learns in <see cref="IReplicatedTable.Changed"/>: that call comes after the commit.
/// </summary>
internal interface IPipelinedTable;
