using System.Runtime.CompilerServices;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>
/// Opens the entries at one file of a folder after another. A backup may lie between two points of another chain, so a
/// chain stays open until its last file.
/// </summary>
/// <param name="files">The files that will be opened.</param>
internal sealed class PointReaders(PointFolder folder, IEnumerable<PointFile> files, string? scratch) : IDisposable
{
    private readonly Dictionary<string, PointFile> _byName = folder.Files.ToDictionary(file => file.Name);
    private readonly HashSet<string> _continued =
        [.. files.Where(file => file is { NeedsPrevious: true, Gap: null }).Select(file => file.Previous!.Value.Name)];

    /// <summary>The open chains, by the name of their current file.</summary>
    private readonly Dictionary<string, PointWalk> _walks = [];

    /// <param name="file">A file without a gap.</param>
    /// <returns>A reader that is valid until the next call.</returns>
    /// <exception cref="InvalidDataException">A file is damaged. The reader throws this too.</exception>
    public async Task<EntryReader> OpenAsync(PointFile file, CancellationToken cancellationToken)
    {
        foreach (var ended in _walks.Keys.Where(name => !_continued.Contains(name)).ToList())
        {
            _walks[ended].Dispose();
            _walks.Remove(ended);
        }

        var walk = await WalkToAsync(file, cancellationToken).ConfigureAwait(false);
        using var state = await walk.PinAsync(ReplicationGroups.Default, cancellationToken).ConfigureAwait(false);
        var map = DataMap.Of(CatalogTable.Read(state.Table(CatalogTable.TableName)));
        return new(map, (group, scan, stop) => ScanAsync(walk, group, scan, stop));
    }

    public void Dispose()
    {
        foreach (var walk in _walks.Values)
            walk.Dispose();
    }

    private static async IAsyncEnumerable<RecordPage> ScanAsync(
        PointWalk walk, string group, RecordScan scan, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using var state = await walk.PinAsync(group, cancellationToken).ConfigureAwait(false);
        foreach (var page in scan.Read(state))
        {
            cancellationToken.ThrowIfCancellationRequested();
            yield return page;
        }
    }

    private async Task<PointWalk> WalkToAsync(PointFile file, CancellationToken cancellationToken)
    {
        PointWalk? walk = null;
        var ahead = new Stack<PointFile>([file]);
        while (ahead.Peek() is { NeedsPrevious: true, Previous: { } previous } && !_walks.Remove(previous.Name, out walk))
            ahead.Push(_byName[previous.Name]);
        walk ??= new(folder.Path, scratch);
        try
        {
            foreach (var next in ahead)
                await walk.AdvanceAsync(next, cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            walk.Dispose();
            throw;
        }

        _walks.Add(file.Name, walk);
        return walk;
    }
}
