using System.Collections.Immutable;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>The watches of a replica's records and tables. Any thread can add and remove watches. The thread that applies log entries signals them.</summary>
internal sealed class RecordWatches
{
    private readonly Lock _gate = new();
    private readonly Dictionary<byte[], ImmutableArray<RecordWatch>> _byKey = new(ByteKeyComparer.Instance);
    private ImmutableArray<RecordWatch> _ofTables = [];
    private ImmutableList<ChangedKeys> _collectors = [];
    private volatile string? _ended;

    /// <summary>The collectors of changed keys.</summary>
    public ImmutableList<ChangedKeys> Collectors => Volatile.Read(ref _collectors);

    public void Add(ChangedKeys collector) => ImmutableInterlocked.Update(ref _collectors, all => all.Add(collector));

    public void Remove(ChangedKeys collector) => ImmutableInterlocked.Update(ref _collectors, all => all.Remove(collector));

    /// <summary>Adds a watch for a key. The key includes the table's prefix.</summary>
    public RecordWatch Add(byte[] key)
    {
        var watch = new RecordWatch(this, key);
        lock (_gate)
            _byKey[key] = (_byKey.TryGetValue(key, out var others) ? others : []).Add(watch);
        return watch;
    }

    /// <summary>Adds a watch for all keys of a table.</summary>
    public RecordWatch AddTable(byte[] prefix)
    {
        var watch = new RecordWatch(this, prefix);
        lock (_gate)
            _ofTables = _ofTables.Add(watch);
        return watch;
    }

    public void Remove(RecordWatch watch)
    {
        lock (_gate)
        {
            _ofTables = _ofTables.Remove(watch);
            if (!_byKey.TryGetValue(watch.Key, out var all))
                return;
            if (all.Remove(watch) is { IsEmpty: false } others)
                _byKey[watch.Key] = others;
            else
                _byKey.Remove(watch.Key);
        }
    }

    /// <summary>
    /// Signals the watches of these keys, and of tables that contain one of them. Call it after the changes can be read. A caller creates its watch before it reads: it either reads the
    /// changes, or its watch is signaled here.
    /// </summary>
    public void Signal(IEnumerable<byte[]> keys)
    {
        List<RecordWatch> watching = [];
        lock (_gate)
        {
            if (_byKey.Count > 0)
            {
                foreach (var key in keys)
                {
                    if (_byKey.TryGetValue(key, out var watches))
                        watching.AddRange(watches);
                }
            }

            foreach (var table in _ofTables)
            {
                if (keys.Any(key => key.AsSpan().StartsWith(table.Key)))
                    watching.Add(table);
            }
        }

        foreach (var watch in watching)
            watch.Signal();
    }

    /// <summary>Signals all watches, because any record may have changed.</summary>
    public void SignalAll()
    {
        List<RecordWatch> all;
        lock (_gate)
            all = [.. _byKey.Values.SelectMany(watches => watches), .. _ofTables];
        foreach (var watch in all)
            watch.Signal();
    }

    /// <summary>Ends all watches, because there will be no more changes. All current and future waits fail with this reason.</summary>
    public void End(string reason)
    {
        _ended ??= reason;
        SignalAll();
    }

    public void ThrowIfEnded()
    {
        if (_ended is { } reason)
            throw new GroupUnavailableException(reason);
    }
}
