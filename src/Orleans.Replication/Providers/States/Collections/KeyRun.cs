using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>
/// The records with one prefix, and where there are none. A scan steps over each deleted record until the database has compacted it.
/// Keys that are removed in their order, as in a schedule, would make each scan slower. So the header keeps the first key, and the gaps
/// that arise when a key is added before it. Scans skip both.
/// </summary>
/// <param name="records">The table.</param>
/// <param name="prefix">The start of all keys. Its last byte is not 255. The keys in this class are without it.</param>
internal sealed class KeyRun(IStateReader records, byte[] prefix)
{
    private const int MaxGaps = 3;

    /// <summary>Ranges after <see cref="First"/> without a record, in order. An empty end is the end of all keys.</summary>
    private readonly List<(byte[] First, byte[] End)> _gaps = [];
    private bool _isFirstRemoved;

    /// <summary>No record is before this key; empty if there is no record. It is exact after <see cref="Settle"/>.</summary>
    public byte[] First { get; private set; } = [];

    public void Read(ref FieldReader header)
    {
        First = header.Span().ToArray();
        for (var left = header.Byte(); left > 0; left--)
            _gaps.Add((header.Span().ToArray(), header.Span().ToArray()));
    }

    public void Write(FieldWriter header)
    {
        header.Bytes(First).Byte((byte)_gaps.Count);
        foreach (var (first, end) in _gaps)
            header.Bytes(first).Bytes(end);
    }

    public byte[] FullKeyOf(ReadOnlySpan<byte> key) => [.. prefix, .. key];

    public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record) => records.TryGet([.. prefix, .. key], out record);

    public void Put(byte[] key, ReadOnlySpan<byte> value)
    {
        ((IStateTransaction)records).Put([.. prefix, .. key], value);
        if (First.Length == 0 || IsBefore(key, First))
        {
            _gaps.Insert(0, ([.. key, 0], First));
            First = key;

            // The last gap is the oldest, and the most records were deleted in it.
            if (_gaps.Count > MaxGaps)
                _gaps.RemoveAt(1);
        }
        else if (_gaps.FindIndex(gap => !IsBefore(key, gap.First) && IsBeforeEnd(key, gap.End)) is >= 0 and var at)
        {
            _gaps[at] = ([.. key, 0], _gaps[at].End);
        }
    }

    public void Delete(byte[] key)
    {
        ((IStateTransaction)records).Delete([.. prefix, .. key]);
        _isFirstRemoved |= key.AsSpan().SequenceEqual(First);
    }

    /// <summary>Finds the first key again, if it was removed.</summary>
    public void Settle()
    {
        if (!_isFirstRemoved)
            return;
        (First, _isFirstRemoved) = (Scan([], []).Select(row => row.Key).FirstOrDefault() ?? [], false);
        _gaps.RemoveAll(gap => First.Length == 0 || !IsBefore(First, gap.First));
    }

    /// <summary>Returns the records of a range, in order. Do not change records during the enumeration.</summary>
    /// <param name="first">The first key, inclusive.</param>
    /// <param name="end">The end, exclusive; empty for none.</param>
    public IEnumerable<(byte[] Key, StateRecord Record)> Scan(byte[] first, byte[] end)
    {
        if (First.Length == 0)
            yield break;
        var from = IsBefore(first, First) ? First : first;
        foreach (var gap in _gaps.Append((First: [], End: [])))
        {
            var to = gap.First.Length > 0 && IsBeforeEnd(gap.First, end) ? gap.First : end;
            if (IsBeforeEnd(from, to))
            {
                byte[] bound = to.Length == 0 ? StateKeys.EndOfPrefix(prefix)! : [.. prefix, .. to];
                foreach (var (key, record) in records.ScanRange((byte[])[.. prefix, .. from], bound))
                    yield return (key[prefix.Length..].ToArray(), record);
            }

            if (gap.End.Length == 0)
                yield break;
            from = IsBefore(from, gap.End) ? gap.End : from;
        }
    }

    private static bool IsBefore(byte[] key, byte[] other) => key.AsSpan().SequenceCompareTo(other) < 0;

    private static bool IsBeforeEnd(byte[] key, byte[] end) => end.Length == 0 || IsBefore(key, end);
}
