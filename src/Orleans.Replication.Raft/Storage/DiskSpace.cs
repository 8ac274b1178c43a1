using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Compares the free space of a replica's disk with a reserve (<see cref="RaftOptions.MinFreeDiskBytes"/>). The reserve is for operations that must work on a nearly full disk:
/// heartbeats, deletions and snapshots. State that is still in memory counts as used space, because it will be written soon.
/// </summary>
internal sealed class DiskSpace
{
    private const long MinReserveBytes = 64L << 20;
    private const long MaxReserveBytes = 1L << 30;

    /// <summary>The unit of <see cref="UsedReserve"/>.</summary>
    public const uint ReserveParts = 64;

    /// <summary>How long a measurement is reused, in milliseconds. Both this class and <see cref="FreeSpace"/> do that. Filling the reserve takes much longer.</summary>
    public const long MeasuredFor = 5;

    /// <summary>While this much more than the reserve is free, a measurement is reused for <see cref="PlentyMeasuredFor"/> milliseconds. No disk writes that much in this time.</summary>
    private const long PlentyBytes = 4L << 30;

    private const long PlentyMeasuredFor = 250;

    private readonly FreeSpace _disk;
    private readonly Func<long> _unwritten;
    private readonly Func<long> _state;
    private readonly long _size;
    private long _measuredAt = long.MinValue / 2;
    private long _free;
    private long _countedUnwritten;
    private long _countedState;
    private volatile bool _isLow;

    /// <param name="disk">The disk.</param>
    /// <param name="reserveBytes">The reserve in bytes; 0 to disable the check.</param>
    /// <param name="unwritten">Returns how many bytes of the state are not on disk yet.</param>
    /// <param name="state">Returns how many bytes of the state are on disk.</param>
    public DiskSpace(FreeSpace disk, long reserveBytes, Func<long> unwritten, Func<long> state)
    {
        _disk = disk;
        _unwritten = unwritten;
        _state = state;
        _size = disk.Size;
        ReserveBytes = reserveBytes;
    }

    /// <inheritdoc cref="FreeSpace.MergeTurn"/>
    public SemaphoreSlim MergeTurn => _disk.MergeTurn;

    /// <summary>True for a shard. Each is small, so all shards of the disk count together as the reason for a full disk.</summary>
    public bool IsShard { get; init; }

    /// <summary>The reserve in bytes.</summary>
    public long ReserveBytes { get; }

    /// <summary>The part of the reserve that only the log may use.</summary>
    public long LastReserveBytes => Math.Min(ReserveBytes, MaxReserveBytes) / 4;

    /// <summary>The space in bytes that will be free when the whole state is written. Negative if the disk is too small for it.</summary>
    public long FreeBytes
    {
        get
        {
            Measure();
            return Volatile.Read(ref _free);
        }
    }

    /// <summary>Like <see cref="FreeBytes"/>, but always measured anew.</summary>
    public long FreeBytesNow => (_disk.Measure() ?? long.MaxValue) - Math.Max(CountUnwritten(), 0);

    /// <summary>True if less space than the reserve is free. Becomes false only when the free space is an eighth greater than the reserve. So the value does not change with every write.</summary>
    public bool IsLow
    {
        get
        {
            Measure();
            return _isLow;
        }
    }

    /// <summary>
    /// True if less space than the reserve is free, and the group's state is the reason: it uses at least a fifth of the disk. A snapshot can need the same space again, and the
    /// log needs space too. The other members have the same state, so their disks will soon be full as well.
    /// </summary>
    public bool IsFilledByState => IsLow && (IsShard ? _disk.AddShardBytes(0) : _state()) >= _size / 5;

    /// <summary>How many of the <see cref="ReserveParts"/> are used. So members with different disks can be compared.</summary>
    public uint UsedReserve => IsLow && LastReserveBytes > 0
        ? (uint)Math.Clamp(Math.Ceiling(ReserveParts * (1 - (FreeBytes / (4.0 * LastReserveBytes)))), 0, ReserveParts)
        : 0;

    /// <summary>True if less than twice the reserve is free. Then it is time to delete data that is not needed.</summary>
    public bool IsTight => FreeBytes < 2 * ReserveBytes;

    /// <summary>True if less than a fifth of the disk is free. Kubernetes deletes the folders of pods below a tenth.</summary>
    public bool IsNearEviction => FreeBytes < _size / 5;

    /// <summary>True if a write may use the reserve until the next merge. Space for a whole step of it stays free.</summary>
    public bool CanLend(long bytes) => FreeBytes - bytes > 3 * LastReserveBytes;

