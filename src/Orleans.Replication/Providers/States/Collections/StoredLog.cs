using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>
/// The records of a log, during one command or query. It reads only offsets from the head on, so it never steps over deleted records. A
/// trim only moves the head; the records before it are deleted a few at a time.
/// </summary>
/// <remarks>
/// <code>
/// header  format | due | swept | head | tail | consumed | bytes before head | bytes before tail | time of head | rules | is deleted
///         | 1, only if it was imported; earlier releases ignore this byte. Or 2, if it has gaps
/// item    format | time | bytes of all earlier items | value
/// </code>
/// A log of events has gaps: the offset of an item follows from the version of its command. So sequence tokens rise wherever versions
/// do, also after a restore and an import. An offset in a gap stands for the next item. No gap comes directly before the tail.
/// </remarks>
internal sealed class StoredLog
{
    /// <summary>The size of the header of a log that was not imported.</summary>
    public const int HeaderBytes = 3 + (11 * sizeof(long));

    private const byte ImportedMark = 1;
    private const byte GapsMark = 2;

    /// <summary>The size of the keys that a write deletes, besides those of as many items as it has appended.</summary>
    private const int KeyBytesInWrite = 256;

    /// <summary>For more records, one scan is cheaper than a search for each.</summary>
    private const int MaxSweptWithoutScan = 32;

    private readonly IStateReader _records;
    private readonly byte[] _header;
    private readonly byte[] _items;
    private readonly long _now;
    private readonly bool _isImported;

    // _swept <= _head <= _tail. The records from _swept to _tail exist. The items before _head are trimmed.
    private long _swept;
    private long _head;
    private long _tail;
    private long _headBytes;
    private long _tailBytes;
    private long _headTime;
    private LogRules _rules;

    /// <summary>True if the header goes with the last record.</summary>
    private bool _isDeleted;
    private bool _isChanged;
    private int _appended;

    /// <summary>The last item that was found after a gap, and where its search began.</summary>
    private (long From, StoredLogItem Item) _found = (long.MaxValue, default);

    /// <param name="records">The table. Changes need an <see cref="IStateTransaction"/>.</param>
    /// <param name="header">The key of the header.</param>
    /// <param name="now">The group's time.</param>
    public StoredLog(IStateReader records, byte[] header, DateTimeOffset now)
    {
        (_records, _header, _items, _now) = (records, header, CollectionKeys.ItemsOf(header), now.UtcTicks);
        if (!records.TryGet(header, out var record))
            return;
        var reader = FieldReader.Record(record.Value);
        ((_swept, _head, _tail), Consumed) = (LogOffsets.Read(ref reader), reader.Int64());
        (_headBytes, _tailBytes, _headTime) = (reader.Int64(), reader.Int64(), reader.Int64());
        (_rules, _isDeleted) = (LogRules.Read(ref reader), reader.Byte() != 0);
        var mark = reader.IsEnd ? 0 : reader.Byte();
        (_isImported, HasGaps) = (mark == ImportedMark, mark == GapsMark);
        Expire();
    }

    public long Consumed { get; private set; }

    public bool HasGaps { get; private set; }

    public LogExtent Extent => new(_head, _tail, _tailBytes - _headBytes);

    /// <summary>When the first item expires.</summary>
    public long NextExpiry =>
        _rules.MaxAge > TimeSpan.Zero && _head < EndOfExpiring ? SweepTime.After(_headTime, _rules.MaxAge.Ticks) : SweepTime.Never;

    public long Due => _swept < _head ? SweepTime.AtOnce : NextExpiry;

    private long EndOfExpiring => _rules.Overflow == LogOverflow.DropConsumed ? Consumed : _tail;

    private IStateTransaction Changes => (IStateTransaction)_records;

    /// <summary>Reads the fields of a header that neither an expiry nor a sweep changes.</summary>
    public static (long Tail, long Consumed, LogRules Rules, bool IsDeleted) Describe(ReadOnlyMemory<byte> header)
    {
        var reader = FieldReader.Record(header);
        var tail = LogOffsets.Read(ref reader).Tail;
        var consumed = reader.Int64();

        // The bytes before the head and before the tail, and the time of the head.
        for (var skipped = 0; skipped < 3; skipped++)
            reader.Int64();
        var rules = LogRules.Read(ref reader);
        return (tail, consumed, rules, IsDeleted: reader.Byte() != 0);
    }

