using System.IO.Hashing;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Decides when the parts of batches have had their time: those of an entry, and those of one run. A run is a series of
/// parts that share one store of the state. One refused part makes the leader drop the whole run. So after a drop, the runs
/// of that record end as soon as sharing the store has paid off, and the next drop wastes little.
/// </summary>
/// <remarks>Only the leader's loop uses it. A record replaces the one that had its slot, so the memory is fixed.</remarks>
internal sealed class BatchClock(TimeProvider time)
{
    private const int Slots = 64;

    /// <summary>The parts of a short run may take this many times as long as reading and storing the state.</summary>
    private const int PartsPerOverhead = 4;

    private readonly long _shortRunTicks = time.TimestampFrequency;
    private readonly DroppedRecord[] _dropped = new DroppedRecord[Slots];
    private ulong _record;
    private long _entryEnd;

    /// <summary>Null between two runs.</summary>
    private long? _runBegan;
    private long _runEnd;
    private int _begunParts;
    private long _secondPartBegan;
    private long _lastPartBegan;

    /// <summary>True if no further part should begin in this entry or, during a run, in this run.</summary>
    public bool IsLate => time.GetTimestamp() > (_runBegan is null ? _entryEnd : Math.Min(_entryEnd, _runEnd));

    private ref DroppedRecord Slot => ref _dropped[_record % Slots];

    private bool HasShortRuns => Slot.Record == _record && time.GetTimestamp() < Slot.Until;

    /// <param name="key">The key of the record.</param>
    /// <param name="ticks">The time for its parts in this entry.</param>
    public void BeginEntry(ReadOnlySpan<byte> key, long ticks)
    {
        _record = XxHash3.HashToUInt64(key);
        _entryEnd = time.GetTimestamp() + ticks;
        _runBegan = null;
    }

    public void BeginRun()
    {
        _runBegan = time.GetTimestamp();
        _runEnd = long.MaxValue;
        _begunParts = 0;
        _secondPartBegan = 0;
        _lastPartBegan = 0;
    }

    /// <summary>The time of the first part includes reading the state, so a run's own time starts with the second one.</summary>
    public void BeginPart()
    {
        if (_runBegan is null || ++_begunParts < 2)
            return;
        _lastPartBegan = time.GetTimestamp();
        if (_begunParts > 2)
            return;
        _secondPartBegan = _lastPartBegan;
        if (HasShortRuns && Slot.OverheadTicks is { } overhead)
            _runEnd = _secondPartBegan + (PartsPerOverhead * overhead);
    }

    /// <param name="isDropped">True if the run had no effect. Then its time does not count against the parts after it.</param>
    /// <param name="hasStored">True if the run has reached the store, so that its overhead is known.</param>
    public void EndRun(bool isDropped, bool hasStored)
    {
        var now = time.GetTimestamp();
        var ticks = now - _runBegan!.Value;
        _runBegan = null;
        if (isDropped)
        {
            _entryEnd += ticks;
            Slot = new(_record, now + _shortRunTicks, HasShortRuns ? Slot.OverheadTicks : null);
        }

        if (hasStored && HasShortRuns)
            Slot = Slot with { OverheadTicks = ticks - (_lastPartBegan - _secondPartBegan) };
    }

    /// <param name="Until">When its runs get their full length again, a second after the last drop.</param>
    /// <param name="OverheadTicks">What its last run took beside the parts; null if none has reached the store yet.</param>
    private readonly record struct DroppedRecord(ulong Record, long Until, long? OverheadTicks);
}
