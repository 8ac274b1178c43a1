using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using System.Numerics;
using System.Text;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;
using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// An open RocksDB database. It closes when its last user has released it, because an installed snapshot can replace the database while others still read from it. RocksDB's own
/// write-ahead log is disabled. The Raft log replaces it: after a restart, the log is applied again from the applied position on.
/// </summary>
internal sealed class Database
{
    /// <summary>The size of one write buffer. A database has a second one while the first is flushed.</summary>
    private const ulong WriteBufferBytes = 32 << 20;

    /// <summary>
    /// A write buffer grows in steps of this size. With RocksDB's default of 1 MiB, 256 almost empty databases would
    /// use up <see cref="DatabaseMemory.WriteBufferBytes"/>.
    /// </summary>
    private const ulong ArenaBlockBytes = 64 << 10;

    /// <summary>The part of a write buffer for its bloom filter: about 10 bits for each small record.</summary>
    private const double FilterPart = 0.01;

    /// <summary>New files are merged when there are this many. With RocksDB's default of 4, that happens twice as often.</summary>
    public const int FilesBeforeMerge = 8;

    /// <summary>A new file goes to the disk in steps of this size. Otherwise the log's flushes wait behind all of it.</summary>
    private const ulong WriteBackBytes = 1 << 20;

    /// <summary>The files that one database keeps open. They hold about 16 GiB; others are opened when they are read.</summary>
    private const int MaxOpenFiles = 256;

    /// <summary>
    /// A new file is merged at once if it has this many deletions, which slow down scans, among twice as many entries.
    /// </summary>
    public const uint DeletionsBeforeMerge = 4096;

    /// <summary>
    /// RocksDB rewrites its list of files from this size on. By default it grows to 1 GiB, and each backup has it.
    /// </summary>
    private const ulong ManifestBytes = 256 << 10;

    private static readonly DatabaseMemory Memory = DatabaseMemory.Beside(HeapBudget.HeapBytes);

    private static readonly BlockBasedTableOptions Blocks = CreateBlocks();

    /// <summary>Flushes the database with the largest buffer. By default, RocksDB flushes the one that writes. Then idle databases would keep the memory, and the others would write many small files.</summary>
    private static readonly IntPtr WriteBuffers = Native.Instance.rocksdb_write_buffer_manager_create_with_policy(
        Memory.WriteBufferBytes, allow_stall: 0, (int)WriteBufferManagerFlushPolicy.LargestAcrossDbs);

    private static readonly WriteOptions Unlogged = new WriteOptions().DisableWal(1);

    /// <summary>Reads only the files (<c>kPersistedTier</c>).</summary>
    private static readonly ReadOptions Persisted = new ReadOptions().SetReadTier(2);

    /// <summary>Fails instead of reading a file (<c>kBlockCacheTier</c>).</summary>
    private static readonly ReadOptions Cached = new ReadOptions().SetReadTier(1);

    private static readonly ReadOptions Anywhere = new();

    private readonly RocksDb _rocks;
    private readonly string _folder;
    private readonly Action<Exception>? _failed;
    private int _users = 1;
    private volatile bool _isReplaced;
    private volatile bool _hasFailedMerge;

    private Database(RocksDb rocks, string folder, Action<Exception>? failed) => (_rocks, _folder, _failed) = (rocks, folder, failed);

    /// <summary>
    /// Called with the number of deletions that a scan has stepped over, if it has returned fewer records.
    /// </summary>
    public Action<long>? Skipped { get; set; }

    /// <summary>Called with the bytes that a scan has read from files, beyond what its records need.</summary>
    public Action<long>? ReadInVain { get; set; }