    /// <summary>Reads consecutive items. One scan is much cheaper than a search for each item in the files.</summary>
    /// <param name="first">An offset from the head on.</param>
    public IEnumerable<StoredLogItem> Read(long first, long maxItems) =>
        HasGaps ? Scan(first, _tail).Take((int)Math.Min(maxItems, int.MaxValue)) : ReadWithoutGaps(first, maxItems);

    private IEnumerable<StoredLogItem> ReadWithoutGaps(long first, long maxItems)
    {
        var (offset, end) = (first, first + Math.Min(maxItems, _tail - first));
        foreach (var (key, record) in end - first > 1 ? _records.ScanRange(KeyOf(first), KeyOf(end)) : [])
        {
            if (key.Length != _items.Length + sizeof(long) || FieldReader.Body(key[_items.Length..]).Int64() != offset)
                break;
            yield return Parse(offset, record);
            offset++;
        }

        // A single item, or a missing one.
        for (; offset < end; offset++)
            yield return Get(offset);
    }

    /// <summary>False if a reader at this position would skip items that it has not seen.</summary>
    /// <param name="cursor">With the stamp 0 if the reader knows only the offset. It may wait for one that was never given.</param>
    /// <param name="isRestored">True if the group has lost a part of its history.</param>
    public bool Continues(LogCursor cursor, bool isRestored) => cursor.Offset > _tail
        ? cursor.Stamp == 0 && !isRestored && !_isImported
        : cursor.Stamp == 0 || cursor.Offset <= _head || Get(cursor.Offset - 1).Time == cursor.Stamp;

    /// <param name="version">The version of the command.</param>
    /// <returns>The offset of the first value.</returns>
    /// <exception cref="CollectionFullException">The values do not fit now.</exception>
    /// <exception cref="ArgumentException">The values can never fit.</exception>
    public long Append(IReadOnlyList<ReadOnlyMemory<byte>> values, long version)
    {
        if (values.Count == 0)
            return _tail;
        MakeRoom(values.Count, values.Sum(value => (long)value.Length));
        if (_head == _tail)
            _headTime = _now;
        if (_rules.Overflow == LogOverflow.DropConsumed)
            (_tail, HasGaps) = (Math.Max(_tail, QueueKeys.FirstEventOffset + version), true);
        var first = _tail;
        foreach (var value in values)
        {
            using var record = FieldWriter.Record(value.Length + 32).Int64(_now).Int64(_tailBytes).Rest(value.Span);
            PutNew(KeyOf(_tail++), record.WrittenMemory.Span);
            _tailBytes += value.Length;
        }

        (_appended, _isDeleted, _isChanged) = (_appended + values.Count, false, true);
        return first;
    }

    /// <summary>Names the items at the ends that a change probably uses. With gaps, only a scan finds them.</summary>
    public void NameRecords(CollectionRequest change, INeededRecords needed)
    {
        if (HasGaps || _tail == 0)
            return;
        if (change is CollectionRequest.Take or CollectionRequest.Trim || (_head > 0 && _rules.Overflow == LogOverflow.DropOldest))
        {
            needed.Add(KeyOf(_head));
            needed.Add(KeyOf(_head + 1));
        }
    }

    /// <summary>Removes the oldest items. A negative argument is no condition.</summary>
    public void Trim(long beforeOffset, long maxItems = -1, long maxBytes = -1, long maxAge = -1)
    {
        MoveHead(beforeOffset);
        if (maxItems >= 0)
            MoveHead(_tail - maxItems);
        if (maxBytes >= 0)
            MoveHead(FirstWithin(maxBytes));
        if (maxAge >= 0)
            MoveHead(FindFirst(_tail, offset => Get(offset).Time > _now - maxAge));
    }

    /// <inheritdoc cref="OffsetLog.TakeAsync"/>
    public long Take(long first, long end, long lastTime, long maxItems)
    {
        // If the log was deleted since the caller's read, other items may have these offsets. They have a later time.
        if (_head < first || _head >= end || end > _tail || Get(end - 1).Time != lastTime)
            return end;
        var taken = _head;
        MoveHead(taken + Math.Min(maxItems, end - taken));
        return taken;
    }

    public void SetRules(LogRules rules)
    {
        if (rules != _rules)
            (_rules, _isDeleted, _isChanged) = (rules, false, true);
        ApplyLimits();
    }

