using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>
/// Finds out whether the store has lost a file that new recovery points need. With each point, it reads the header of the
/// previous file and of a few older ones. So it walks back to the backup again and again.
/// </summary>
internal sealed class ChainCheck(BackupSettings settings)
{
    private const int OlderFiles = 8;

    /// <summary>The last point that was checked. The walk goes on only with a point that follows it.</summary>
    private string? _point;

    /// <summary>Names the next file of the walk; null if the walk has reached its end.</summary>
    private PointLink? _next;

    /// <summary>An older file that could not be read. A second failure, with the next point, rules out an outage.</summary>
    private string? _suspect;

    /// <summary>Call it after a point was stored, because only then is it known that the store works.</summary>
    /// <param name="after">The chain that the point continues.</param>
    /// <returns>The name of a missing file, or null.</returns>
    public async Task<string?> FindMissingAsync(string point, PointChain after, CancellationToken cancellationToken)
    {
        var previous = await ReadAsync(after.File, cancellationToken).ConfigureAwait(false);
        if (previous?.Id != after.Id)
            return after.File;
        if (_point != after.File || _next is null)
            (_next, _suspect) = (previous.Link, null);
        _point = point;
        for (var step = 0; step < OlderFiles && _next is { Continued.Count: > 0, Previous: var name }; step++)
        {
            var older = await ReadAsync(name, cancellationToken).ConfigureAwait(false);
            if (older?.Id != _next.PreviousId)
                return Interlocked.Exchange(ref _suspect, name) == name ? name : null;
            _next = older.Link;
        }

        // A point with only checkpoints needs no earlier file.
        _next = _next is { Continued.Count: > 0 } ? _next : null;
        return null;
    }

    /// <summary>Tries twice, because a file that seems to be missing costs a full backup.</summary>
    private async Task<StoredHeader?> ReadAsync(string name, CancellationToken cancellationToken)
    {
        var header = await BackupTaker.ReadHeaderAsync(settings.Store!, name, cancellationToken).ConfigureAwait(false);
        return header?.Id is null
            ? await BackupTaker.ReadHeaderAsync(settings.Store!, name, cancellationToken).ConfigureAwait(false)
            : header;
    }
}
