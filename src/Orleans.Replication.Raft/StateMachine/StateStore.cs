using System.Buffers.Binary;
using System.Globalization;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;
using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The replicated state on disk. <c>state/&lt;generation&gt;/</c> contains a RocksDB database, and <c>state/current</c> contains the number of the current generation. A snapshot
/// is installed as a new generation. It becomes the current one only when it is complete and on disk (SAFETY 11).
/// </summary>
/// <remarks>
/// The changes of log entries first wait in memory. Then the changes of several entries are written to the database together, always with the position of the last entry (SAFETY
/// 5). A read of a single record checks both places. For all other reads, the waiting changes are written to the database first.
/// </remarks>
internal sealed class StateStore : IDisposable
{
    private const string PointerName = "current";

    /// <summary>The temporary file for the changes of an entry that do not fit into memory.</summary>
    private const string ImportName = "entry.tmp";

    /// <summary>The space for the small files of a copy, in addition to the state.</summary>
    private const long CheckpointBytes = 1 << 20;

    private readonly string _folder;
    private readonly bool _hasFilter;
    private readonly WriteBatch _writes = new();
    private readonly PendingChanges _pending = new();
    private readonly LargeRecords _large = new();

    // Held while changes are added, and while they are written to the database. So the database always gets complete entries.
    private readonly Lock _giving = new();
    private readonly List<RewindPoint> _points = [];
    private volatile Database _database;
    private long _generation;
    private volatile bool _mayCompact;
    private long _flushedCommands;
    private long _clearedBytes;

    private StateStore(string folder, long generation, MergeLimits limits, bool hasFilter)
    {
        Limits = limits;
        _folder = folder;
        _hasFilter = hasFilter;
        _generation = generation;
        Prefetcher = new(this);
        _database = OpenGeneration(generation);
        try
        {
            Position = _database.Get(StateKeys.Position) is { } encoded ? AppliedPosition.Decode(encoded) : default;
            Digests.Load(_database, Position.Index);
            Reload();
            _flushedCommands = Position.Commands;
        }
        catch
        {
            // Release the database here, because no other code will. While it is open, the folder cannot be opened again.
            _database.Release();
            throw;
        }
    }

    public MergeLimits Limits { get; }

    /// <summary>Called after every failed read or write.</summary>
    public Action<Exception>? Failed { get; set; }

    /// <inheritdoc cref="Database.Skipped"/>
    public Action<long>? Skipped { get; set; }

    /// <inheritdoc cref="Database.ReadInVain"/>
    public Action<long>? ReadInVain { get; set; }

    /// <summary>True if a read or a write has failed.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>The last log entry that is part of the state. The data on disk may be older, but it is always consistent. Changed only by the thread that applies log entries.</summary>
    public AppliedPosition Position { get; private set; }

    /// <summary>The log index of the last applied configuration; 0 if there is none.</summary>
    public long ConfigurationIndex { get; private set; }

    /// <summary>The hashes of all changes.</summary>
    public DigestHistory Digests { get; } = new();

    /// <summary>The callers that wait for changes of records.</summary>
    public RecordWatches Watches { get; } = new();

    /// <summary>Reads records before they are needed. If it was used, stop it before the store is disposed.</summary>
    public Prefetcher Prefetcher { get; }

    /// <exception cref="RaftStorageException">The folder cannot be used.</exception>
    /// <param name="hasFilter">See <see cref="Database.Open"/>.</param>
    public static StateStore Open(string folder, MergeLimits limits = default, bool hasFilter = false)
    {
        Directory.CreateDirectory(folder);
        var pointer = Path.Combine(folder, PointerName);
        var generation = 1L;
        if (StoredPath.Exists(pointer))
        {
            if (!long.TryParse(File.ReadAllText(pointer), NumberStyles.None, CultureInfo.InvariantCulture, out generation))
                throw RaftStorageException.Damage($"'{pointer}' is damaged: it does not contain a number.");
            if (!StoredPath.Exists(GenerationFolder(folder, generation)) && Directory.EnumerateDirectories(folder).Any())
                throw RaftStorageException.Damage($"'{pointer}' refers to generation {generation}, which is missing. '{folder}' contains another generation.");
        }
        else if (Directory.EnumerateDirectories(folder).Any())
        {
            throw RaftStorageException.Damage(DamageCode.StateFiles, $"'{pointer}' is missing, but '{folder}' contains data.");
        }
        else
        {
            DurableFile.WriteText(pointer, generation.ToString(CultureInfo.InvariantCulture));
        }

        DeleteOtherGenerations(folder, generation);
        HeldFiles.Delete(Path.Combine(folder, ImportName));
        return new StateStore(folder, generation, limits, hasFilter);
    }

