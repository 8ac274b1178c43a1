using System.Globalization;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>Verifies the folder of a stopped group.</summary>
internal sealed class FolderCheck(HeldFolder folder)
{
    private const int MaxLogProblems = 20;

    private readonly List<string> _problems = [];
    private long _entries;

    public RaftVerification Run(CancellationToken cancellationToken)
    {
        var members = Try(() => MembersFile.Read(folder.Members));
        if (members is null && _problems.Count == 0)
            _problems.Add($"'{folder.Members}' is missing, so the owner of this data is unknown.");
        else if (members is not null && members.Group != folder.Group)
            _problems.Add($"'{folder.Members}' belongs to group '{members.Group}'.");
        var state = CheckState();
        CheckSnapshots(cancellationToken);
        if (members is { LogBegun: true })
            CheckLog(members, state?.Position.Index ?? 0, cancellationToken);
        var files = new DirectoryInfo(folder.Path).EnumerateFiles("*", SearchOption.AllDirectories).ToList();
        return new RaftVerification
        {
            Problems = _problems,
            Files = files.Count,
            Bytes = files.Sum(file => file.Length),
            LogEntries = _entries,
            Records = state?.Records ?? new Dictionary<string, long>(),
            Sessions = state?.Sessions ?? 0,
            AppliedIndex = state?.Position.Index ?? 0,
        };
    }

    private StateCheck? CheckState()
    {
        var pointer = Path.Combine(folder.State, "current");
        if (!File.Exists(pointer))
        {
            _problems.Add($"'{pointer}' is missing, so the current state is unknown.");
            return null;
        }

        if (!long.TryParse(File.ReadAllText(pointer), NumberStyles.None, CultureInfo.InvariantCulture, out var generation))
        {
            _problems.Add($"'{pointer}' does not contain a number.");
            return null;
        }

        return Check(Path.Combine(folder.State, generation.ToString(CultureInfo.InvariantCulture)), "The state");
    }

    private void CheckSnapshots(CancellationToken cancellationToken)
    {
        foreach (var (path, index) in folder.SnapshotFolders)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (Try(() => SnapshotManifest.Read(path, folder.Group)) is not { } manifest)
            {
                _problems.Add($"The snapshot '{path}' is incomplete: it has no manifest.");
                continue;
            }

            foreach (var part in manifest.Files ?? [])
            {
                if (SnapshotChecksums.OfFile(Path.Combine(path, part.Name)) != part.Checksum)
                    _problems.Add($"The snapshot's file '{Path.Combine(path, part.Name)}' has a wrong checksum.");
            }

            var position = Check(path, $"The snapshot '{path}'").Position;
            if (manifest.Index != index || position.Index != index)
                _problems.Add($"The snapshot '{path}' is inconsistent: it ends at entry {index} according to its name, {manifest.Index} according to its manifest, and {position.Index} according to its state.");
        }
    }

    private StateCheck Check(string path, string what)
    {
        var check = StateCheck.Run(path, what);
        _problems.AddRange(check.Problems);
        return check;
    }

    /// <summary>Verifies the log after the newest snapshot. Earlier entries may have been deleted, and are never read again.</summary>
    private void CheckLog(MembersFile members, long applied, CancellationToken cancellationToken)
    {
        if (Try(() => folder.ReadLog(members)) is not { } log)
            return;
        if (log.Damage is { } damage)
            _problems.Add($"The log is damaged: {damage}.");
        if (log.Vote is null)
            _problems.Add("The log has no record of this member's term and vote.");
        var (last, term, broken) = (folder.NewestSnapshot, 0L, 0);
        foreach (var entry in log.Entries)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var problem = entry.Index != last + 1 ? $"entries {last + 1} to {entry.Index - 1} are missing before it"
                : entry.IsDamaged ? "its checksum is wrong"
                : entry.Term < term ? $"its term is {entry.Term}, but an earlier entry has term {term}" : null;
            if (problem is not null && ++broken <= MaxLogProblems)
                _problems.Add($"Log entry {entry.Index}: {problem}.");
            (last, term) = (entry.Index, Math.Max(term, entry.Term));
            _entries++;
        }

        if (broken > MaxLogProblems)
            _problems.Add($"In total, {broken} log entries are damaged.");
        if (last < Math.Max(applied, log.Committed))
            _problems.Add($"The log ends at entry {last}, but entry {Math.Max(applied, log.Committed)} was committed.");
        if (log.Vote?.Term < term)
            _problems.Add($"The log contains an entry of term {term}, but this member's vote is only from term {log.Vote.Term}.");
    }

    private T? Try<T>(Func<T?> read) where T : class
    {
        try
        {
            return read();
        }
        catch (RaftStorageException e) when (!e.IsNewer)
        {
            _problems.Add(e.Message);
            return null;
        }
    }
}

/// <summary>Reads a complete state on disk without changing it. Verifies the checksum of every block, and checks that every value fits its key.</summary>
internal sealed class StateCheck
{
    private const int MaxProblems = 20;

    private readonly List<string> _problems = [];
    private readonly SortedDictionary<string, long> _records = new(StringComparer.Ordinal);

    public IReadOnlyList<string> Problems => _problems;

    public IReadOnlyDictionary<string, long> Records => _records;

    public long Sessions { get; private set; }

    public AppliedPosition Position { get; private set; }

    /// <param name="folder">The folder of a RocksDB database that no process has open.</param>
    /// <param name="what">The name of this state in the reported problems.</param>
    public static StateCheck Run(string folder, string what)
    {
        var check = new StateCheck();
        try
        {
            check.Position = Database.ReadPosition(folder);
            Database.ReadAll(folder, check.Look);
        }
        catch (RaftStorageException e) when (!e.IsNewer)
        {
            check._problems.Add($"{what}: {e.Message}");
        }

        return check;
    }

    private void Look(byte[] key, byte[] value)
    {
        var problem = Judge(key, value);
        if (problem is not null && _problems.Count < MaxProblems)
            _problems.Add($"The state's key {Convert.ToHexString(key.AsSpan(0, Math.Min(key.Length, 64)))}: {problem}");
    }

    private string? Judge(byte[] key, byte[] value)
    {
        if (StateKeys.TableOf(key) is { } table)
        {
            _records[table] = _records.GetValueOrDefault(table) + 1;
            if (value.Length < sizeof(long))
                return $"a record of {value.Length} bytes is too short to have a version";
            var version = StateRecordFormat.Decode(value).Version;
            return version > 0 && version <= Position.Commands
                ? null
                : string.Create(CultureInfo.InvariantCulture, $"a record has version {version}, but there were only {Position.Commands} commands");
        }

        if (StateKeys.IsSession(key))
        {
            Sessions++;
            return value.Length == Session.EncodedBytes ? null : $"a session has the wrong length of {value.Length} bytes";
        }

        if (StateKeys.IsResult(key))
            return value.Length >= StoredResult.HeaderBytes ? null : $"a result has the wrong length of {value.Length} bytes";
        return StateKeys.IsOfGroup(key) ? null : "this software does not support this kind of key";
    }
}
