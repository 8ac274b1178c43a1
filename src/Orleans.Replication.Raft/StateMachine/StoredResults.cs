namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The keys of the results in the database. Most results are deleted again while they wait in <see cref="PendingChanges"/>.
/// Their deletions need not be written, and would be two thirds of what a small write costs RocksDB. Not thread-safe.
/// </summary>
internal sealed class StoredResults
{
    private readonly HashSet<byte[]> _keys = new(ByteKeyComparer.Instance);

    /// <summary>Call this after the database was opened, and after each change that did not pass <see cref="NeedsWrite"/>.</summary>
    public void Load(Database database)
    {
        _keys.Clear();
        _keys.UnionWith(database.Scan(StateKeys.Results.ToArray()).Select(entry => entry.Key));
    }

    /// <summary>False for the deletion of a result that the database does not have.</summary>
    public bool NeedsWrite(byte[] key, bool isDeletion)
    {
        if (!StateKeys.IsResult(key))
            return true;
        if (isDeletion)
            return _keys.Contains(key);
        _keys.Add(key);
        return true;
    }

    /// <summary>Call this only after a successful write. A failed write is repeated with the same deletions.</summary>
    public void Written(PendingChanges changes) => _keys.RemoveWhere(key => changes.TryGet(key, out var value) && value is null);
}
