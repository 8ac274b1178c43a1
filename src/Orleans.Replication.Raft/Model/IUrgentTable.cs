namespace Orleans.Replication.Raft.Model;

/// <summary>
/// Marks a table whose few, small commands keep the cluster running. A member accepts some of them also when its queue is full,
/// so that an overloaded application does not make silos look dead.
/// </summary>
internal interface IUrgentTable;
