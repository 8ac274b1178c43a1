using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Microsoft.Win32.SafeHandles;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Ends the lease of the former process in this silo's data folder, if the folder's lock proves that its grains have stopped
/// (SAFETY 37). Leaves a <see cref="HolderNote"/>, so that the next process can do the same.
/// </summary>
/// <param name="services">For the replicas, which start after the services are created. A silo may have none.</param>
internal sealed partial class FormerLease(
    ILeaseClient client, IOptions<RaftReplicationOptions> options, ILocalSiloDetails self, IServiceProvider services,
    ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.SiloLease);
    private bool _hasLooked;

    /// <summary>The former process, until its lease is ended.</summary>
    private SiloAddress? _former;

    /// <summary>The lock that this silo's note names; null without a note.</summary>
    private volatile SafeFileHandle? _notedLock;

    /// <summary>
    /// True if the next process may end this silo's lease, which therefore is no longer valid. A host that is disposed without
    /// a stop unlocks its folder while its grains still run. A handle counts as closed before its lock is released.
    /// </summary>
    public bool IsFolderUnlocked => _notedLock is { IsClosed: true };

    /// <summary>Call it before each request for the first lease, one call at a time. A failure is only logged.</summary>
    public async Task TryEndAsync(CancellationToken cancellationToken)
    {
        if (!_hasLooked)
        {
            _hasLooked = true;
            _former = ReplaceNote();
        }

        if (_former is not { } former)
            return;
        Invariant.Holds(!former.Equals(self.SiloAddress), "A starting silo never releases its own lease.");
        try
        {
            // The number of its last lease is unknown. The highest one ends them all.
            var length = options.Value.ActivationLease;
            var request = new LeaseRequest(former, LeaseWish.Release, Number: long.MaxValue, length, Seen: long.MaxValue, Dead: []);
            await client.AskAsync(request, cancellationToken).ConfigureAwait(false);
            _former = null;
            LogEnded(former);
        }
        catch (Exception error) when (error is ReplicationException or TimeoutException)
        {
            LogNotEnded(former, error);
        }
    }

    /// <summary>Removes this silo's note, because it has no lease that the next process would have to end.</summary>
    public void OnReleased()
    {
        // Without the lock, the file may belong to the next process already.
        if (_notedLock is not { IsClosed: false })
            return;
        try
        {
            HeldFiles.Delete(Path.Combine(options.Value.DataDirectory, HolderNote.FileName));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The next process then repeats the release, which does no harm.
        }
    }

    /// <returns>The silo of the former note, if its grains have certainly stopped.</returns>
    private SiloAddress? ReplaceNote()
    {
        if (services.GetService<ILocalReplicas>()?.FolderLock is not { } locked)
            return null;

        // The note is read first. So its writer has held the lock before this process, which still holds it afterwards.
        var folder = options.Value.DataDirectory;
        var note = HolderNote.Read(folder);
        if (Platform.Current.IdentifyLock(locked) is not { } held)
        {
            LogNoProof();
            return null;
        }

        TryWrite(new(held, self.SiloAddress), locked, folder);

        // Two processes that start in the same second have the same address.
        return note is not null && note.IsSupersededBy(held) && !note.Silo.Equals(self.SiloAddress) ? note.Silo : null;
    }

    private void TryWrite(HolderNote note, FileStream locked, string folder)
    {
        try
        {
            _notedLock = locked.SafeFileHandle;
            note.Write(folder);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ObjectDisposedException)
        {
            LogNotWritten(error);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The former process in this data folder, {Silo}, has ended. Its activation lease was released.")]
    private partial void LogEnded(SiloAddress silo);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The activation lease of the former process, {Silo}, was not released.")]
    private partial void LogNotEnded(SiloAddress silo, Exception exception);

    [LoggerMessage(Level = LogLevel.Debug, Message =
        "The lock of the data folder cannot prove the end of a process here. After a kill, grains wait for the activation lease.")]
    private partial void LogNoProof();

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The file '" + HolderNote.FileName + "' was not written. If this silo is killed, its grains wait for its activation lease.")]
    private partial void LogNotWritten(Exception exception);
}
