using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.Tables;

/// <summary>The table of dictionaries and logs, as its readers see it. The provider of the states runs its commands.</summary>
internal interface ICollectionsTable
{
    /// <summary>The table's name.</summary>
    const string TableName = "collections";

    /// <summary>Answers a query on the replica of this silo. Called on any thread.</summary>
    /// <exception cref="ArgumentException">The query is malformed, or its answer would be too large.</exception>
    /// <exception cref="ReplicationConfigurationException">The dictionary has keys of another type.</exception>
    ReadOnlyMemory<byte> Answer(in CollectionQuery query, in QueriedState state);
}

/// <summary>A read of one collection. It runs on a silo with a replica, so that it needs one request however many records it uses.</summary>
/// <param name="Header">The key of the collection's header.</param>
/// <param name="Payload">The question, in the format of the table.</param>
/// <param name="Consistency">How up to date the answer must be.</param>
/// <param name="MaxStaleness">See <see cref="IGroupClient.ReadStateAsync"/>.</param>
internal readonly record struct CollectionQuery(byte[] Header, ReadOnlyMemory<byte> Payload, ReadConsistency Consistency, TimeSpan? MaxStaleness)
{
    /// <summary>An answer may exceed this size only by its last item.</summary>
    public int MaxAnswerBytes { get; init; } = 1 << 30;
}

/// <summary>The records of a table, with the group's last version and its time at the same moment.</summary>
internal readonly record struct QueriedState(IStateReader Records, long Version, DateTimeOffset Time);
