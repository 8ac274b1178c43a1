namespace Orleans.Replication.Raft.Model;

/// <summary>
/// A table whose commands use other records than the one of their key. The leader reads these from disk in parallel, before
/// the command runs. A missing or wrong name only costs time.
/// </summary>
internal interface IPrefetchedTable
{
    /// <summary>
    /// Names the records that a command will read, write or delete. Called on any thread, and again after named records were
    /// read from disk. Must be quick, and must run no user code. May throw for a malformed command.
    /// </summary>
    void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed);
}

/// <summary>
/// Collects the keys of one table. Use <see cref="IStateReader.TryGet"/> for a record that leads to further keys: it adds
/// the key too, and finds the record only if that is in memory. Scans find nothing.
/// </summary>
internal interface INeededRecords : IStateReader
{
    void Add(ReadOnlySpan<byte> key);

    /// <summary>Returns the collector for another table.</summary>
    INeededRecords Of(string table);
}
