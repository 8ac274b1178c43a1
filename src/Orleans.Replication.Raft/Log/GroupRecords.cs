namespace Orleans.Replication.Raft.Log;

/// <summary>The log records of one group. Guarded by <see cref="NodeLog.Gate"/>.</summary>
/// <remarks>
/// If the records of a group are read in the order in which they were written, they always form a valid log. At a conflict, the log first gets a record that removes the old
/// entries, and then the new entries. So a crash leaves an earlier state of the log, and never a mixture of the entries of two leaders.
/// </remarks>
internal sealed class GroupRecords(long id)
{
    private readonly List<LogRecord> _entries = [];

    public long Id => id;

    /// <summary>The entries in ascending order. There are no gaps after the group has opened its log.</summary>
    public IReadOnlyList<LogRecord> Entries => _entries;

    /// <summary>The last <see cref="LogRecordKind.Vote"/>. It may not be on disk yet.</summary>
    public LogRecord? Vote { get; private set; }

    /// <summary>The last <see cref="LogRecordKind.Vote"/> that is on disk.</summary>
    public LogRecord? VoteOnDisk { get; private set; }

    /// <summary>The last entry that is known to be committed.</summary>
    public long Committed { get; set; }

    /// <summary>The damage that was found in the group's records on disk; null if there is none.</summary>
    public string? Damage { get; set; }

    /// <summary>Finds an entry; null if the log does not contain it.</summary>
    public LogRecord? Find(long index)
    {
        var place = PlaceOf(index);
        return place < _entries.Count && _entries[place].Index == index ? _entries[place] : null;
    }

    /// <summary>Adds a record. Call this in the order of the log.</summary>
    public void Add(LogRecord record)
    {
        Committed = Math.Max(Committed, record.Committed);
        switch (record.Kind)
        {
            case LogRecordKind.Entry:
                var place = PlaceOf(record.Index);
                if (place < _entries.Count && _entries[place].Index == record.Index)
                    _entries[place] = record;
                else
                    _entries.Insert(place, record);
                break;
            case LogRecordKind.Vote:
                Vote = record;
                break;
            case LogRecordKind.Cut:
                Drop(PlaceOf(record.Index), _entries.Count);
                break;
            case LogRecordKind.Snapshot:
                Drop(0, _entries.Count);
                break;
        }
    }

    /// <summary>Removes all entries up to an index, because a snapshot contains them.</summary>
    public void DropThrough(long index) => Drop(0, PlaceOf(index + 1));

    /// <summary>Removes all records, because the group does not exist any more.</summary>
    public void DropAll()
    {
        Drop(0, _entries.Count);
        SetVoteOnDisk(null);
        Vote = null;
    }

    /// <summary>Counts the bytes that are needed in each segment. Call this after the records were read from disk.</summary>
    public void CountLiveBytes()
    {
        VoteOnDisk = Vote;
        foreach (var record in Vote is null ? _entries : _entries.Append(Vote))
            record.Segment!.LiveBytes += record.Size;
    }

    /// <summary>Stores the position of a record that was written to disk, for the first time or as a copy.</summary>
    public void Settle(LogRecord record, LogSegment segment, int offset)
    {
        var isMoved = record.Segment is not null;
        var isLive = record.Kind switch
        {
            LogRecordKind.Entry => !record.IsDropped,
            LogRecordKind.Vote => isMoved ? record == VoteOnDisk : Vote is not null,
            _ => false,
        };
        if (isLive && isMoved)
            record.Segment!.LiveBytes -= record.Size;
        (record.Segment, record.Offset) = (segment, offset);
        if (!isLive)
            return;
        segment.LiveBytes += record.Size;
        if (record.Kind == LogRecordKind.Vote && !isMoved)
            SetVoteOnDisk(record);
    }

    private void SetVoteOnDisk(LogRecord? record)
    {
        // Keep the former vote until the next one is on disk, because a restart would need the former one.
        if (VoteOnDisk is { } former)
            former.Segment!.LiveBytes -= former.Size;
        VoteOnDisk = record;
    }

    private void Drop(int from, int to)
    {
        for (var i = from; i < to; i++)
        {
            _entries[i].IsDropped = true;
            if (_entries[i].Segment is { } segment)
                segment.LiveBytes -= _entries[i].Size;
        }

        _entries.RemoveRange(from, to - from);
    }

    /// <summary>Returns the position of the first entry whose index is at least the given one.</summary>
    private int PlaceOf(long index)
    {
        if (_entries.Count == 0 || index > _entries[^1].Index)
            return _entries.Count;
        var first = _entries[0].Index;
        if (index <= first)
            return 0;

        // If there are no gaps, the position follows from the index.
        if (_entries[^1].Index - first == _entries.Count - 1)
            return (int)(index - first);
        var (low, high) = (0, _entries.Count);
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (_entries[middle].Index < index)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }
}
