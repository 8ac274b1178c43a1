using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// All tables of a group at one applied log entry. Later changes are not visible. It keeps replaced data on disk until it is
/// disposed. End all scans before that.
/// </summary>
internal sealed class PinnedState : IDisposable
{
    private readonly Database _database;
    private DatabaseSnapshot? _snapshot;

    /// <param name="database">The database. It is released when the pin is disposed, or cannot be made.</param>
    public PinnedState(Database database)
    {
        _database = database;
        _snapshot = database.CreateSnapshot();
        try
        {
            Position = database.Get(StateKeys.Position, _snapshot) is { } encoded ? AppliedPosition.Decode(encoded) : default;
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The last entry in the state, with the group's counter and time.</summary>
    public AppliedPosition Position { get; }

    /// <summary>The counter after the group's last restore or recovery; 0 without one. Each of them has another number.</summary>
    public long HistoryStart => VersionGaps.Decode(_database.Get(StateKeys.Gaps, Current)) is { Gaps.Count: > 0 } gaps ? gaps.End : 0;

    /// <summary>The names of the tables that have records. Costs one seek for each.</summary>
    public IEnumerable<string> Tables
    {
        get
        {
            var (first, end) = (StateKeys.Table([]), new[] { byte.MaxValue });
            while (_database.ScanRange(first, end, Current).FirstOrDefault().Key is { } key && StateKeys.TableOf(key) is { } table)
            {
                yield return table;
                first = StateKeys.EndOfTable(StateKeys.Table(table));
            }
        }
    }

    private DatabaseSnapshot Current => _snapshot ?? throw new ObjectDisposedException(nameof(PinnedState));

    /// <summary>Opens a database that no process has open, for example an unpacked backup. May write to the folder.</summary>
    /// <exception cref="RaftStorageException">The folder cannot be used.</exception>
    public static PinnedState Open(string folder) => new(Database.Open(folder, mayCompact: false));

    /// <summary>Returns the records of a table; none for an unknown name.</summary>
    public IStateReader Table(string name) => new Reader(this, StateKeys.Table(name));

    /// <summary>Like <see cref="IStateReader.ScanRange"/>, from the last record to the first.</summary>
    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanBackwards(
        string table, ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end)
    {
        var prefix = StateKeys.Table(table);
        var (fullFirst, fullEnd) = TableReader.FullRange(prefix, first, end);
        foreach (var (key, value) in _database.ScanBackwards(fullFirst, fullEnd, Current))
            yield return new(key.AsMemory(prefix.Length), StateRecordFormat.Decode(value));
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _snapshot, null) is not { } snapshot)
            return;
        snapshot.Dispose();
        _database.Release();
    }

    private sealed class Reader(PinnedState pin, byte[] table) : IStateReader
    {
        public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
        {
            var encoded = pin._database.Get([.. table, .. key], pin.Current);
            record = encoded is null ? default : StateRecordFormat.Decode(encoded);
            return encoded is not null;
        }

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) =>
            TableReader.Scan(pin._database, table, prefix, pin.Current);

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(
            ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => TableReader.ScanRange(pin._database, table, first, end, pin.Current);
    }
}