    /// <exception cref="RaftStorageException">RocksDB cannot open the folder.</exception>
    /// <param name="folder">The path of the database.</param>
    /// <param name="failed">Called after every failed read or write.</param>
    /// <param name="mayCompact">True if RocksDB may merge its files automatically.</param>
    /// <param name="limits">The sizes of new files.</param>
    /// <param name="hasFilter">
    /// True gives each write buffer a bloom filter, so that a missing key costs no search. An empty buffer has it too.
    /// </param>
    public static Database Open(
        string folder, Action<Exception>? failed = null, bool mayCompact = true, MergeLimits limits = default, bool hasFilter = false)
    {
        var options = new DbOptions()
            .SetCreateIfMissing()
            .SetWriteBufferSize(Math.Min(WriteBufferBytes, (ulong)limits.StepBytes))
            .SetTargetFileSizeBase((ulong)limits.FileBytes)
            .SetArenaBlockSize(ArenaBlockBytes)
            .SetMemtablePrefixBloomSizeRatio(hasFilter ? FilterPart : 0)
            .SetBlockBasedTableFactory(Blocks)
            .SetMaxFileOpeningThreads(1)
            .SetMaxOpenFiles(MaxOpenFiles)
            .SetLevel0FileNumCompactionTrigger(FilesBeforeMerge)
            .SetKeepLogFileNum(2)
            .SetMaxManifestFileSize(ManifestBytes)
            .SetBytesPerSync(WriteBackBytes)
            .SetDisableAutoCompactions(mayCompact ? 0 : 1)

            // By default, RocksDB delays writes until files are merged. On a full disk, a merge may have to wait for space. Then the replica would stop, and also the deletions that free space.
            .SetLevel0SlowdownWritesTrigger(int.MaxValue)
            .SetLevel0StopWritesTrigger(int.MaxValue)
            .SetSoftPendingCompactionBytesLimit(0)
            .SetHardPendingCompactionBytesLimit(0)
            .SetInfoLogLevel(InfoLogLevel.Warn);

        // Do not allocate space in advance. RocksDB releases such space when it closes on a full disk. The disk would then seem to have free space, and be full again after the database is opened.
        Native.Instance.rocksdb_options_set_allow_fallocate(options.Handle, 0);
        Native.Instance.rocksdb_options_add_compact_on_deletion_collector_factory(
            options.Handle, 2 * DeletionsBeforeMerge, DeletionsBeforeMerge);
        Native.Instance.rocksdb_options_set_memtable_whole_key_filtering(options.Handle, 1);
        Native.Instance.rocksdb_options_set_write_buffer_manager(options.Handle, WriteBuffers);
        Platform.Current.BeforeDiskAccess(DiskAccess.Flush);
        return Guard(folder, () => new Database(Platform.Current.OpenDatabase(options, folder), folder, failed));
    }

    /// <summary>Reads the applied position from a checkpoint, without changing the checkpoint.</summary>
    public static AppliedPosition ReadPosition(string folder) => Guard(folder, () =>
    {
        using var rocks = RocksDb.OpenReadOnly(new DbOptions().SetInfoLogLevel(InfoLogLevel.Fatal), folder, errorIfLogFileExists: false);
        return rocks.Get(StateKeys.Position) is { } encoded ? AppliedPosition.Decode(encoded) : default;
    });

    /// <summary>Reads a database that no process has open, without changing it. Verifies the checksums of all files, then reads every key.</summary>
    /// <exception cref="RaftStorageException">The database is damaged.</exception>
    public static void ReadAll(string folder, Action<byte[], byte[]> look) => Guard(folder, () =>
    {
        using var rocks = RocksDb.OpenReadOnly(new DbOptions().SetInfoLogLevel(InfoLogLevel.Fatal).SetParanoidChecks(), folder, errorIfLogFileExists: false);
        Native.Instance.rocksdb_verify_checksum(rocks.Handle);
        using var iterator = rocks.NewIterator();
        var count = 0L;
        for (iterator.SeekToFirst(); iterator.Valid(); iterator.Next(), count++)
            look(iterator.Key(), iterator.Value());
        return count;
    });

    /// <summary>Reads a value from a checkpoint, without changing the checkpoint.</summary>
    public static byte[]? Read(string folder, byte[] key) => Guard(folder, () =>
    {
        using var rocks = RocksDb.OpenReadOnly(new DbOptions().SetInfoLogLevel(InfoLogLevel.Fatal), folder, errorIfLogFileExists: false);
        return rocks.Get(key);
    });

