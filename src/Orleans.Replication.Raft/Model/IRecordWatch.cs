namespace Orleans.Replication.Raft.Model;

/// <summary>Notifies a caller when a record of this replica, or any record of a table, may have changed. Dispose it to stop watching.</summary>
internal interface IRecordWatch : IDisposable
{
    /// <summary>
    /// Waits until the record may have changed since the watch was created, or since the last wait. Several changes may end only one wait. When the method returns, the change can
    /// be read. Not thread-safe.
    /// </summary>
    /// <exception cref="GroupUnavailableException">The replica went out of service or was stopped.</exception>
    /// <exception cref="OperationCanceledException">The caller cancelled.</exception>
    ValueTask WaitAsync(CancellationToken cancellationToken = default);
}
