namespace Orleans.Replication.Raft.Model;

/// <summary>The request needs the leader, and this member is not the leader, or not any more. Nothing was changed.</summary>
internal sealed class NotLeaderException(Exception? innerException = null)
    : Exception("This member is not the leader of the group.", innerException);