    /// <summary>Registers a user of the database. Returns false if the database is closed already.</summary>
    public bool TryAcquire()
    {
        for (var users = Volatile.Read(ref _users); users > 0; users = Volatile.Read(ref _users))
        {
            if (Interlocked.CompareExchange(ref _users, users + 1, users) == users)
                return true;
        }

        return false;
    }

    /// <summary>Closes the database if its owner is the only user. Later writes of the owner fail.</summary>
    public bool TryClose()
    {
        if (Interlocked.CompareExchange(ref _users, 0, 1) != 1)
            return false;
        _rocks.Dispose();
        return true;
    }

    /// <summary>Releases one use. The owner must call this too.</summary>
    public void Release()
    {
        if (Interlocked.Decrement(ref _users) != 0)
            return;
        _rocks.Dispose();
        try
        {
            if (_isReplaced)
                HeldFiles.DeleteFolder(_folder);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The next start deletes the folder.
        }
    }

    /// <summary>Like <see cref="Release"/>, for the owner. The folder is deleted after the last use.</summary>
    public void Discard()
    {
        _isReplaced = true;
        Release();
    }

    /// <summary>The last entry whose changes are in the files. Later ones are only in memory.</summary>
    public AppliedPosition Flushed
    {
        get
        {
            try
            {
                return _rocks.Get(StateKeys.Position, readOptions: Persisted) is { } encoded ? AppliedPosition.Decode(encoded) : default;
            }
            catch (RocksDbException e)
            {
                throw Report(Failed("The state on disk cannot be read", e));
            }
        }
    }

    /// <exception cref="RaftStorageException">The data on disk has a wrong checksum.</exception>
    /// <exception cref="IOException">The disk cannot be read.</exception>
    public byte[]? Get(ReadOnlySpan<byte> key, DatabaseSnapshot? snapshot = null)
    {
        Platform.Current.BeforeRead(key);
        try
        {
            if (snapshot is null)
                return _rocks.Get(key);
            var options = snapshot.LookupOptions;
            var value = _rocks.Get(key, readOptions: options);

            // The binding passes only a native handle to RocksDB. Without this call, the garbage collector could free the options during the read.
            GC.KeepAlive(options);
            return value;
        }
        catch (RocksDbException e)
        {
            throw Report(Failed("The state on disk cannot be read", e));
        }
    }

    /// <summary>True if <see cref="Get"/> needs no file to find the key, or to know that it is missing.</summary>
    public bool IsCached(ReadOnlySpan<byte> key) => Platform.Current.IsCached(key) ?? (Measure(key, Cached) is not null);

    /// <summary>Brings what <see cref="Get"/> needs into the cache. Ignores errors: <see cref="Get"/> reports them.</summary>
    /// <returns>The size of the value; 0 if none was found.</returns>
    public long Prefetch(ReadOnlySpan<byte> key)
    {
        Platform.Current.BeforeRead(key);
        return Measure(key, Anywhere) ?? 0;
    }

    public void Write(WriteBatch batch)
    {
        BeginWrite(DiskAccess.Write);
        try
        {
            _rocks.Write(batch, Unlogged);
        }
        catch (RocksDbException e)
        {
            throw Report(Failed("The state cannot be written", e));
        }
    }

    /// <summary>Writes changes atomically, without keeping them in memory. Earlier writes reach the disk first.</summary>
    /// <param name="file">The path for a temporary file.</param>
    /// <param name="changes">The changes, sorted by key. A null value is a deletion.</param>
    public void Import(string file, IEnumerable<(byte[] Key, StoredValue? Value)> changes)
    {
        Flush();
        try
        {
            using var path = new DatabasePath(file);
            using (var writer = new SstFileWriter(new EnvOptions(), new ColumnFamilyOptions()))
            {
                Native.Instance.rocksdb_sstfilewriter_open(writer.Handle, path.Handle);
                foreach (var (key, value) in changes)
                {
                    if (value is null)
                        writer.Delete(key);
                    else
                        writer.Put(key, value.Bytes.ToArray());
                }

                writer.Finish();
            }

            // RocksDB copies the file. Moving it would need a hard link.
            var options = new IngestExternalFileOptions();
            Native.Instance.rocksdb_ingest_external_file(_rocks.Handle, new[] { path.Handle }, (nuint)1, options.Handle);
            GC.KeepAlive(options);
        }
        catch (RocksDbException e)
        {
            // A fault in the temporary file does not prove a fault in the state.
            throw Report(new IOException($"The state cannot be written: {e.Message}", e));
        }
        finally
        {
            HeldFiles.Delete(file);
        }
    }

