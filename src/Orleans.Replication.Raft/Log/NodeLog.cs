using System.Buffers.Binary;
using System.Diagnostics;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Raft.Log;

/// <summary>
/// The write-ahead log of a node. All groups of the node share it, so that one write and one flush save the waiting records of all groups. <see cref="GroupLog"/> shows the log of
/// one group.
/// <list type="bullet">
/// <item>One thread writes. A record is acknowledged (<see cref="LogRecord.Flushed"/>) when it is flushed. At that moment, all earlier records of all groups are flushed
/// too.</item>
/// <item>If a write or a flush fails, the log accepts no more writes. There is no retry, because it is unknown which data is on disk (SAFETY 9). A new log must be opened, which
/// reads the data that is really there.</item>
/// <item>Segments are used one after the other. The first segment is reused when no group needs its records. If most of the log is not needed any more, the needed records of the
/// oldest segments are written again at the end. So a group without new writes does not block the reuse of old segments.</item>
/// <item>There is always an empty segment after the current one. So if a file is lost, there is a gap in the numbers.</item>
/// <item>A purge empties and deletes all present segments in that way, because they also contain records that are not needed.</item>
/// </list>
/// </summary>
internal sealed class NodeLog : IBatchWriter, IDisposable
{
    private const int MaxCachedBytes = 16 << 20;
    private const int BufferBytes = 256 << 10;
    private const int MaxIdleSegments = 8;
    private const int MinSegments = 4;

    private readonly ILogDisk _disk;
    private readonly int _segmentBytes;
    private readonly List<LogSegment> _segments;
    private readonly Dictionary<long, GroupRecords> _groups;
    private readonly Queue<LogRecord> _cached = [];
    private readonly List<(LogRecord Record, int Offset)> _batch = [];
    private readonly List<ReadOnlyMemory<byte>> _encoded = [];
    private readonly byte[] _buffer = new byte[BufferBytes];
    private readonly IWriterThread? _writer;
    private int _used = LogSegment.BatchHeaderBytes;
    private List<LogRecord> _waiting = [];
    private List<LogRecord> _writing = [];
    private TaskCompletionSource _flush = NewFlush();
    private TaskCompletionSource _flushing = NewFlush();
    private long _waitingBytes;
    private long _cachedBytes;
    private int _idleSegments;
    private int _idleSegmentsSoon;
    private long _writingSince;
    private long _flushTicks;
    private volatile bool _isStopping;

    /// <summary>The purge that the writer has not begun yet.</summary>
    private TaskCompletionSource? _nextPurge;

    /// <summary>The running purge. It deletes the segments up to a number, and none is reused meanwhile.</summary>
    private (TaskCompletionSource Ended, long Through)? _purge;

    private NodeLog(ILogDisk disk, int segmentBytes, bool hasWriter)
    {
        _disk = disk;
        _segmentBytes = segmentBytes;
        var found = LogRecovery.Read(disk);
        _segments = found.Segments;
        _groups = new(found.Groups);
        Damage = found.Problem;

        // Flush what was found, because the groups will rely on it. Without this, it may only be in the cache of the operating system.
        foreach (var segment in _segments)
            segment.File.Flush();
        if (found.Spare is { } spare)
            _segments.Add(spare);
        for (var isLastEmpty = found.Spare is not null; _segments.Count < 2 || !isLastEmpty; isLastEmpty = true)
            _segments.Add(Create(_segments.Count == 0 ? 1 : _segments[^1].Number + 1));
        _writer = hasWriter ? Platform.Current.StartWriter("raft-log", this) : null;
    }

    /// <summary>Guards the records of all groups, and their order in the log. Not held during I/O.</summary>
    public Lock Gate { get; } = new();

    /// <summary>The damage that was found when the log was opened; null if there was none.</summary>
    public string? Damage { get; }

    /// <summary>The error that ended the log; null while the log accepts writes.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Raised once, when a write or a flush has failed.</summary>
    public event Action<Exception>? Failed;

    /// <summary>How long the current write has taken so far. Zero if nothing is being written.</summary>
    public TimeSpan WriteTime => Interlocked.Read(ref _writingSince) is var since and not 0 ? Stopwatch.GetElapsedTime(since) : TimeSpan.Zero;

    /// <summary>How long the recent writes took. It rises with one slow write, and halves with each fast one.</summary>
    public TimeSpan FlushTime => new(Volatile.Read(ref _flushTicks));

    /// <summary>The number of segments: the current one, the earlier ones, and the empty one after it.</summary>
    public int SegmentCount => _segments.Count;

    /// <summary>The free space that <see cref="PurgeAsync"/> needs: two new segments, and one for the copies.</summary>
    public long PurgeBytes => 3L * _segmentBytes;

    private LogSegment Current => _segments[^2];