    /// <summary>Returns the default reserve: 1 % of the disk, at least 64 MiB and at most 1 GiB, but never more than a quarter of the disk.</summary>
    public static long DefaultReserve(long diskBytes) => Math.Min(Math.Clamp(diskBytes / 100, MinReserveBytes, MaxReserveBytes), diskBytes / 4);

    /// <summary>Returns the size of the disk with this folder, in bytes; <see cref="long.MaxValue"/> if the system does not report it.</summary>
    public static long SizeOf(string folder) => Platform.Current.MeasureDisk(folder)?.Size ?? long.MaxValue;

    /// <summary>Returns the free space of the disk with this folder, in bytes; null if the system does not report it.</summary>
    public static long? FreeIn(string folder) => Platform.Current.MeasureDisk(folder)?.Free;

    /// <summary>Reports the size of this group's state to the other groups. Also call this after the state was closed.</summary>
    /// <returns>The bytes of all groups that are only in memory.</returns>
    public long CountUnwritten()
    {
        var (own, files) = (_unwritten(), IsShard && _isLow ? _state() : 0);
        _disk.AddShardBytes(files - Interlocked.Exchange(ref _countedState, files));
        return _disk.AddUnwritten(own - Interlocked.Exchange(ref _countedUnwritten, own));
    }

    private void Measure()
    {
        var now = Environment.TickCount64;
        if (now - Volatile.Read(ref _measuredAt) < (Volatile.Read(ref _free) - PlentyBytes > ReserveBytes ? PlentyMeasuredFor : MeasuredFor))
            return;
        Volatile.Write(ref _measuredAt, now);
        if (ReserveBytes == 0 || _disk.Bytes is not { } free)
        {
            Volatile.Write(ref _free, long.MaxValue);
            _isLow = false;
            return;
        }

        free -= CountUnwritten();
        Volatile.Write(ref _free, free);
        _isLow = free < (_isLow ? ReserveBytes + (ReserveBytes / 8) : ReserveBytes);
    }
}

/// <summary>The free space of a disk. All groups of a node share the measurement, because with many groups it would take a noticeable part of the processor time.</summary>
/// <param name="folder">A folder on the disk.</param>
internal sealed class FreeSpace(string folder)
{
    private long _measuredAt = Environment.TickCount64;
    private long _bytes = DiskSpace.FreeIn(folder) ?? -1;
    private long _unwritten;
    private long _shardBytes;

    /// <summary>The groups merge their files one at a time, so that they need the space and the disk for only one.</summary>
    public SemaphoreSlim MergeTurn { get; } = new(1);

    /// <inheritdoc cref="DiskSpace.DefaultReserve"/>
    public long DefaultReserve => Size == long.MaxValue ? 0 : DiskSpace.DefaultReserve(Size);

    /// <inheritdoc cref="DiskSpace.SizeOf"/>
    public long Size { get; } = DiskSpace.SizeOf(folder);

    /// <inheritdoc cref="DiskSpace.FreeIn"/>
    public long? Bytes
    {
        get
        {
            // One caller measures. Others who need the value at the same moment use the last one.
            var (now, last) = (Environment.TickCount64, Volatile.Read(ref _measuredAt));
            if (now - last >= DiskSpace.MeasuredFor && Interlocked.CompareExchange(ref _measuredAt, now, last) == last)
                Volatile.Write(ref _bytes, DiskSpace.FreeIn(folder) ?? -1);

            return Volatile.Read(ref _bytes) is >= 0 and var bytes ? bytes : null;
        }
    }

    /// <inheritdoc cref="DiskSpace.FreeIn"/>
    public long? Measure() => DiskSpace.FreeIn(folder);

    /// <summary>Changes the size of the states that are still in memory, and returns it.</summary>
    public long AddUnwritten(long bytes) => Interlocked.Add(ref _unwritten, bytes);

    /// <summary>Changes the size of the shards' files, and returns it. It is counted only while the disk is nearly full.</summary>
    public long AddShardBytes(long bytes) => Interlocked.Add(ref _shardBytes, bytes);
}

/// <summary>Tests whether a disk accepts writes.</summary>
internal static class DiskProbe
{
    /// <summary>Writes a temporary file, flushes it, and deletes it.</summary>
    /// <returns>The error message if the disk does not accept the write; otherwise null.</returns>
    public static string? Try(string folder, int bytes)
    {
        var path = Path.Combine(folder, "probe");
        try
        {
            using (var file = new FileStream(path, FileMode.Create, FileAccess.Write, FileShare.None, bufferSize: 0, FileOptions.DeleteOnClose))
            {
                file.Write(new byte[bytes]);
                DiskWork.Flush(file);
            }

            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return e.Message;
        }
    }
}