    public DatabaseSnapshot CreateSnapshot() => new(_rocks.CreateSnapshot());

    /// <summary>Returns all entries whose key starts with <paramref name="prefix"/>, sorted by key.</summary>
    public IEnumerable<KeyValuePair<byte[], byte[]>> Scan(ReadOnlyMemory<byte> prefix, DatabaseSnapshot? snapshot = null) =>
        Read(prefix, StateKeys.EndOfPrefix(prefix.Span), snapshot);

    /// <summary>Returns all entries whose key is at least <paramref name="first"/> and less than <paramref name="end"/>, sorted by key.</summary>
    public IEnumerable<KeyValuePair<byte[], byte[]>> ScanRange(
        ReadOnlyMemory<byte> first, ReadOnlyMemory<byte> end, DatabaseSnapshot? snapshot = null) =>
        first.Span.SequenceCompareTo(end.Span) < 0 ? Read(first, end.ToArray(), snapshot) : [];

    /// <summary>Like <see cref="ScanRange"/>, from the last entry to the first.</summary>
    public IEnumerable<KeyValuePair<byte[], byte[]>> ScanBackwards(byte[] first, byte[] end, DatabaseSnapshot snapshot) =>
        first.AsSpan().SequenceCompareTo(end) < 0 ? Read(first, end, snapshot, isBackwards: true) : [];

    /// <summary>Writes all data in memory to disk.</summary>
    /// <exception cref="IOException">The disk is full, or cannot be written.</exception>
    public void Flush()
    {
        BeginWrite(DiskAccess.Flush);
        try
        {
            var options = new FlushOptions().SetWaitForFlush(true);
            using var work = DiskWork.Begin(_folder, UnwrittenBytes, isOfDatabase: true);
            _rocks.Flush(options);
            GC.KeepAlive(options);
        }
        catch (RocksDbException e)
        {
            throw Report(Failed("The state cannot be written", e));
        }
    }

    /// <summary>The number of bytes that are only in memory.</summary>
    public long UnwrittenBytes => ReadNumber("rocksdb.cur-size-all-mem-tables");

    /// <summary>The number of deletions that are only in memory.</summary>
    public long UnwrittenDeletions => ReadNumber("rocksdb.num-deletes-active-mem-table");

    /// <summary>The size of the database's files, in bytes.</summary>
    public long FileBytes => ReadNumber("rocksdb.total-sst-files-size");

    /// <summary>Like <see cref="FileBytes"/>, without the files that only open scans still use.</summary>
    public long LiveFileBytes => ReadNumber("rocksdb.live-sst-files-size");

    /// <summary>RocksDB's sequence number of the last write.</summary>
    public ulong LastWrite => _rocks.GetLatestSequenceNumber();

    /// <summary>True if an open snapshot shows the database as it was before a write.</summary>
    public bool IsReadBefore(ulong write) =>
        ReadNumber("rocksdb.num-snapshots") > 0 && (ulong)ReadNumber("rocksdb.oldest-snapshot-sequence") < write;

    /// <summary>True if a merge has failed, usually because of a full disk. RocksDB then stops merging until the database is opened again.</summary>
    public bool HasStoppedMerging => _hasFailedMerge || ReadNumber("rocksdb.background-errors") > 0;

