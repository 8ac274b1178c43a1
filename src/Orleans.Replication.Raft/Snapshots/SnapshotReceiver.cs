using System.IO.Hashing;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Snapshots;

/// <summary>
/// Receives a snapshot from a leader over one channel (SAFETY 11). If the channel ends early, the received data stays in the store, and the next channel with a snapshot
/// continues from there.
/// </summary>
/// <param name="store">The store for the received data.</param>
/// <param name="from">The id of the sending peer, for the metrics.</param>
internal sealed class SnapshotReceiver(SnapshotStore store, string from = "") : IDisposable
{
    public const int MaxFiles = 100_000;

    /// <summary>Starts to receive a snapshot. Returns the first position that is missing.</summary>
    /// <exception cref="ProtocolViolationException">The leader's description of the snapshot is invalid.</exception>
    public ValueTask<SnapshotPosition> BeginAsync(SnapshotBegin begin, CancellationToken cancellationToken)
    {
        if (begin.Index <= 0 || begin.Files.Count is 0 or > MaxFiles)
            throw new ProtocolViolationException($"The leader wants to send an invalid snapshot: index {begin.Index} with {begin.Files.Count} files.");
        foreach (var file in begin.Files)
        {
            if (file.Length < 0 || !SnapshotPart.IsName(file.Name))
                throw new ProtocolViolationException($"The leader wants to send a snapshot with an invalid file: '{file.Name}' with {file.Length} bytes.");
        }

        if (begin.Files.DistinctBy(file => file.Name).Count() != begin.Files.Count)
            throw new ProtocolViolationException("The leader wants to send a snapshot that contains the same file twice.");
        var parts = begin.Files.Select(file => new SnapshotPart(file.Name, file.Length, file.Checksum));
        if (begin.Checksum != 0 && begin.Checksum != SnapshotChecksums.OfWhole(begin.Index, begin.SnapshotTerm, parts))
            throw new ProtocolViolationException("The description of a snapshot was damaged during the transfer.");
        store.OfferedIndex = begin.Index;
        return store.BeginArrivalAsync(this, begin, cancellationToken);
    }

    /// <summary>Stores a part of the snapshot. Ignores a part that is damaged or has the wrong position.</summary>
    /// <returns>The next position that is missing.</returns>
    /// <exception cref="ProtocolViolationException">No snapshot was started on this channel, or another channel has taken over.</exception>
    public ValueTask<SnapshotPosition> WriteAsync(SnapshotChunk chunk, CancellationToken cancellationToken)
    {
        store.Metrics?.SnapshotReceived(from, chunk.Content.Length);
        return store.WriteArrivingAsync(this, chunk, cancellationToken);
    }

    /// <summary>Checks that the snapshot is complete, and gives its folder the final name.</summary>
    /// <exception cref="ProtocolViolationException">A part is missing, or another channel has taken over.</exception>
    public ValueTask<CheckpointSnapshot> EndAsync(CancellationToken cancellationToken) => store.EndArrivalAsync(this, cancellationToken);

    public void Dispose() => store.LeaveArrival(this);
}

/// <summary>
/// The received data of a snapshot. It stays when the channel ends, and a later channel continues at the same position. A newer snapshot reuses the files that both snapshots
/// have in common. Each part is verified when it arrives, and each file when it is complete. Complete files are on disk. Only one channel uses this object at a time (<see
/// cref="SnapshotReceiver"/>).
/// </summary>
internal sealed class ArrivingSnapshot : IDisposable
{
    private readonly string _folder;
    private readonly Dictionary<string, SnapshotPart> _complete = new(StringComparer.Ordinal);
    private SnapshotBegin _announced = new();
    private FileStream? _file;
    private SnapshotFile? _fileAnnounced;
    private XxHash3 _hash = new();
    private int _fileNumber;

    public ArrivingSnapshot(string folder)
    {
        _folder = folder;
        Directory.CreateDirectory(folder);
    }

    public string Folder => _folder;

    public long Index => _announced.Index;

    public long Term => _announced.SnapshotTerm;

    /// <summary>The files of the snapshot, in the order of its description. Call this only when the snapshot is complete.</summary>
    public IReadOnlyList<SnapshotPart> Parts => [.. _announced.Files.Select(file => _complete[file.Name])];

    /// <summary>The first position that is missing.</summary>
    public SnapshotPosition Wanted => new() { File = (uint)_fileNumber, Offset = _file?.Position ?? 0 };

    public bool IsComplete => _fileNumber == _announced.Files.Count;