    /// <summary>Returns the database with all entries that were committed before the call. The caller must release it.</summary>
    public Database Acquire()
    {
        GiveAll();
        return AcquireAsItIs();
    }

    /// <summary>Fixes the current state for a later copy. The caller must dispose the result.</summary>
    public RewindPoint Mark()
    {
        lock (_giving)
        {
            _points.Add(new(this, Acquire(), Position));
            return _points[^1];
        }
    }

    /// <summary>True while a point receives the changes.</summary>
    public bool IsMarked => _points.Count > 0;

    /// <summary>Stops reporting changes to a point.</summary>
    public void Forget(RewindPoint point)
    {
        lock (_giving)
            _points.Remove(point);
    }

    /// <summary>Finds the value of one key.</summary>
    public StoredValue? Get(ReadOnlySpan<byte> key)
    {
        if (TryGetFromMemory(key, out var value))
            return value;

        // If the value is not in the pending changes any more, it is in the database.
        var writes = _large.Writes;
        var database = AcquireAsItIs();
        try
        {
            value = database.Get(key);
        }
        finally
        {
            database.Release();
        }

        if (value is { Length: >= LargeRecords.MinBytes })
            _large.Add(key, value, writes);
        return value;
    }

    /// <summary>Like <see cref="Get"/>. Returns false if only the database knows the value.</summary>
    public bool TryGetFromMemory(ReadOnlySpan<byte> key, out StoredValue? value) =>
        _pending.TryGet(key, out value) || (value = _large.Find(key)) is not null;

    /// <summary>True if <see cref="Get"/> would not read the disk at present.</summary>
    public bool IsInMemory(byte[] key) => TryGetFromMemory(key, out _) || Ask(key, static (database, key) => database.IsCached(key));

    /// <inheritdoc cref="Database.Prefetch"/>
    public long Prefetch(byte[] key) => Ask(key, static (database, key) => database.Prefetch(key));

    /// <summary>Returns all entries whose key starts with <paramref name="prefix"/>, sorted by key.</summary>
    public IEnumerable<KeyValuePair<byte[], byte[]>> Scan(ReadOnlyMemory<byte> prefix) => Read(database => database.Scan(prefix));

