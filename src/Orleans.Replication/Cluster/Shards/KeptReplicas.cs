using System.Collections.Concurrent;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>Counts the scans and backups that still need the files of each replica on this silo. Thread-safe.</summary>
internal sealed class KeptReplicas
{
    private readonly ConcurrentDictionary<string, int> _users = [];

    public bool Contains(string group) => _users.GetValueOrDefault(group) > 0;

    /// <returns>Dispose it when the files are no longer needed. That is idempotent.</returns>
    public IDisposable Add(string group)
    {
        Count(group, 1);
        return new Use(this, group);
    }

    private void Count(string group, int change) =>
        _users.AddOrUpdate(group, static (_, change) => change, static (_, users, change) => users + change, change);

    private sealed class Use(KeptReplicas kept, string group) : IDisposable
    {
        private bool _hasEnded;

        public void Dispose()
        {
            if (!Interlocked.Exchange(ref _hasEnded, true))
                kept.Count(group, -1);
        }
    }
}