    /// <summary>Starts to receive a snapshot. Keeps files that are part of it, and deletes all other files.</summary>
    public void Begin(SnapshotBegin announced)
    {
        var names = announced.Files.Where(file => IsHere(announced, file)).Select(file => file.Name).ToHashSet(StringComparer.Ordinal);
        var partial = _fileAnnounced is { } current && announced.Checksum != 0 && announced.Files.Any(file => file.Equals(current)) ? current : null;
        if (partial is null)
            CloseFile();
        foreach (var file in Directory.EnumerateFiles(_folder).Where(path => !names.Contains(Path.GetFileName(path)) && Path.GetFileName(path) != partial?.Name).ToList())
            HeldFiles.Delete(file);
        foreach (var gone in _complete.Keys.Where(name => !names.Contains(name)).ToList())
            _complete.Remove(gone);
        _announced = announced;
        FindMissing();
    }

    /// <summary>Stores a part of the snapshot. Ignores the part if it is damaged or has the wrong position.</summary>
    /// <returns>The reason why the part was ignored; null if it was stored.</returns>
    public async ValueTask<string?> WriteAsync(SnapshotChunk chunk, CancellationToken cancellationToken)
    {
        if (IsComplete || chunk.File != _fileNumber || chunk.Offset != Wanted.Offset)
            return "it had the wrong position";
        var announced = _announced.Files[_fileNumber];
        if (chunk.Content.IsEmpty || chunk.Offset + chunk.Content.Length > announced.Length)
            return "it is longer than the file";
        if (XxHash64.HashToUInt64(chunk.Content.Span) != chunk.Checksum)
            return "its checksum is wrong";
        if (_file is null)
        {
            // Do not buffer: data must be written before its position is reported to the leader.
            _file = new FileStream(PathOf(announced), FileMode.Create, FileAccess.Write, FileShare.None, bufferSize: 0);
            _fileAnnounced = announced;
            _hash = new XxHash3();
        }

        var before = _file.Position;
        try
        {
            await _file.WriteAsync(chunk.Content.Memory, cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            // The part may be partly written. Remove it.
            _file.SetLength(before);
            _file.Position = before;
            throw;
        }

        _hash.Append(chunk.Content.Span);
        return _file.Position == announced.Length ? CompleteFile(announced) : null;
    }

    public void Dispose() => CloseFile();

    private string PathOf(SnapshotFile file) => Path.Combine(_folder, file.Name);

    private string? CompleteFile(SnapshotFile announced)
    {
        var checksum = _hash.GetCurrentHashAsUInt64();
        if (_announced.Checksum != 0 && checksum != announced.Checksum)
        {
            CloseFile();
            HeldFiles.Delete(PathOf(announced));
            return $"after this part, the checksum of '{announced.Name}' is wrong, so the whole file must be sent again";
        }

        try
        {
            DiskWork.Flush(_file!);
        }
        catch (IOException)
        {
            // A second flush would prove nothing (SAFETY 9). The whole file must be sent again.
            CloseFile();
            HeldFiles.Delete(PathOf(announced));
            throw;
        }

        CloseFile();
        _complete[announced.Name] = new SnapshotPart(announced.Name, announced.Length, checksum);
        FindMissing();
        return null;
    }

    /// <summary>True if an earlier snapshot contained this file with the same content.</summary>
    private bool IsHere(SnapshotBegin announced, SnapshotFile file) =>
        announced.Checksum != 0 && _complete.TryGetValue(file.Name, out var part) && part.Length == file.Length && part.Checksum == file.Checksum;

    /// <summary>Finds the next missing position. Continues with the unfinished file, if there is one.</summary>
    private void FindMissing()
    {
        if (_fileAnnounced is { } current)
        {
            _fileNumber = _announced.Files.IndexOf(current);
            return;
        }

        for (_fileNumber = 0; _fileNumber < _announced.Files.Count; _fileNumber++)
        {
            var file = _announced.Files[_fileNumber];
            if (_complete.ContainsKey(file.Name))
                continue;
            if (file.Length > 0)
                return;
            using (var empty = new FileStream(PathOf(file), FileMode.Create, FileAccess.Write, FileShare.None))
                DiskWork.Flush(empty);
            _complete[file.Name] = new SnapshotPart(file.Name, 0, new XxHash3().GetCurrentHashAsUInt64());
        }
    }

    private void CloseFile()
    {
        _file?.Dispose();
        _file = null;
        _fileAnnounced = null;
    }
}