    /// <summary>Returns all entries whose key is at least <paramref name="first"/> and less than <paramref name="end"/>, sorted by key.</summary>
    public IEnumerable<KeyValuePair<byte[], byte[]>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte> end) => Read(database => database.ScanRange(first, end));

    /// <summary>Stores the changes of a log entry, their hash and the entry's position atomically.</summary>
    /// <param name="lentBytes">The size of the entry, if records point into it.</param>
    public void Commit(StateBatch batch, in AppliedPosition position, int lentBytes = 0)
    {
        lock (_giving)
        {
            Digests.Advance(position, batch);
            foreach (var point in _points)
                point.Note(batch.Keys);
            _pending.Add(batch.Changes, lentBytes);
            if (batch.TryGet(StateKeys.Configuration, out var configuration))
                ConfigurationIndex = AppliedConfiguration.IndexOf(configuration);
            Position = position;
            if (_pending.IsFull)
                Give();
        }
    }

    /// <summary>
    /// Stores an entry whose changes do not fit into memory. They are written to a file, one by one, with their hash and the
    /// entry's position. The database then takes the whole file atomically (SAFETY 5).
    /// </summary>
    public void Commit(StateBatch batch, DeferredRecords deferred, in AppliedPosition position)
    {
        lock (_giving)
        {
            GiveAll();
            Digests.Advance(position, batch, deferred.Hash);
            var encoded = new byte[AppliedPosition.EncodedBytes];
            position.Encode(encoded);
            batch.Set(StateKeys.Position.ToArray(), encoded);
            batch.Set(StateKeys.Digest.ToArray(), Digests.Current.Encode());
            var keys = batch.Keys.Concat(deferred.Keys).Order(ByteKeyComparer.Instance);
            foreach (var point in _points)
                point.Note(keys);
            using (_large.Suspend())
                _database.Import(Path.Combine(_folder, ImportName), keys.Select(key => (key, deferred.Build(key) ?? batch.Changes[key])));
            Reload();
            Position = position;
        }
    }

    /// <summary>The number of bytes of the state that are not on disk yet.</summary>
    public long UnwrittenBytes => Ask(database => database.UnwrittenBytes);

    /// <inheritdoc cref="Database.UnwrittenDeletions"/>
    public long UnwrittenDeletions => Ask(database => database.UnwrittenDeletions);

    /// <summary>The minimum free space for a copy of the state, in bytes. The files that the copy shares with the state are not included.</summary>
    public long BytesToCopy => UnwrittenBytes + CheckpointBytes;

    /// <summary>True if the disk has enough free space for a copy.</summary>
    public bool HasRoomToCopy => DiskSpace.FreeIn(_folder) is not { } free || free >= BytesToCopy;

    /// <summary>True if a file with this name belongs to the state on disk.</summary>
    public bool HasFile(string name) => File.Exists(Path.Combine(GenerationFolder(_folder, _generation), name));

    /// <summary>The size of the state on disk, in bytes.</summary>
    public long FileBytes => Ask(database => database.FileBytes);

    /// <inheritdoc cref="Database.LiveFileBytes"/>
    public long LiveFileBytes => Ask(database => database.LiveFileBytes);

    /// <summary>Returns the <see cref="Database.LastWrite"/> that includes all applied entries.</summary>
    public ulong FindLastWrite()
    {
        GiveAll();
        return Ask(database => database.LastWrite);
    }

    /// <inheritdoc cref="Database.IsReadBefore"/>
    public bool IsReadBefore(ulong write) => Ask(database => database.IsReadBefore(write));

    /// <summary>Returns the files of the state; none while the database is closed.</summary>
    public IReadOnlyList<StateFile> ListFiles() => Ask(database => database.ListFiles()) ?? [];

    /// <summary>An estimate of the bytes in the files that were cleared since the start, or since the last merge of all files.</summary>
    public long ClearedBytes => Interlocked.Read(ref _clearedBytes);

    /// <summary>Call this before a record is deleted or emptied. A record that has never reached a file costs no read.</summary>
    /// <param name="records">The number of records that this one stands for.</param>
    public void NoteCleared(byte[] key, long version, int records)
    {
        if (IsFlushed(version) && Get(key) is { } stored && StateRecordFormat.VersionOf(stored) == version)
            Interlocked.Add(ref _clearedBytes, records * (key.Length + stored.Length));
    }

    /// <summary>True if the records with this version are known to be in the files.</summary>
    public bool IsFlushed(long version) => version <= Volatile.Read(ref _flushedCommands);

    /// <summary>The last log entry that the state would have after a power loss.</summary>
    public long FlushedIndex => Ask(database => database.Flushed.Index);

    /// <summary>Call this after a merge of all files, with the <see cref="ClearedBytes"/> at its start.</summary>
    public void NoteMerged(long clearedBytes) => Interlocked.Add(ref _clearedBytes, -clearedBytes);

    /// <summary>Finds out which records are in the files by now.</summary>
    public void NoteFlushed()
    {
        if (Volatile.Read(ref _flushedCommands) != Position.Commands)
            Volatile.Write(ref _flushedCommands, Ask(database => database.Flushed.Commands));
    }

    /// <summary>True if RocksDB may merge the state's files automatically. This needs disk space.</summary>
    public bool MayCompact
    {
        get => _mayCompact;
        set
        {
            if (value != _mayCompact && Ask(database => database.TryAllowCompaction(value)))
                _mayCompact = value;
        }
    }

    /// <inheritdoc cref="Database.TryMergeEarly"/>
    public bool TryMergeEarly(bool isEarly) => Ask(database => database.TryMergeEarly(isEarly));

    /// <summary>Opens the database again, if it has stopped merging files, if there is enough space, and if no other thread uses it. A failure is reported to <see cref="Failed"/>.</summary>
    public void ResumeMerging()
    {
        if (!Ask(database => database.HasStoppedMerging))
            return;
        lock (_giving)
        {
            try
            {
                RequireRoom();
                _database.Flush();
            }
            catch (IOException)
            {
                return;
            }

            if (!_database.TryClose())
                return;
            try
            {
                _database = OpenGeneration(_generation);
            }
            catch (Exception e) when (e is IOException or RaftStorageException)
            {
                OnFailed(e);
            }
        }
    }

    /// <summary>Copies the state to a new folder. Entries can be applied in the meantime.</summary>
    /// <returns>The last log entry in the copy.</returns>
    /// <exception cref="IOException">The disk is full or cannot be written. The state itself did not change.</exception>
    public AppliedPosition Checkpoint(string folder)
    {
        var database = Acquire();
        try
        {
            RequireRoom();
            database.Checkpoint(folder);
        }
        finally
        {
            database.Release();
        }

        var position = Database.ReadPosition(folder);
        Volatile.Write(ref _flushedCommands, position.Commands);
        return position;
    }

    /// <summary>Replaces the whole state by a checkpoint. Does not change the checkpoint's folder.</summary>
    public void Install(string checkpoint)
    {
        var next = _generation + 1;
        var target = GenerationFolder(_folder, next);
        if (Directory.Exists(target))
            HeldFiles.DeleteFolder(target);
        DurableFile.CopyFolder(checkpoint, target);
        var position = Database.ReadPosition(target);
        DurableFile.WriteText(Path.Combine(_folder, PointerName), next.ToString(CultureInfo.InvariantCulture));

        Database replaced;
        lock (_giving)
        {
            replaced = _database;
            using (_large.Suspend())
                _database = OpenGeneration(next);
            _pending.Clear();
            _generation = next;
            Position = position;
            Digests.Load(_database, position.Index);
            Reload();
        }

        replaced.Discard();
    }

    public void Dispose()
    {
        try
        {
            GiveAll();
            _database.Flush();
        }
        catch (IOException)
        {
            // At the next start, the log is applied again from the position on disk.
        }
        finally
        {
            // Drop changes that the database has refused, because the database will be closed.
            lock (_giving)
                _pending.Clear();
            _large.Suspend();
            _database.Release();
            _writes.Dispose();
        }
    }

    /// <summary>Throws if there is too little space to write the state. After a flush without enough space, RocksDB accepts no more writes.</summary>
    /// <exception cref="DirectoryNotFoundException">The folder of the state is gone.</exception>
    public void RequireRoom()
    {
        // Such a flush fails for good too. Until then, the open files can still be read, and may be the last copy of the data.
        if (StoredPath.IsMissing(_folder))
            throw new DirectoryNotFoundException($"The state cannot be written, because '{_folder}' was deleted or moved.");
        if (!HasRoomToCopy)
            throw new IOException($"No space left to write the state: {DiskSpace.FreeIn(_folder) >> 10} KiB are free, and {BytesToCopy >> 10} KiB are needed.");
    }

    /// <summary>RocksDB would begin to merge as soon as it is open, also on a full disk.</summary>
    private Database OpenGeneration(long generation)
    {
        var path = GenerationFolder(_folder, generation);
        var bytes = Directory.Exists(path) ? new DirectoryInfo(path).EnumerateFiles("*.sst").Sum(file => file.Length) : 0;
        _mayCompact = Limits.AllowsAutomatic(DiskSpace.FreeIn(_folder) ?? long.MaxValue, bytes);
        var database = Database.Open(path, OnFailed, _mayCompact, Limits, _hasFilter);
        database.Skipped = deletions => Skipped?.Invoke(deletions);
        database.ReadInVain = bytes => ReadInVain?.Invoke(bytes);
        return database;
    }

    /// <summary>Reads a property of the database. Returns the default value if the database is closed.</summary>
    private T? Ask<T>(Func<Database, T> ask) => Ask(ask, static (database, ask) => ask(database));

    private T? Ask<TArgument, T>(TArgument argument, Func<Database, TArgument, T> ask)
    {
        var database = _database;
        if (!database.TryAcquire())
            return default;
        try
        {
            return ask(database, argument);
        }
        finally
        {
            database.Release();
        }
    }

    private IEnumerable<KeyValuePair<byte[], byte[]>> Read(Func<Database, IEnumerable<KeyValuePair<byte[], byte[]>>> scan)
    {
        var database = Acquire();
        try
        {
            foreach (var record in scan(database))
                yield return record;
        }
        finally
        {
            database.Release();
        }
    }

    /// <summary>Reads what is kept in memory, after the database has got changes that were never pending.</summary>
    private void Reload()
    {
        _pending.Load(_database);
        ConfigurationIndex = AppliedConfiguration.IndexOf(_database.Get(StateKeys.Configuration));
    }

    private void OnFailed(Exception exception)
    {
        HasFailed = true;
        Failed?.Invoke(exception);
    }

    private Database AcquireAsItIs()
    {
        var database = _database;
        while (!database.TryAcquire())
        {
            // The database was replaced after the first line, is being opened again, or the store is closed.
            lock (_giving)
            {
                ObjectDisposedException.ThrowIf(ReferenceEquals(database, _database), this);
                database = _database;
            }
        }

        return database;
    }

    private void GiveAll()
    {
        lock (_giving)
        {
            if (_pending.Any)
                Give();
        }
    }

    /// <summary>Writes the waiting changes to the database, atomically with their hash and the position of the last entry. The changes are removed from memory only after that.</summary>
    private void Give()
    {
        Span<byte> position = stackalloc byte[AppliedPosition.EncodedBytes];
        Position.Encode(position);
        _writes.Clear();
        _pending.CopyTo(_writes);
        _writes.Put(StateKeys.Digest, Digests.Current.Encode());
        _writes.Put(StateKeys.Position, position);
        _database.Write(_writes);
        _large.Follow(_pending);
        _pending.Clear();
    }

    private static string GenerationFolder(string folder, long generation) =>
        Path.Combine(folder, generation.ToString(CultureInfo.InvariantCulture));

    private static void DeleteOtherGenerations(string folder, long generation)
    {
        var current = GenerationFolder(folder, generation);
        foreach (var other in Directory.EnumerateDirectories(folder).Where(path => path != current).ToList())
            HeldFiles.DeleteFolder(other);
    }
}