    /// <param name="disk">The disk functions.</param>
    /// <param name="segmentBytes">The size of a new file, in bytes.</param>
    /// <param name="hasWriter">True if the log writes on its own thread. False if the caller writes, with <see cref="WriteWaiting"/>.</param>
    /// <exception cref="RaftStorageException">The log has an unknown format version.</exception>
    /// <exception cref="IOException">The disk cannot be read or written.</exception>
    public static NodeLog Open(ILogDisk disk, int segmentBytes, bool hasWriter = true) => new(disk, segmentBytes, hasWriter);

    /// <summary>The records of a group.</summary>
    public GroupRecords Find(long group)
    {
        lock (Gate)
        {
            if (!_groups.TryGetValue(group, out var records))
                _groups.Add(group, records = new GroupRecords(group));
            return records;
        }
    }

    /// <summary>Counts the entries of all groups but one.</summary>
    public long CountEntriesBeside(GroupRecords own)
    {
        lock (Gate)
            return _groups.Values.Where(records => records != own).Sum(records => (long)records.Entries.Count);
    }

    /// <summary>Removes the records of all groups that do not exist any more.</summary>
    public void Keep(IReadOnlySet<long> existing)
    {
        lock (Gate)
        {
            foreach (var records in _groups.Values.Where(records => !existing.Contains(records.Id)).ToList())
            {
                records.DropAll();
                _groups.Remove(records.Id);
            }
        }
    }

    /// <summary>Adds a record to the queue, and to the group's records. The caller must hold <see cref="Gate"/>.</summary>
    /// <exception cref="IOException">A write has failed earlier, and the log accepts no more writes.</exception>
    public void Append(GroupRecords group, LogRecord record)
    {
        if (Failure is { } failure)
            throw new IOException($"The log accepts no more writes. {failure.Message}", failure);
        ObjectDisposedException.ThrowIf(_isStopping, this);
        record.Flushed = _flush.Task;
        group.Add(record);
        _waiting.Add(record);
        _cached.Enqueue(record);
        _cachedBytes += record.Size;
        _waitingBytes += record.Size;
        if (_waiting.Count == 1)
            _writer?.Wake();
    }

    /// <summary>Reads an entry's payload.</summary>
    /// <returns>Null if the entry is not in the group's log any more.</returns>
    /// <exception cref="DamagedLogException">The entry is damaged on disk.</exception>
    public ReadOnlyMemory<byte>? Read(LogRecord record)
    {
        while (true)
        {
            LogSegment segment;
            int offset;
            lock (Gate)
            {
                if (record.IsDropped)
                    return null;
                if (record.Payload is { } payload)
                    return payload;
                (segment, offset) = (record.Segment!, record.Offset);
            }

            if (record.ReadBack(segment, offset) is { } read)
                return read.AsMemory(LogRecord.HeaderBytes, record.PayloadBytes);
            lock (Gate)
            {
                // The record may have been copied to another segment in the meantime, and its old segment reused.
                ObjectDisposedException.ThrowIf(_isStopping, this);
                if (!record.IsDropped && (record.Segment, record.Offset) == (segment, offset))
                    throw new DamagedLogException($"entry {record.Index} has a wrong checksum");
            }
        }
    }

    /// <summary>
    /// Removes all dropped records from the disk. The needed ones move to new files, one segment with each batch.
    /// </summary>
    /// <exception cref="IOException">The log has failed, or was closed.</exception>
    public Task PurgeAsync(CancellationToken cancellationToken)
    {
        lock (Gate)
        {
            if (Failure is not null || _isStopping)
                throw NotPurged();
            _nextPurge ??= NewFlush();
            _writer?.Wake();
            return _nextPurge.Task.WaitAsync(cancellationToken);
        }
    }

    /// <summary>Writes all waiting records, and flushes them.</summary>
    /// <returns>False if no record was waiting, or if the log accepts no more writes.</returns>
    public bool WriteWaiting() => TakeBatch() > 0 && WriteBatch();

    /// <inheritdoc/>
    public long TakeBatch()
    {
        long bytes;
        lock (Gate)
        {
            if (_purge is null && _nextPurge is { } requested)
            {
                _purge = (requested, _segments[^1].Number);
                _nextPurge = null;
            }

            if ((_waiting.Count == 0 && (_purge is null || _isStopping)) || Failure is not null)
                return 0;
            (_waiting, _writing) = (_writing, _waiting);
            (_flushing, _flush) = (_flush, NewFlush());
            (bytes, _waitingBytes) = (_waitingBytes, 0);
            _idleSegmentsSoon = _segments.Take(_segments.Count - 2).TakeWhile(segment => segment.LiveBytes == 0).Count();
            AddWhatKeepsOldSegments(_idleSegmentsSoon);
        }

        Interlocked.Exchange(ref _writingSince, Stopwatch.GetTimestamp());
        return Math.Max(bytes, 1);
    }

