using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Goes forward through one chain of recovery points, and gives the states at each. It replays a group only when that is
/// read, from its last checkpoint on, and no part twice.
/// </summary>
/// <param name="folder">The folder of the files.</param>
/// <param name="scratch">The folder in which the states get a <see cref="ScratchSpace"/>; null for the temporary one.</param>
internal sealed class PointWalk(string folder, string? scratch) : IDisposable
{
    private readonly ScratchSpace _scratch = new(scratch);
    private readonly List<PointFile> _files = [];
    private readonly Dictionary<string, Replay> _groups = [];
    private BackupArchive? _archive;
    private int _checkpoints;

    /// <summary>Goes to the next file of the chain. Reads only its header.</summary>
    /// <exception cref="InvalidDataException">The header can no longer be read.</exception>
    public async Task AdvanceAsync(PointFile file, CancellationToken cancellationToken)
    {
        Invariant.Holds(!file.NeedsPrevious || file.Previous?.Id == _files[^1].Id, "A walk follows the links of its chain.");
        _files.Add(file);
        _archive = null;
        _archive = await OpenAsync(file, cancellationToken).ConfigureAwait(false);
        var continued = _archive.Point?.Continued ?? [];
        foreach (var name in _groups.Keys.Except(continued).ToList())
        {
            _groups[name].Dispose();
            _groups.Remove(name);
        }

        // The name is short, because RocksDB cannot open a path of more than 259 characters on Windows.
        foreach (var name in _archive.Groups.Except(continued))
            _groups[name] = new(Path.Combine(_scratch.Location, $"{_checkpoints++}"), _files.Count - 1);
    }

    /// <summary>Returns a group's state at the current file. Dispose it before the walk goes on.</summary>
    /// <exception cref="InvalidDataException">A file since the group's last checkpoint is damaged or gone.</exception>
    public async Task<PinnedState> PinAsync(string group, CancellationToken cancellationToken)
    {
        if (!_groups.TryGetValue(group, out var replay))
            throw new InvalidDataException($"The chain of {_files[0].Name} has no checkpoint of group '{group}'.");
        for (; replay.Problem is null && replay.Next < _files.Count; replay.Next++)
        {
            try
            {
                await AddAsync(group, replay, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (error
                is InvalidDataException or LogFormatException or EndOfStreamException or FileNotFoundException)
            {
                replay.Problem = $"{_files[replay.Next].Name} is damaged. Group '{group}': {error.Message}";
            }
        }

        return replay.Problem is null ? replay.State.Pin() : throw new InvalidDataException(replay.Problem);
    }

    public void Dispose()
    {
        foreach (var replay in _groups.Values)
            replay.Dispose();
        _scratch.Dispose();
    }

    private async Task AddAsync(string group, Replay replay, CancellationToken cancellationToken)
    {
        var archive = replay.Next == _files.Count - 1 ? _archive : null;
        archive ??= await OpenAsync(_files[replay.Next], cancellationToken).ConfigureAwait(false);
        var part = archive.Manifest!.Groups.FirstOrDefault(one => one.Name == group)
            ?? throw new InvalidDataException("The file lacks it.");
        var isStart = replay.Next == replay.State.Start;
        var bytes = archive.OpenGroup(group);
        await using var closing = bytes.ConfigureAwait(false);
        await replay.State.AddAsync(bytes, part, isStart, cancellationToken).ConfigureAwait(false);
    }

    private async Task<BackupArchive> OpenAsync(PointFile file, CancellationToken cancellationToken)
    {
        try
        {
            var archive = await BackupArchive.OpenAsync(Path.Combine(folder, file.Name), takesPoint: true, cancellationToken)
                .ConfigureAwait(false);
            return archive.Manifest?.Id == file.Id
                ? archive
                : throw new InvalidDataException($"{file.Name} was replaced meanwhile.");
        }
        catch (Exception error) when (error is RaftStorageException or FileNotFoundException)
        {
            // The schedule may have deleted it meanwhile.
            throw new InvalidDataException($"{file.Name} can no longer be read. {error.Message}", error);
        }
    }

    /// <param name="start">The place of the file with the group's checkpoint.</param>
    private sealed class Replay(string path, int start) : IDisposable
    {
        public PointMerge.Group State { get; } = new(path, start);

        /// <summary>The place of the first file that the state lacks.</summary>
        public int Next { get; set; } = start;

        public string? Problem { get; set; }

        public void Dispose()
        {
            State.Dispose();
            if (Directory.Exists(path))
                HeldFiles.DeleteFolder(path);
        }
    }
}
