using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>What the store shows about the name of the next point.</summary>
/// <param name="IsFree">False also if the store cannot be read.</param>
/// <param name="Unknown">A point that the ledger has not claimed; null if none was found.</param>
internal sealed record NextName(bool IsFree, string? Unknown = null);

/// <summary>
/// Finds the files that the cluster must neither replace nor delete (SAFETY 31). The ledger of an older disk lacks the
/// last files in the store, and only these have the lost writes.
/// </summary>
/// <remarks>
/// A store fails in the same way for an absent file and for an outage. So a file counts as absent only after two failed
/// reads, with a successful request between them. A single outage cannot cause that.
/// </remarks>
internal sealed class ForeignFiles(BackupSettings settings)
{
    /// <summary>Failed attempts leave numbers without a file, so the first unknown point may be further on.</summary>
    private const int NumbersAhead = 8;

    /// <summary>A disk is replaced while its process is down. So each process looks further on only once.</summary>
    private bool _hasLookedAhead;

    /// <param name="ledger">A ledger whose chain can be continued.</param>
    public async Task<NextName> CheckNextAsync(BackupLedger ledger, CancellationToken cancellationToken)
    {
        var name = PointRules.NextName(ledger);
        if (await ReadAsync(name, cancellationToken).ConfigureAwait(false) is not null)
            return new(IsFree: false, name);
        if (await ReadAsync(ledger.Chain.File, cancellationToken).ConfigureAwait(false) is null)
            return new(IsFree: false);
        var numbers = _hasLookedAhead ? 1 : NumbersAhead;
        var unknown = await FindUnclaimedAsync(ledger.Good[^1], numbers, cancellationToken).ConfigureAwait(false);
        _hasLookedAhead |= unknown is null;
        return new(IsFree: unknown is null, unknown);
    }

    /// <summary>True if the name of a failed point has the file of that attempt, or at most an unfinished write.</summary>
    public async Task<bool> MayDeleteAsync(ScheduledBackup point, CancellationToken cancellationToken)
    {
        if (PointRules.IsProbe(point.Name))
            return true;
        var header = await ReadAsync(point.Name, cancellationToken).ConfigureAwait(false);

        // This attempt has found the name free. So a damaged header is its own too.
        if (point.Id.Length > 0)
            return header?.Id is null || header.Id == point.Id;

        // The disk may have been copied during the attempt, which has then succeeded.
        return header is null
            && await ReadAsync(PointFolder.BackupOf(point.Name), cancellationToken).ConfigureAwait(false) is not null
            && await ReadAsync(point.Name, cancellationToken).ConfigureAwait(false) is null;
    }

    /// <summary>
    /// Finds a point of a backup whose end the ledger does not know. That backup has succeeded after the disk was copied.
    /// Throws the error of a store that is down.
    /// </summary>
    public async Task<string?> FindFollowerAsync(ScheduledBackup backup, CancellationToken cancellationToken)
    {
        if (settings.Points is null || backup is not { IsPoint: false, Bytes: 0, Id: "" })
            return null;
        for (var round = 0; round < 2; round++)
        {
            // The store may have no file to read. Deleting an unused name fails only in an outage.
            await settings.Store!.DeleteAsync(PointRules.CreateProbeName(backup.Name), cancellationToken)
                .ConfigureAwait(false);
            if (await ReadAsync(backup.Name, cancellationToken).ConfigureAwait(false) is not null
                && await FindUnclaimedAsync(backup, NumbersAhead, cancellationToken).ConfigureAwait(false) is { } point)
                return point;
        }

        return null;
    }

    private async Task<string?> FindUnclaimedAsync(ScheduledBackup backup, int numbers, CancellationToken cancellationToken)
    {
        foreach (var number in Enumerable.Range(backup.Points + 1, numbers))
        {
            var name = PointFolder.NameOf(backup.Name, number);
            if (await ReadAsync(name, cancellationToken).ConfigureAwait(false) is not null)
                return name;
        }

        return null;
    }

    private Task<StoredHeader?> ReadAsync(string name, CancellationToken cancellationToken) =>
        BackupTaker.ReadHeaderAsync(settings.Store!, name, cancellationToken);
}