    public void Consume(long beforeOffset)
    {
        if (Math.Min(beforeOffset, _tail) is var consumed && consumed > Consumed)
            (Consumed, _isChanged) = (consumed, true);
        ApplyLimits();
    }

    public void Delete()
    {
        MoveHead(_tail);
        (_rules, _isDeleted, _isChanged) = (default, true, true);
    }

    /// <summary>Deletes trimmed records.</summary>
    public void Sweep(SweepBudget budget)
    {
        if (HasGaps || _head - _swept > MaxSweptWithoutScan)
        {
            SweepByScan(budget);
            return;
        }

        for (; _swept < _head && budget.HasRoom; _swept++)
        {
            var key = KeyOf(_swept);
            budget.Spend(key.Length, _records.TryGet(key, out var record) ? record.Pieces.Length : 0);
            Changes.Delete(key);
            _isChanged = true;
        }
    }

    /// <summary>Ends a command. An append deletes as many trimmed records as it adds, so that writers cannot outrun the sweeps.</summary>
    public void Save()
    {
        if (!_isChanged)
            return;

        // The sweeper has to come for a larger backlog anyway.
        if (HasGaps || _appended > 0 || _head - _swept <= MaxSweptWithoutScan)
            Sweep(new(KeyBytesInWrite + ((long)_appended * (_items.Length + sizeof(long)))));
        if (_swept == _tail && (_isDeleted || (_tail == 0 && _rules == default)))
        {
            Changes.Delete(_header);
            return;
        }

        var header = FieldWriter.Record().Int64(Due).Int64(_swept).Int64(_head).Int64(_tail).Int64(Consumed)
            .Int64(_headBytes).Int64(_tailBytes).Int64(_headTime);
        ReadOnlySpan<byte> mark = HasGaps ? [GapsMark] : _isImported ? [ImportedMark] : [];
        Changes.Put(_header, _rules.Write(header).Byte(_isDeleted ? (byte)1 : (byte)0).Rest(mark).ToArray());
    }

    private static StoredLogItem Parse(long offset, StateRecord record)
    {
        var reader = FieldReader.Record(record.Value);
        return new(offset, reader.Int64(), reader.Int64(), reader.Rest());
    }

    /// <summary>Reads an item between the head and the tail.</summary>
    private StoredLogItem Get(long offset)
    {
        if (!HasGaps)
            return _records.TryGet(KeyOf(offset), out var record) ? Parse(offset, record) : throw Missing();
        if (offset < _found.From || offset > _found.Item.Offset)
            _found = (offset, Scan(offset, _tail).Select(item => (StoredLogItem?)item).FirstOrDefault() ?? throw Missing());
        return _found.Item;

        UnreadableStateException Missing() =>
            new($"Item {offset} of {StateKey.Describe(_header)} is missing. Import the whole log, or delete it.");
    }

    private IEnumerable<StoredLogItem> Scan(long first, long end) => first >= end ? [] : _records.ScanRange(KeyOf(first), KeyOf(end))
        .Select(row => Parse(FieldReader.Body(row.Key[_items.Length..]).Int64(), row.Value));

    /// <summary>No item has an offset from the tail on, so the leader need not search for one.</summary>
    private void PutNew(byte[] key, ReadOnlySpan<byte> record)
    {
        if (Changes is TableTransaction stored)
            stored.PutUnread(key, record);
        else
            Changes.Put(key, record);
    }

    private void SweepByScan(SweepBudget budget)
    {
        if (_swept == _head)
            return;
        var end = _head;
        foreach (var (key, record) in _records.ScanRange(KeyOf(_swept), KeyOf(_head)))
        {
            if (!budget.HasRoom)
            {
                end = FieldReader.Body(key[_items.Length..]).Int64();
                break;
            }

            budget.Spend(key.Length, record.Pieces.Length);
            Changes.Delete(key.Span);
        }

        (_swept, _isChanged) = (end, true);
    }

    /// <summary>Removes what has expired, and the consumed items beyond a size that was lowered.</summary>
    private void ApplyLimits()
    {
        Expire();
        if (_rules is { Overflow: LogOverflow.DropConsumed, MaxBytes: > 0 } && _head < Consumed)
            MoveHead(Math.Min(Consumed, FirstWithin(_rules.MaxBytes)));
    }

