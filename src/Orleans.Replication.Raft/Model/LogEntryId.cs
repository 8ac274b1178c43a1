namespace Orleans.Replication.Raft.Model;

/// <summary>Identifies a log entry. If two logs contain an entry with the same index and term, the logs are equal up to this entry (Raft §5.3, log matching).</summary>
internal readonly record struct LogEntryId(long Index, long Term);
