namespace Orleans.Replication.Raft.Model;

/// <summary>The other tables of a group, while a command runs.</summary>
internal interface IOtherTables
{
    /// <summary>
    /// Returns the records of a table that keeps no cache. Their changes are kept or
    /// dropped with the others of the command.
    /// </summary>
    /// <exception cref="InvalidOperationException">The group does not have the table yet.</exception>
    IStateTransaction Open(string table);
}