    /// <summary>
    /// Creates a copy in a new folder: flushes the database, then links or copies its files. Other threads may write in the meantime.
    /// </summary>
    /// <exception cref="IOException">The disk cannot be written. The state itself did not change.</exception>
    public void Checkpoint(string folder)
    {
        Platform.Current.BeforeDiskAccess(DiskAccess.Flush);
        try
        {
            using var checkpoint = _rocks.Checkpoint();
            using var work = DiskWork.Begin(folder, UnwrittenBytes + FileBytes, isOfDatabase: true); // RocksDB may copy all files.
            using var path = new DatabasePath(folder);
            HeldFiles.Outlast(
                () => Native.Instance.rocksdb_checkpoint_create(checkpoint.Handle, path.Handle, log_size_for_flush: 0));
        }
        catch (RocksDbException e)
        {
            var error = Failed("The state cannot be copied", e);
            if (error is not IOException || !DatabaseErrors.IsLinkFailure(e.Message))
                throw error is IOException ? error : Report(error);

            // RocksDB has flushed the database before it tried the first link.
            CopyFlushed(folder);
        }
    }

    /// <summary>Copies the flushed data to a new folder, without hard links. Other threads may write in the meantime.</summary>
    /// <exception cref="IOException">The disk cannot be written. The state itself did not change.</exception>
    public void CopyFlushed(string folder)
    {
        try
        {
            DatabaseCopy.Create(_rocks, _folder, folder);
        }
        catch (RocksDbException e)
        {
            // A fault in the copy does not prove a fault in the state.
            throw new IOException($"The state cannot be copied: {e.Message}", e);
        }
    }

    /// <summary>Sets whether RocksDB merges files automatically. A merge needs additional disk space for its result.</summary>
    /// <returns>False if the disk is full, because RocksDB saves this option to disk.</returns>
    public bool TryAllowCompaction(bool allowed) => TrySet("disable_auto_compactions", allowed ? "false" : "true");

    /// <summary>Sets whether two new files are merged already, or only <see cref="FilesBeforeMerge"/>.</summary>
    /// <inheritdoc cref="TryAllowCompaction" path="/returns"/>
    public bool TryMergeEarly(bool isEarly) =>
        TrySet("level0_file_num_compaction_trigger", (isEarly ? 2 : FilesBeforeMerge).ToString(CultureInfo.InvariantCulture));

    /// <summary>True after <see cref="Discard"/>.</summary>
    public bool IsReplaced => _isReplaced;

    public IReadOnlyList<StateFile> ListFiles() => DatabaseFiles.List(_rocks);

    /// <inheritdoc cref="DatabaseFiles.Compact"/>
    public bool Compact(Func<bool> mayGoOn, byte[]? first = null, byte[]? last = null) => DatabaseFiles.Compact(_rocks, first, last, mayGoOn);

    /// <inheritdoc cref="DatabaseFiles.TryMerge"/>
    /// <exception cref="IOException">The disk is full or cannot be written. The state itself did not change.</exception>
    public bool TryMerge(MergeStep step)
    {
        Platform.Current.BeforeDiskAccess(DiskAccess.Flush);
        try
        {
            return DatabaseFiles.TryMerge(_rocks, step);
        }
        catch (RocksDbException e)
        {
            var error = Failed("The files of the state cannot be merged", e);
            _hasFailedMerge = true;
            throw error is IOException ? error : Report(error);
        }
    }

    /// <summary>
    /// A bloom filter saves reading a file that lacks the key. Filters and indexes are split into small blocks and kept in the
    /// cache, so that the memory does not grow with the data.
    /// </summary>
    private static BlockBasedTableOptions CreateBlocks()
    {
        const int BitsPerKey = 10;
        const int TwoLevelIndex = 2;
        var blocks = new BlockBasedTableOptions().SetBlockCache(Cache.CreateLru(Memory.CacheBytes)).SetCacheIndexAndFilterBlocks(true);
        Native.Instance.rocksdb_block_based_options_set_filter_policy(
            blocks.Handle, Native.Instance.rocksdb_filterpolicy_create_bloom_full(BitsPerKey));
        Native.Instance.rocksdb_block_based_options_set_index_type(blocks.Handle, TwoLevelIndex);
        Native.Instance.rocksdb_block_based_options_set_partition_filters(blocks.Handle, 1);

        // Neighbouring keys differ only at their ends. By default, a file's index has each one whole, and fills the cache.
        const int KeysWithOnePrefix = 16;
        Native.Instance.rocksdb_block_based_options_set_index_block_restart_interval(blocks.Handle, KeysWithOnePrefix);
        return blocks;
    }

