using System.Buffers.Binary;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>
/// The collections of a replica that have space to free, with their <see cref="SweepTime"/>. Changes of headers keep it up to date. It is
/// only in memory and has a limit, so a search through the headers finds the rest. Thread-safe.
/// </summary>
/// <param name="maxKnown">Maximum number of collections that wait for their time.</param>
internal sealed class DueCollections(int maxKnown = 20_000)
{
    /// <summary>Maximum number of collections that one call of <see cref="Search"/> reads.</summary>
    private const int SearchedAtOnce = 1_000;

    private readonly Lock _lock = new();
    private readonly Dictionary<byte[], long> _known = new(ByteKeyComparer.Instance);

    /// <summary>No known collection is due before this time.</summary>
    private long _earliest = long.MaxValue;

    /// <summary>The first time of a collection that had no room. A search must begin then.</summary>
    private long _earliestUnknown = SweepTime.AtOnce;

    /// <summary>Where the search continues; null if none runs.</summary>
    private byte[]? _searched;

    /// <summary>Reads the time in a header.</summary>
    public static long Of(ReadOnlySpan<byte> header) =>
        header.Length > sizeof(long) ? BinaryPrimitives.ReadInt64BigEndian(header[1..]) : SweepTime.Never;

    public bool HasWork(long now)
    {
        lock (_lock)
            return _earliest <= now || _earliestUnknown <= now || _searched is not null;
    }

    /// <summary>Records the time in a changed header.</summary>
    public void Set(byte[] header, long due)
    {
        lock (_lock)
        {
            _known.Remove(header);
            Add(header, due, now: 0);
        }
    }

    /// <summary>Records a time that may be out of date. An earlier one stays.</summary>
    public void Add(byte[] header, long due, long now)
    {
        if (due == SweepTime.Never)
            return;
        lock (_lock)
        {
            if (_known.TryGetValue(header, out var other))
            {
                due = Math.Min(due, other);
            }
            else if (_known.Count >= maxKnown + (due <= now ? SearchedAtOnce : 0))
            {
                _earliestUnknown = Math.Min(_earliestUnknown, due);
                return;
            }

            _known[header] = due;
            _earliest = Math.Min(_earliest, due);
        }
    }

    public void Reset()
    {
        lock (_lock)
        {
            _known.Clear();
            (_earliest, _earliestUnknown) = (long.MaxValue, SweepTime.AtOnce);
        }
    }

    /// <summary>Removes the collections that are due, and returns them. The caller adds each again with its next time.</summary>
    public List<byte[]> Take(long now)
    {
        lock (_lock)
        {
            if (_earliest > now)
                return [];
            var due = _known.Where(known => known.Value <= now).Select(known => known.Key).ToList();
            due.ForEach(header => _known.Remove(header));
            _earliest = _known.Count == 0 ? long.MaxValue : _known.Values.Min();
            return due;
        }
    }

    /// <summary>Reads the next headers, if collections may be due that are not known. One seek for each. Only one caller at a time.</summary>
    public void Search(IStateReader records, long now)
    {
        byte[]? from;
        lock (_lock)
        {
            if (_searched is null && _earliestUnknown <= now)
                (_searched, _earliestUnknown) = ([], long.MaxValue);
            from = _searched;
        }

        for (var left = SearchedAtOnce; from is not null && left > 0; left--)
        {
            var key = records.ScanRange(from, null).Select(row => row.Key.ToArray()).FirstOrDefault();
            var at = CollectionKeys.KindAt(key);
            from = key is null ? null : at == 0 ? [.. key, 0] : [.. key.AsSpan(0, at), byte.MaxValue];
            foreach (var kind in at == 0 ? [] : (byte[])[CollectionKeys.DictionaryHeader, CollectionKeys.LogHeader])
            {
                byte[] header = [.. key.AsSpan(0, at), kind];
                if (records.TryGet(header, out var record))
                    Add(header, Of(record.Value.Span), now);
            }
        }

        lock (_lock)
            _searched = from;
    }
}
