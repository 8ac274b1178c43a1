using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups;

/// <summary>Waits for the records of a scan with <see cref="RecordScan.WaitSeconds"/>.</summary>
internal static class RecordWait
{
    /// <summary>Limits how long a caller can keep a stream and a replica.</summary>
    public const int MaxSeconds = 10;

    /// <summary>Waits at most one second until the replica has a record in one of the ranges.</summary>
    /// <returns>False if the second has passed. True also if the replica has failed: the scan then reports that.</returns>
    public static async Task<bool> TryAsync(RaftGroup group, RecordScan scan, CancellationToken cancellationToken)
    {
        using var second = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        second.CancelAfter(TimeSpan.FromSeconds(1));
        try
        {
            using var watch = group.WatchTable(scan.Table);
            while (!scan.Ranges.Any(range => group.GetReader(scan.Table).ScanRange(range.First, range.End).Any()))
                await watch.WaitAsync(second.Token).ConfigureAwait(false);
            return true;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return false;
        }
        catch (Exception error) when (error is RaftException or IOException or ObjectDisposedException)
        {
            return true;
        }
    }
}
