using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Makes an ordinary backup of a recovery point. Each group begins with its last checkpoint in the chain, and then gets the log
/// entries of the later files. The memory grows neither with the data nor with the files.
/// </summary>
/// <param name="chain">From <see cref="PointFolder.Choose"/>.</param>
/// <param name="scratch">The folder in which the states of all groups get a <see cref="ScratchSpace"/>.</param>
internal sealed class PointMerge(PointFolder folder, List<PointFile> chain, string scratch) : IDisposable
{
    private readonly ScratchSpace _scratch = new(scratch);
    private readonly Dictionary<string, Group> _groups = [];

    /// <summary>Builds the states.</summary>
    /// <param name="progressed">Receives the bytes of the chain that are done.</param>
    /// <returns>The description of the backup.</returns>
    /// <exception cref="RaftStorageException">A file is damaged, or does not fit the one before it.</exception>
    public async Task<ClusterBackupInfo> ReplayAsync(Action<long> progressed, CancellationToken cancellationToken)
    {
        var cut = await FindStartsAsync(cancellationToken).ConfigureAwait(false);
        var done = 0L;
        foreach (var (place, file) in chain.Index())
        {
            var (archive, read) = (await OpenAsync(file, cancellationToken).ConfigureAwait(false), done);
            foreach (var part in archive.Manifest!.Groups)
            {
                if (!_groups.TryGetValue(part.Name, out var group) || place < group.Start)
                    continue;
                var bytes = archive.OpenGroup(part.Name, count => progressed(read += count));
                await using var closing = bytes.ConfigureAwait(false);
                try
                {
                    await group.AddAsync(bytes, part, isStart: place == group.Start, cancellationToken).ConfigureAwait(false);
                }
                catch (Exception error) when (error is InvalidDataException or LogFormatException or EndOfStreamException)
                {
                    throw folder.RefuseDamaged(file, $"Group '{part.Name}': {error.Message}");
                }
            }

            progressed(done += file.Bytes);
        }

        return cut with { Id = Guid.NewGuid().ToString("N"), Groups = [.. cut.Groups.Select(part => _groups[part.Name].Seal())] };
    }

    /// <summary>Writes the backup. Deletes each state when it is written, so that its space returns.</summary>
    /// <param name="progressed">Receives the bytes that are done.</param>
    public async Task WriteAsync(
        ClusterBackupInfo cut, Stream destination, Action<long> progressed, CancellationToken cancellationToken)
    {
        await BackupArchive.WriteHeaderAsync(destination, cut, cancellationToken).ConfigureAwait(false);
        var done = 0L;
        foreach (var group in cut.Groups.Select(part => _groups[part.Name]))
        {
            using var writer = new BackupWriter(destination) { Progressed = count => progressed(done += count) };
            await writer.WriteAsync(group.Info!, group.Sealed, cancellationToken).ConfigureAwait(false);
            HeldFiles.DeleteFolder(group.Sealed);
        }
    }

    public void Dispose()
    {
        foreach (var group in _groups.Values)
            group.Dispose();
        _scratch.Dispose();
    }

    /// <summary>Finds the last checkpoint of each group, and returns the cut of the last file.</summary>
    private async Task<ClusterBackupInfo> FindStartsAsync(CancellationToken cancellationToken)
    {
        var cut = (await OpenAsync(chain[^1], cancellationToken).ConfigureAwait(false)).Manifest!;
        var open = cut.Groups.Select(part => part.Name).ToHashSet();
        for (var place = chain.Count - 1; open.Count > 0; place--)
        {
            var archive = await OpenAsync(chain[place], cancellationToken).ConfigureAwait(false);
            if (open.Except(archive.Groups).FirstOrDefault() is { } missing)
                throw folder.RefuseDamaged(
                    chain[place + 1], $"It continues group '{missing}', which the previous file lacks.");
            foreach (var name in open.Except(archive.Point?.Continued ?? []).ToList())
            {
                // The name is short, because RocksDB cannot open a path of more than 259 characters on Windows.
                _groups[name] = new(Path.Combine(_scratch.Location, $"{_groups.Count}"), place);
                open.Remove(name);
            }
        }

        return cut;
    }

    private async Task<BackupArchive> OpenAsync(PointFile file, CancellationToken cancellationToken) =>
        await BackupArchive.OpenAsync(Path.Combine(folder.Path, file.Name), takesPoint: true, cancellationToken)
            .ConfigureAwait(false)
            is var archive && archive.Manifest?.Id == file.Id
            ? archive
            : throw folder.RefuseDamaged(file, "It was replaced meanwhile.");

    /// <param name="start">The place of the file with its checkpoint in the chain.</param>
    internal sealed class Group(string folder, int start) : IDisposable
    {
        private LogReplay? _replay;

        public int Start => start;

        /// <summary>Describes the state so far.</summary>
        public RaftBackupInfo? Info { get; private set; }

        public string Sealed => Path.Combine(folder, "sealed");

        private string State => Path.Combine(folder, "state");

        /// <exception cref="InvalidDataException">The part is damaged, or does not follow the state.</exception>
        public async Task AddAsync(Stream bytes, ClusterBackupGroup part, bool isStart, CancellationToken cancellationToken)
        {
            var target = isStart ? LogReplay.DatabaseIn(State) : folder;
            PrivateFile.CreateFolder(target);
            var found = isStart
                ? (await BackupArchive.UnpackPartAsync(bytes, part, target, cancellationToken)
                    .ConfigureAwait(false)).Verification
                : await BackupArchive.UnpackEntriesAsync(bytes, part, target, cancellationToken).ConfigureAwait(false);
            if (!found.IsWhole)
                throw new InvalidDataException(string.Join(' ', found.Problems));
            if (!isStart && Info!.Incarnation != part.Incarnation)
                throw new InvalidDataException("It is of another incarnation than the previous file.");
            Info = found.Backup!;
            if (!isStart)
                LogExcerpt.Apply(folder, _replay ??= new(part.Name, State), Info, cancellationToken);
        }

        /// <inheritdoc cref="LogReplay.Pin"/>
        public StateMachine.PinnedState Pin()
        {
            _replay ??= new(Info!.Group, State);
            return _replay.Pin();
        }

        /// <summary>Leaves the result in <see cref="Sealed"/>.</summary>
        public ClusterBackupGroup Seal()
        {
            if (_replay is null)
                Renames.Move(LogReplay.DatabaseIn(State), Sealed);
            _replay?.Checkpoint(Sealed);
            Dispose();
            HeldFiles.DeleteFolder(State);
            return ClusterBackupGroup.Of(Info!, BackupWriter.Measure(Info!, Sealed));
        }

        public void Dispose() => Interlocked.Exchange(ref _replay, null)?.Dispose();
    }
}