    /// <inheritdoc/>
    public bool WriteBatch()
    {
        var flush = _flushing;
        try
        {
            // A reused segment has former records after its end. So the empty one is purged too.
            while (Current.Number <= _purge?.Through)
                UseNextSegment();
            foreach (var record in _writing)
                Write(record);
            Flush();
            _writing.Clear();

            // A segment can be reused only after the record that made it unnecessary is on disk.
            _idleSegments = _idleSegmentsSoon;
            DeleteIdleSegments();
            EndPurgeIfDone();
        }
        catch (Exception e)
        {
            End(e, flush);
            return false;
        }

        Volatile.Write(ref _flushTicks, Math.Max(WriteTime.Ticks, _flushTicks / 2));
        Interlocked.Exchange(ref _writingSince, 0);
        flush.SetResult();
        return true;
    }

    /// <summary>Writes all waiting records, and closes the files.</summary>
    public void Dispose()
    {
        if (_isStopping)
            return;
        lock (Gate)
            _isStopping = true;
        if (_writer is null)
            WriteWaiting();
        else
            _writer.Dispose();
        FailPurges();
        foreach (var segment in _segments)
            segment.File.Dispose();
    }

    private static TaskCompletionSource NewFlush() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private void End(Exception exception, TaskCompletionSource flush)
    {
        lock (Gate)
            Failure = exception;
        flush.SetException(exception);
        _flush.SetException(exception);
        FailPurges();
        Failed?.Invoke(exception);
    }

    private IOException NotPurged() => new("The log has failed or was closed, so its files may still have deleted values.", Failure);

    private void EndPurgeIfDone()
    {
        if (_purge is not var (ended, through) || _segments[0].Number <= through)
            return;
        lock (Gate)
            _purge = null;
        ended.SetResult();
    }

    private void FailPurges()
    {
        lock (Gate)
        {
            _purge?.Ended.TrySetException(NotPurged());
            _nextPurge?.TrySetException(NotPurged());
        }
    }

    /// <summary>Copies at most the size of one segment, but frees many if each has only a few needed records.</summary>
    /// <param name="first">The place of the first segment with needed records.</param>
    private void AddWhatKeepsOldSegments(int first)
    {
        var end = _purge is var (_, through)
            ? _segments.Count(segment => segment.Number <= through)
            : _segments.Count - MinSegments - (2 * _segments.Sum(segment => segment.LiveBytes) / _segmentBytes);
        if (first >= end)
            return;
        var (last, bytes) = (first, _segments[first].LiveBytes);
        while (last + 1 < end && (bytes += _segments[last + 1].LiveBytes) <= _segmentBytes)
            last++;
        var number = _segments[last].Number;
        foreach (var group in _groups.Values)
        {
            _writing.AddRange(group.Entries.Where(record => record.Segment?.Number <= number));

            // A newer vote would be in this batch already, and must stay the last one.
            if (group.Vote is { } vote && vote.Segment?.Number <= number)
                _writing.Add(vote);
        }
    }

    private void Write(LogRecord record)
    {
        // A record that does not fit into a normal segment gets a larger segment.
        if (Current.End + _used + record.Size > _segmentBytes && Current.End + _used > LogSegment.HeaderBytes + LogSegment.BatchHeaderBytes)
        {
            Flush();
            UseNextSegment();
        }

        record.Encode(_encoded);
        _batch.Add((record, Current.End + _used));
        _used += record.Size;
    }

    private void Flush()
    {
        if (_batch.Count == 0)
            return;
        var segment = Current;
        segment.WriteBatch(_encoded, _buffer);
        _segments[^1].NoteFlushed(segment.End);
        var now = Stopwatch.GetTimestamp();
        lock (Gate)
        {
            foreach (var (record, offset) in _batch)
            {
                (record.Flushed, record.FlushedAt) = (Task.CompletedTask, now);
                if (_groups.TryGetValue(record.Group, out var group))
                    group.Settle(record, segment, offset);
            }

            for (; _cachedBytes > MaxCachedBytes && _cached.Peek().Flushed.IsCompletedSuccessfully; _cachedBytes -= _cached.Dequeue().Size)
                _cached.Peek().Payload = null;
        }

        _batch.Clear();
        _encoded.Clear();
        _used = LogSegment.BatchHeaderBytes;
    }

    private void UseNextSegment()
    {
        var number = _segments[^1].Number + 1;
        var reuses = _idleSegments > 0 && _purge is null;
        LogSegment next;
        if (!reuses)
        {
            // With large batches, the zeros would cost more than the slower flushes.
            next = Create(number, writesZeros: !Current.HasLargeBatches);
        }
        else
        {
            var idle = _segments[0];
            _disk.Rename(idle.Number, number);
            next = LogSegment.Format(idle.File, number, NewSalt());
        }

        lock (Gate)
        {
            if (reuses)
                RemoveFirst();
            _segments.Add(next);
        }
    }