    /// <summary>Without an upper bound, RocksDB would step over all deleted keys after the range, up to the next live one.</summary>
    private IEnumerable<KeyValuePair<byte[], byte[]>> Read(
        ReadOnlyMemory<byte> first, byte[]? end, DatabaseSnapshot? snapshot, bool isBackwards = false)
    {
        var options = snapshot?.CreateOptions() ?? new ReadOptions();
        if (end is not null)
            options.SetIterateUpperBound(end);
        if (isBackwards)
            options.SetIterateLowerBound(first.ToArray());
        var (cost, records, bytes) = (ScanCost.Begin(), 0L, 0L);
        try
        {
            using var iterator = _rocks.NewIterator(readOptions: options);
            _ = isBackwards ? iterator.SeekToLast() : iterator.Seek(first.Span);
            for (; iterator.Valid(); _ = isBackwards ? iterator.Prev() : iterator.Next(), records++)
            {
                var (key, value) = (iterator.Key(), iterator.Value());
                bytes += key.Length + value.Length;
                yield return new(key, value);
            }

            RequireReadToEnd(iterator);
        }
        finally
        {
            // The options own the memory of the bound.
            GC.KeepAlive(options);
            var (deletions, blocks) = cost.Count;
            if (deletions > records)
                Skipped?.Invoke(deletions);

            // Even after a merge, a scan reads a block in each of a few levels. Its records fill only a part of theirs.
            const int Levels = 3;
            if (((blocks - Levels) * DatabaseFiles.BlockBytes) - (2 * bytes) is > 0 and var wasted)
                ReadInVain?.Invoke(wasted);
        }
    }

    /// <summary>Looks up a key, without a copy in the heap and without the binding's exception.</summary>
    /// <returns>The size of the value; 0 if there is none; null after an error.</returns>
    private unsafe long? Measure(ReadOnlySpan<byte> key, ReadOptions options)
    {
        // RocksDB sets the error only if there is one.
        IntPtr value, error = IntPtr.Zero;
        fixed (byte* bytes = key)
            value = Native.Instance.rocksdb_get_pinned(_rocks.Handle, options.Handle, bytes, (nuint)key.Length, out error);
        if (error != IntPtr.Zero)
        {
            Native.Instance.rocksdb_free(error);
            return null;
        }

        if (value == IntPtr.Zero)
            return 0;
        Native.Instance.rocksdb_pinnableslice_value(value, out nuint length);
        Native.Instance.rocksdb_pinnableslice_destroy(value);
        return (long)length;
    }

    private bool TrySet(string option, string value)
    {
        try
        {
            _rocks.SetOptions([new(option, value)]);
            return true;
        }
        catch (RocksDbException)
        {
            return false;
        }
    }

    private void BeginWrite(DiskAccess access)
    {
        if (Volatile.Read(ref _users) <= 0)
            throw new IOException("The state cannot be written: its database is closed.");
        try
        {
            Platform.Current.BeforeDiskAccess(access);
        }
        catch (IOException e)
        {
            throw Report(e);
        }
    }

    private long ReadNumber(string property) => long.TryParse(_rocks.GetProperty(property), NumberStyles.None, CultureInfo.InvariantCulture, out var value) ? value : 0;

    /// <summary>After an iterator has ended, checks whether it has reached the end of the data. At damaged data, an iterator ends without an exception.</summary>
    private void RequireReadToEnd(Iterator iterator)
    {
        Native.Instance.rocksdb_iter_get_error(iterator.Handle, out var error);
        if (error == IntPtr.Zero)
            return;
        var message = System.Runtime.InteropServices.Marshal.PtrToStringUTF8(error);
        Native.Instance.rocksdb_free(error);
        throw Report(DatabaseErrors.Of("The state on disk cannot be read", message!, _folder));
    }

    private Exception Report(Exception exception)
    {
        _failed?.Invoke(exception);
        return exception;
    }

    private Exception Failed(string what, RocksDbException e) => DatabaseErrors.Of(what, e.Message, _folder, e);

