namespace Orleans.Replication.Raft.Model;

/// <summary>
/// Marks a table that keeps no values in memory, and whose readers use them only for a moment. Its large records are not
/// copied: they point into their command or log entry until the database has them. A kept value would keep the whole entry.
/// </summary>
internal interface IBorrowingTable;
