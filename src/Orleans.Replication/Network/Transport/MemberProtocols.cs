namespace Orleans.Replication.Network.Transport;

/// <summary>The protocols that the members of groups use with each other.</summary>
internal static class MemberProtocols
{
    /// <summary>The protocol of votes, log entries and snapshots.</summary>
    public const string Raft = "/orleans-replication/raft/1.0.0";

    /// <summary>The protocol of commands and questions on their way to the leader.</summary>
    public const string Group = "/orleans-replication/group/1.0.0";
}
