using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;
using RocksDbSharp;

namespace Orleans.Replication.Raft.Backups;

/// <summary>Turns the state of a lost group into the first state of a new incarnation, for a restore or a recovery.</summary>
/// <param name="group">The group's name.</param>
/// <param name="clusterTables">The tables about the processes of the former cluster.</param>
internal sealed class NewHistory(string group, IEnumerable<string> clusterTables)
{
    private const int MaxDeletionsInBatch = 10_000;

    /// <summary>When the source had this state; null for the time of its last command.</summary>
    public DateTimeOffset? Taken { get; init; }

    /// <summary>The present time, if all voters use the same one (<see cref="VersionGaps.AfterLoss"/>).</summary>
    public DateTimeOffset? Now { get; init; }

    /// <summary>The log index of the new state; null keeps it.</summary>
    public long? Index { get; init; }

    /// <summary>Returns changes of records. They must be the same on all voters.</summary>
    public RecordEdits? Edit { get; init; }

    /// <summary>Changes a database that no process has open, and copies it to the folder of a snapshot.</summary>
    public void Begin(string state, string snapshot)
    {
        var position = Database.ReadPosition(state);
        var database = Database.Open(state);
        try
        {
            var gaps = VersionGaps.Decode(database.Get(StateKeys.Gaps)).AfterLoss(position.Commands, Taken ?? position.Time, Now);
            position = position with { Index = Index ?? position.Index, Commands = gaps.End };

            // With its former members, or the records about their processes, the new cluster would join the former one.
            Delete(database, [StateKeys.Position.ToArray(), .. clusterTables.Select(StateKeys.Table)]);
            Write(database, position, gaps);
            database.Flush();
        }
        finally
        {
            database.Release();
        }

        DurableFile.SyncTree(state);
        DurableFile.CopyFolder(state, snapshot);
        SnapshotManifest.Of(group, position.Index, position.Term, SnapshotStore.ReadParts(snapshot, before: null)).Write(snapshot);
    }

    private static void Delete(Database database, IEnumerable<byte[]> prefixes)
    {
        foreach (var keys in prefixes.SelectMany(prefix => database.Scan(prefix)).Select(entry => entry.Key).Chunk(MaxDeletionsInBatch))
        {
            using var batch = new WriteBatch();
            foreach (var key in keys)
                batch.Delete(key.AsSpan());
            database.Write(batch);
        }
    }

    private void Write(Database database, AppliedPosition position, VersionGaps gaps)
    {
        using var batch = new WriteBatch();
        foreach (var (table, key, value) in Edit?.Invoke(Read) ?? [])
        {
            if (value is null)
                batch.Delete(KeyOf(table, key).AsSpan());
            else
                batch.Put(KeyOf(table, key), StateRecordFormat.Encode(position.Commands, value).Whole().ToArray());
        }

        var encoded = new byte[AppliedPosition.EncodedBytes];
        position.Encode(encoded);
        batch.Put(StateKeys.Position.ToArray(), encoded);
        batch.Put(StateKeys.Gaps.ToArray(), gaps.Encode());
        database.Write(batch);

        byte[]? Read(string table, byte[] key) =>
            database.Get(KeyOf(table, key)) is { } found ? StateRecordFormat.Decode(found).Value.ToArray() : null;

        static byte[] KeyOf(string table, byte[] key) => [.. StateKeys.Table(table), .. key];
    }
}

/// <summary>Returns the records to write into a restored state. A null value deletes the record.</summary>
/// <param name="read">Returns the value for a table and a key; null if there is none.</param>
internal delegate IEnumerable<(string Table, byte[] Key, byte[]? Value)> RecordEdits(Func<string, byte[], byte[]?> read);
