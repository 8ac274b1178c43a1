using System.Globalization;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Log;

/// <summary>
/// Reads a log from disk without changing it. Distinguishes two problems:
/// <list type="bullet">
/// <item>A torn end: the machine stopped before the last batch was flushed. This member has acknowledged nothing in this batch, so the batch is dropped.</item>
/// <item>Damage: data that was flushed is missing or wrong. Flushed data is recognized by a later batch, or by the note in the next file. All groups that may have had records
/// there are reported as damaged.</item>
/// </list>
/// </summary>
internal sealed class LogRecovery
{
    private readonly Dictionary<long, GroupRecords> _groups = [];

    private LogRecovery()
    {
    }

    /// <summary>The files that contain batches, in ascending order.</summary>
    public List<LogSegment> Segments { get; } = [];

    /// <summary>The empty file after the last segment; null if it cannot be used.</summary>
    public LogSegment? Spare { get; private set; }

    /// <summary>The first damage that was found; null if there is none.</summary>
    public string? Problem { get; private set; }

    /// <summary>The records of each group, by <see cref="Storage.MembersFile.LogId"/>.</summary>
    public IReadOnlyDictionary<long, GroupRecords> Groups => _groups;

    /// <exception cref="RaftStorageException">The log has an unknown format version.</exception>
    public static LogRecovery Read(ILogDisk disk)
    {
        var found = new LogRecovery();
        var numbers = disk.List();
        var segments = numbers.Select(number => (Number: number, File: disk.Open(number))).Select(file => (file.Number, file.File, Segment: LogSegment.Open(file.File, file.Number))).ToList();
        for (var i = 0; i < segments.Count; i++)
        {
            var (number, file, segment) = segments[i];
            if (i > 0 && number != numbers[i - 1] + 1)
                found.Damage($"file {numbers[i - 1] + 1} is missing");
            var next = i + 1 < segments.Count ? segments[i + 1].Segment : null;
            if (segment is not null)
                found.Read(segment, next?.ReadFlushed() ?? LogSegment.HeaderBytes, isLast: i + 1 == segments.Count);
            else if (i + 1 < segments.Count)
                found.Damage($"file {number} has no valid header, or is too short");
            if (segment is null)
                file.Dispose();
        }

        // The replay has subtracted the entries that it removed, although none was counted yet.
        foreach (var segment in found.Segments)
            segment.LiveBytes = 0;
        foreach (var group in found._groups.Values)
            group.CountLiveBytes();
        return found;
    }

    /// <summary>Closes the files.</summary>
    public void Close()
    {
        foreach (var segment in Segments)
            segment.File.Dispose();
        Spare?.File.Dispose();
    }

    private void Read(LogSegment segment, int flushed, bool isLast)
    {
        var content = new byte[segment.File.Length];
        segment.File.Read(content, 0);
        var offset = LogSegment.HeaderBytes;
        while (true)
        {
            var length = segment.FindBatch(content, offset, out var isWhole);
            var end = offset + LogSegment.BatchHeaderBytes + length;
            if (length > 0 && (isWhole || end <= flushed || segment.FindBatch(content, end, out _) > 0))
            {
                ReadRecords(segment, content.AsSpan(0, Math.Min(end, content.Length)), offset + LogSegment.BatchHeaderBytes);
                offset = end;
                continue;
            }

            var next = FindNext(segment, content, offset);
            if (next == 0 && offset >= flushed)
                break;
            Damage(string.Create(CultureInfo.InvariantCulture, $"file {segment.Number} has a wrong checksum at {offset}"));
            offset = next == 0 ? flushed : next;
        }

        segment.End = offset;
        if (isLast && offset == LogSegment.HeaderBytes)
            Spare = segment;
        else
            Segments.Add(segment);
    }

    /// <summary>Finds the next batch after bytes that cannot be read. Returns 0 if there is none.</summary>
    private static int FindNext(LogSegment segment, ReadOnlySpan<byte> content, int offset)
    {
        for (var next = offset + 8; next < content.Length; next += 8)
        {
            if (segment.FindBatch(content, next, out _) > 0)
                return next;
        }

        return 0;
    }

    private void ReadRecords(LogSegment segment, ReadOnlySpan<byte> content, int offset)
    {
        while (offset < content.Length)
        {
            // A damaged entry is harmless if a later record replaces it. Any other damaged record may belong to any group.
            if (LogRecord.Decode(content[offset..]) is not { } record || (record.IsDamaged && (record.Kind != LogRecordKind.Entry || !_groups.ContainsKey(record.Group))))
            {
                Damage(string.Create(CultureInfo.InvariantCulture, $"file {segment.Number} has a wrong checksum at {offset}"));
                return;
            }

            (record.Segment, record.Offset) = (segment, offset);
            if (!_groups.TryGetValue(record.Group, out var group))
                _groups.Add(record.Group, group = new GroupRecords(record.Group));
            group.Add(record);
            offset += record.Size;
        }
    }

    /// <summary>
    /// Reports damage to all groups that already have records, because each of them may have lost a record here. If a group's first record comes later, the group either has lost
    /// nothing, or will find a gap in its log.
    /// </summary>
    private void Damage(string what)
    {
        Problem ??= what;
        foreach (var group in _groups.Values)
            group.Damage ??= what;
    }
}

/// <summary>A group's log on disk is damaged, or its parts do not match (SAFETY 10).</summary>
internal sealed class DamagedLogException(string message) : Exception(message);

/// <summary>This replica's committed entries conflict with the leader's (SAFETY S2). The replica must stop taking part.</summary>
internal sealed class DivergedLogException(string message) : Exception(message);