/// <summary>The last log entry that is part of the state. It is stored in the same atomic batch as the state (SAFETY 5), so a restart applies no entry twice.</summary>
/// <param name="Index">The last log entry that is part of the state.</param>
/// <param name="Term">The term of this entry.</param>
/// <param name="Commands">The number of commands in the group's history so far. This is also the index of the last command.</param>
/// <param name="Time">The group's time at the last command. Never goes back, unless an operator corrects it.</param>
internal readonly record struct AppliedPosition(long Index, long Term, long Commands, DateTimeOffset Time)
{
    public const byte FormatVersion = 2;
    public const int EncodedBytes = 1 + (6 * sizeof(long));

    /// <summary>The last entry that contains commands. The leader runs the next commands on the state after this entry.</summary>
    public LogEntryId LastCommands { get; init; }

    public void Encode(Span<byte> destination)
    {
        destination[0] = FormatVersion;
        BinaryPrimitives.WriteInt64LittleEndian(destination[1..], Index);
        BinaryPrimitives.WriteInt64LittleEndian(destination[9..], Term);
        BinaryPrimitives.WriteInt64LittleEndian(destination[17..], Commands);
        BinaryPrimitives.WriteInt64LittleEndian(destination[25..], Time.UtcTicks);
        BinaryPrimitives.WriteInt64LittleEndian(destination[33..], LastCommands.Index);
        BinaryPrimitives.WriteInt64LittleEndian(destination[41..], LastCommands.Term);
    }

    /// <exception cref="RaftStorageException">The position has another format version.</exception>
    public static AppliedPosition Decode(ReadOnlySpan<byte> source)
    {
        if (source is [> FormatVersion and var newer, ..])
            throw RaftStorageException.Newer("The state on disk", newer, FormatVersion);
        if (source.Length != EncodedBytes || source[0] != FormatVersion)
        {
            throw new RaftStorageException(
                $"The state on disk has format version {(source.IsEmpty ? 0 : source[0])}; this software supports version {FormatVersion}. "
                + "Use the software version that has written it. Or start this member with an empty folder: it will get the data from its peers.");
        }

        return new AppliedPosition(
            BinaryPrimitives.ReadInt64LittleEndian(source[1..]),
            BinaryPrimitives.ReadInt64LittleEndian(source[9..]),
            BinaryPrimitives.ReadInt64LittleEndian(source[17..]),
            new DateTimeOffset(BinaryPrimitives.ReadInt64LittleEndian(source[25..]), TimeSpan.Zero))
        {
            LastCommands = new LogEntryId(BinaryPrimitives.ReadInt64LittleEndian(source[33..]), BinaryPrimitives.ReadInt64LittleEndian(source[41..])),
        };
    }
}