    private static T Guard<T>(string folder, Func<T> open)
    {
        try
        {
            ManifestFile.RequireWhole(folder);
            return HeldFiles.Outlast(open);
        }
        catch (RocksDbException e)
        {
            throw DatabaseErrors.Of($"The state in '{folder}' cannot be opened", e.Message, folder, e);
        }
    }
}

/// <summary>
/// Verifies RocksDB's list of files, the MANIFEST, before RocksDB reads it. A flipped bit in the kind of a record can cause an endless loop in RocksDB (package 11.12.0): kinds 5
/// to 8 belong to recycled logs and never occur in a MANIFEST. Without this check, the member would hang at its start without an error message.
/// </summary>
/// <remarks>
/// The file consists of blocks of 32 KiB. Each block contains records: masked CRC-32C of kind and payload (4 bytes), length (2 bytes, little endian), kind (1 byte), payload. If
/// the rest of a block is too short for a record header, it is padding. A crash can leave an incomplete record at the end of the file. RocksDB then uses the records before it.
/// </remarks>
internal static class ManifestFile
{
    private const int BlockBytes = 32 << 10;
    private const int HeaderBytes = sizeof(uint) + sizeof(ushort) + 1;
    private const byte Padding = 0;
    private const byte LastKind = 4;

    /// <exception cref="RaftStorageException">A record has a wrong checksum.</exception>
    public static void RequireWhole(string folder)
    {
        // RocksDB itself detects all other damage.
        var current = Path.Combine(folder, "CURRENT");
        if (!File.Exists(current) || File.ReadAllText(current, Encoding.Latin1).TrimEnd('\n') is not { Length: > 0 } name || name.IndexOfAny(['/', '\0']) >= 0)
            return;
        var path = Path.Combine(folder, name);
        if (!File.Exists(path))
            return;
        using var file = File.OpenRead(path);
        var block = new byte[BlockBytes];
        for (var start = 0L; file.ReadAtLeast(block, BlockBytes, throwOnEndOfStream: false) is > 0 and var length; start += BlockBytes)
        {
            if (FindDamage(block.AsSpan(0, length)) is >= 0 and var offset)
                throw RaftStorageException.Damage(
                    DamageCode.StateFiles,
                    $"The state in '{folder}' is damaged: the record at byte {start + offset} of '{name}' has a wrong checksum.");
        }
    }

    /// <returns>The offset of a damaged record; -1 if there is none.</returns>
    private static int FindDamage(ReadOnlySpan<byte> block)
    {
        for (var offset = 0; block.Length - offset >= HeaderBytes;)
        {
            var header = block[offset..];
            var (checksum, length, kind) = (BinaryPrimitives.ReadUInt32LittleEndian(header), BinaryPrimitives.ReadUInt16LittleEndian(header[sizeof(uint)..]), header[HeaderBytes - 1]);
            if (kind == Padding && length == 0)
                return -1;
            if (kind > LastKind)
                return offset;
            if (length > header.Length - HeaderBytes)
                return block.Length < BlockBytes && !HasFlippedLength(header, checksum, length) ? -1 : offset;
            if (checksum != Checksum(header.Slice(HeaderBytes - 1, length + 1)))
                return offset;
            offset += HeaderBytes + length;
        }

        return -1;
    }

    /// <summary>True if a record that seems to be cut off is whole with one bit less in its length. A crash does not cause that.</summary>
    private static bool HasFlippedLength(ReadOnlySpan<byte> record, uint checksum, int length)
    {
        for (var bit = 1; bit <= length; bit <<= 1)
        {
            var shorter = length & ~bit;
            if (shorter <= record.Length - HeaderBytes && checksum == Checksum(record.Slice(HeaderBytes - 1, shorter + 1)))
                return true;
        }

        return false;
    }

    /// <summary>Calculates a checksum in the masked form that RocksDB stores. The mask is needed because a CRC of data that contains CRCs is weak.</summary>
    private static uint Checksum(ReadOnlySpan<byte> bytes)
    {
        const uint MaskDelta = 0xA282EAD8;
        var crc = uint.MaxValue;
        foreach (var value in bytes)
            crc = BitOperations.Crc32C(crc, value);
        return BitOperations.RotateRight(~crc, 15) + MaskDelta;
    }
}