    /// <summary>Deletes unneeded segments, except for some that are kept for reuse. Without this, a snapshot would not free disk space.</summary>
    private void DeleteIdleSegments()
    {
        while (_idleSegments > (_purge is null ? MaxIdleSegments : 0))
        {
            var idle = _segments[0];
            lock (Gate)
                RemoveFirst();
            idle.File.Dispose();
            _disk.Delete(idle.Number);
        }
    }

    private void RemoveFirst()
    {
        _segments.RemoveAt(0);
        (_idleSegments, _idleSegmentsSoon) = (_idleSegments - 1, _idleSegmentsSoon - 1);
    }

    private LogSegment Create(long number, bool writesZeros = true)
    {
        var file = _disk.Create(number, _segmentBytes, writesZeros);
        try
        {
            return LogSegment.Format(file, number, NewSalt());
        }
        catch
        {
            file.Dispose();
            throw;
        }
    }

    private static long NewSalt() => BinaryPrimitives.ReadInt64LittleEndian(Platform.Current.RandomBytes(sizeof(long)));
}

/// <summary>Holds the node's log, in the folder <c>log/</c> of the data folder. Opens the log with the first group, and opens it again after a failure (SAFETY 9).</summary>
internal sealed class LogHolder(string dataDirectory, int segmentBytes) : IDisposable
{
    /// <summary>The minimum number of segments that fit on the disk. On a small disk, segments are smaller, because some of them always exist and must leave space for data.</summary>
    private const int MinSegmentsOnDisk = 128;

    private const int MinSegmentBytes = 64 << 10;

    private readonly Lock _gate = new();
    private FileStream? _lock;
    private NodeLog? _log;
    private FreeSpace? _disk;

    /// <summary>The disk with the data of all groups. The folder must exist.</summary>
    public FreeSpace Disk => _disk ??= new(dataDirectory);

    /// <summary>
    /// The locked file <c>log/lock</c>; null before the first group opens. It stays locked until the node stops. The lock of a
    /// group's folder does not: it is released while a failed replica is replaced.
    /// </summary>
    public FileStream? FolderLock => _lock;

    /// <summary>The version of the folder that contains the log.</summary>
    public DataFolderVersion FolderVersion { get; } = new(dataDirectory);

    /// <summary>The common rounds of all groups that use the log.</summary>
    public CommonRounds Rounds { get; } = new(TimeProvider.System);

    /// <summary>Paces the refusals of all groups that use the log.</summary>
    public RefusalPace Refusals { get; } = new(TimeProvider.System, refusalsPerSecond: 500 * Environment.ProcessorCount);

    /// <summary>Creates the disk functions for a folder.</summary>
    public Func<string, ILogDisk> OpenDisk { get; set; } = folder => Platform.Current.UseLogDisk(new LogDisk(folder));

    /// <summary>Returns the path of a node's log.</summary>
    public static string PathOf(string dataDirectory) => Path.Combine(dataDirectory, "log");

    /// <summary>Opens the log if necessary, and returns the records of a group. Removes the records of groups whose folder does not exist any more.</summary>
    /// <param name="group">The group's <see cref="MembersFile.LogId"/>.</param>
    /// <exception cref="RaftStorageException">Another process uses the log, or the log has an unknown format version.</exception>
    /// <exception cref="IOException">The disk cannot be read or written.</exception>
    public (NodeLog Log, GroupRecords Records) Open(long group)
    {
        lock (_gate)
        {
            if (_log is not { Failure: null })
            {
                var folder = PathOf(dataDirectory);
                PrivateFile.CreateFolder(folder);
                if (_lock is null)
                {
                    // The lock proves that no other process is writing a backup. The log may need the space.
                    _lock = GroupFolder.TakeLock(folder);
                    BackupCopies.DeleteAll(dataDirectory);
                }

                _log?.Dispose();
                _log = null;
                _log = NodeLog.Open(OpenDisk(folder), (int)Math.Clamp(DiskSpace.SizeOf(folder) / MinSegmentsOnDisk, MinSegmentBytes, segmentBytes));
                DropRemoved();
            }

            return (_log, _log.Find(group));
        }
    }

    /// <summary>Removes the records of groups whose folder does not exist any more.</summary>
    public void DropRemoved()
    {
        lock (_gate)
        {
            if (GroupFolder.FindLogIds(dataDirectory) is { } existing)
                _log?.Keep(existing);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _log?.Dispose();
            _lock?.Dispose();
            Rounds.Dispose();
        }
    }
}
