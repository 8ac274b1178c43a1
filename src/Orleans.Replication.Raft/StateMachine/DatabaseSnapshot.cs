using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>One moment of a <see cref="Database"/>. Dispose it before the database is released.</summary>
internal sealed class DatabaseSnapshot(Snapshot snapshot) : IDisposable
{
    /// <summary>All lookups share these, because options have native memory and a finalizer.</summary>
    public ReadOptions LookupOptions => field ??= CreateOptions();

    public ReadOptions CreateOptions() => new ReadOptions().SetSnapshot(snapshot);

    public void Dispose() => snapshot.Dispose();
}
