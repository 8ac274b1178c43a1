using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Text;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Groups.Tables;

/// <summary>
/// Notifies the activations on this silo when a journal of a group changes, so that all instances of a journal follow it without polling. The notification is sent while a replica applies the
/// command. A linearizable read after the notification returns the change.
/// </summary>
internal sealed class JournalFeed
{
    private readonly ConcurrentDictionary<string, ImmutableList<Action<long>>> _subscribers = new(StringComparer.Ordinal);
    private ImmutableList<ChangedJournals> _collectors = [];

    /// <summary>Subscribes to a journal. The handler receives the index of the command. It must not block or throw.</summary>
    /// <returns>Dispose it to end the subscription.</returns>
    public IDisposable Subscribe(ReadOnlySpan<byte> journal, Action<long> handler)
    {
        var name = Name(journal);
        _subscribers.AddOrUpdate(name, _ => [handler], (_, handlers) => handlers.Add(handler));
        return new Subscription(this, name, handler);
    }

    /// <summary>Collects the changes of all journals.</summary>
    /// <returns>Dispose it to end the collection.</returns>
    public IDisposable Collect(ChangedJournals into)
    {
        ImmutableInterlocked.Update(ref _collectors, static (all, added) => all.Add(added), into);
        return new Collection(this, into);
    }

    /// <summary>Reports a change of a journal.</summary>
    public void Changed(ReadOnlySpan<byte> journal, long index)
    {
        foreach (var collector in _collectors)
            collector.Add(journal, index);
        if (_subscribers.IsEmpty || !_subscribers.TryGetValue(Name(journal), out var handlers))
            return;
        foreach (var handler in handlers)
            handler(index);
    }

    /// <summary>Reports that any journal may have changed, up to the command with this index.</summary>
    public void AnyChanged(long index)
    {
        foreach (var collector in _collectors)
            collector.AddAny(index);
        foreach (var (_, handlers) in _subscribers)
        {
            foreach (var handler in handlers)
                handler(index);
        }
    }

    // Latin-1 maps every byte to one character, so different keys have different names.
    private static string Name(ReadOnlySpan<byte> journal) => Encoding.Latin1.GetString(journal);

    private void Remove(string name, Action<long> handler)
    {
        while (_subscribers.TryGetValue(name, out var handlers))
        {
            var rest = handlers.Remove(handler);
            var removed = rest.IsEmpty
                ? _subscribers.TryRemove(KeyValuePair.Create(name, handlers))
                : _subscribers.TryUpdate(name, rest, handlers);
            if (removed)
                return;
        }
    }

    private sealed class Subscription(JournalFeed feed, string name, Action<long> handler) : IDisposable
    {
        private int _disposed;

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _disposed, 1) == 0)
                feed.Remove(name, handler);
        }
    }

    private sealed class Collection(JournalFeed feed, ChangedJournals into) : IDisposable
    {
        public void Dispose() => ImmutableInterlocked.Update(ref feed._collectors, static (all, ended) => all.Remove(ended), into);
    }
}

/// <summary>Collects the keys of changed journals until the sender takes them. The memory is limited: after too many changes, it only reports that any journal may have changed.</summary>
internal sealed class ChangedJournals
{
    private const int MaxBytes = 256 << 10;

    /// <summary>Approximate memory for a key, without its bytes.</summary>
    private const int OverheadBytes = 64;

    private readonly Lock _lock = new();
    private Dictionary<byte[], long> _changed = new(ByteKeyComparer.Instance);
    private int _bytes;
    private long _any;

    /// <summary>Adds a change of a journal.</summary>
    public void Add(ReadOnlySpan<byte> journal, long index)
    {
        lock (_lock)
        {
            if (_bytes + journal.Length + OverheadBytes > MaxBytes)
            {
                Forget(Math.Max(index, _changed.Values.Max()));
                return;
            }

            var lookup = _changed.GetAlternateLookup<ReadOnlySpan<byte>>();
            if (!lookup.ContainsKey(journal))
                _bytes += journal.Length + OverheadBytes;
            lookup[journal] = index;
        }
    }

    /// <summary>Records that any journal may have changed, up to the command with this index.</summary>
    public void AddAny(long index)
    {
        lock (_lock)
            Forget(index);
    }

    /// <summary>Returns the collected changes, and removes them.</summary>
    /// <returns>Each changed journal with the index of its last change, and the index up to which any other journal may have changed, or 0.</returns>
    public (IReadOnlyDictionary<byte[], long> Journals, long Any) Take()
    {
        lock (_lock)
        {
            var taken = (_changed, _any);
            if (_changed.Count > 0)
                _changed = new(ByteKeyComparer.Instance);
            (_bytes, _any) = (0, 0);
            return taken;
        }
    }

    private void Forget(long index)
    {
        _changed.Clear();
        (_bytes, _any) = (0, Math.Max(_any, index));
    }
}