    private byte[] KeyOf(long offset) => FieldWriter.Key().Rest(_items).Int64(offset).ToArray();

    private void Expire()
    {
        if (NextExpiry is not SweepTime.Never and var expiry && expiry <= _now)
            MoveHead(FindFirst(EndOfExpiring, offset => Get(offset).Time > _now - _rules.MaxAge.Ticks));
    }

    private void MakeRoom(int items, long bytes)
    {
        var (maxItems, maxBytes) = (_rules.MaxItems, _rules.MaxBytes);
        if ((maxItems > 0 && items > maxItems) || (maxBytes > 0 && bytes > maxBytes))
            throw new ArgumentException($"{items} items with {bytes} bytes can never fit. {DescribeLimits()} Nothing was written.");
        var head = Math.Max(maxItems > 0 ? _tail + items - maxItems : 0, maxBytes > 0 ? FirstWithin(maxBytes - bytes) : 0);
        var droppable = _rules.Overflow switch
        {
            LogOverflow.DropOldest => _tail,
            LogOverflow.DropConsumed => Math.Max(_head, Consumed),
            _ => _head,
        };
        if (head > droppable)
        {
            throw new CollectionFullException(
                $"There is no room for {items} more items with {bytes} bytes. {DescribeLimits()} It has {Extent.Count} items with "
                + $"{Extent.Bytes} bytes. Nothing was written. Retry when items were removed, or raise the limits.");
        }

        MoveHead(head);
    }

    private string DescribeLimits() => $"The limit of {StateKey.Describe(_header)} is " + (_rules.MaxItems, _rules.MaxBytes) switch
    {
        (var items, 0) => $"{items} items.",
        (0, var bytes) => $"{bytes} bytes.",
        var (items, bytes) => $"{items} items and {bytes} bytes.",
    };

    /// <summary>Returns the first offset from which the items have at most this size.</summary>
    private long FirstWithin(long bytes) =>
        Extent.Bytes <= bytes ? _head : FindFirst(_tail, offset => _tailBytes - Get(offset).BytesBefore <= bytes);

    /// <summary>Searches from the head, in steps that double. So the cost depends only on the number of items that are passed.</summary>
    /// <returns>The first offset whose item is kept; <paramref name="end"/> if there is none before it.</returns>
    private long FindFirst(long end, Func<long, bool> isKept)
    {
        var (low, high) = (_head, _head);
        for (var step = 1L; high < end && !isKept(high); step *= 2)
        {
            var passed = HasGaps ? Get(high).Offset : high;
            (low, high) = (Math.Min(passed + 1, end), Math.Min(passed + step, end));
        }

        while (low < high)
        {
            var middle = low + ((high - low) / 2);
            (low, high) = isKept(middle) ? (low, middle) : (middle + 1, high);
        }

        return low;
    }

    private void MoveHead(long offset)
    {
        offset = Math.Min(offset, _tail);
        if (offset <= _head)
            return;
        (_head, _isChanged) = (offset, true);
        (_, _headTime, _headBytes, _) = offset < _tail ? Get(offset) : new(offset, 0, _tailBytes, default);
    }
}

/// <summary>A stored item of a log.</summary>
internal readonly record struct StoredLogItem(long Offset, long Time, long BytesBefore, ReadOnlyMemory<byte> Value);

/// <summary>Limits what one command deletes. The keys go into the log, and the values must be read.</summary>
/// <param name="keyBytes">The size of the keys.</param>
internal sealed class SweepBudget(long keyBytes)
{
    private long _keyBytes = keyBytes;
    private long _valueBytes = 4 << 20;

    public bool HasRoom => _keyBytes > 0 && _valueBytes > 0;

    public void Spend(int key, long value) => (_keyBytes, _valueBytes) = (_keyBytes - key, _valueBytes - value);
}

/// <summary>The first fields of a log's header. The items are those from the head to before the tail.</summary>
internal readonly record struct LogOffsets(long Swept, long Head, long Tail)
{
    public static LogOffsets Of(ReadOnlyMemory<byte> header)
    {
        var reader = FieldReader.Record(header);
        return Read(ref reader);
    }

    public static LogOffsets Read(ref FieldReader header)
    {
        header.Int64();
        return new(header.Int64(), header.Int64(), header.Int64());
    }
}
