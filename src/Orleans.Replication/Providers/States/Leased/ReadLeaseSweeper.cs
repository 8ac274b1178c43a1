using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Leased;

/// <summary>
/// Ends the read leases that no reader has kept for one <see cref="Interval"/>, in the groups that this silo leads. So a
/// lease goes when its state is no longer read, and when a new build has removed or shortened it.
/// </summary>
internal sealed partial class ReadLeaseSweeper(
    IReplicationHost host, LifecycleLoops loops, [SiloClock] TimeProvider time, ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(15);

    /// <summary>The leases that are read at once. They wait together, and other writes pass between the pages.</summary>
    private const int PageRecords = 512;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReadLeases);

    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, "sweep of read leases", ServiceLifecycleStage.Active, RunAsync);

    private static List<(byte[] Key, long KeptAt)> ReadPage(RaftGroup group, byte[] first) =>
    [
        .. group.GetReader(ReadLeaseTable.TableName).ScanRange(first, null).Take(PageRecords)
            .Select(row => (row.Key.ToArray(), ReadLease.Decode(row.Value.Value).KeptAt)),
    ];

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        // Each group has a task of its own, so that a slow group does not delay the others.
        Dictionary<RaftGroup, (long Version, Task Sweep)> last = [];
        try
        {
            while (true)
            {
                await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
                var before = last;
                last = before.Where(group => !group.Value.Sweep.IsCompleted).ToDictionary();
                await Task.WhenAll(before.Values.Select(group => group.Sweep).Where(sweep => sweep.IsCompleted))
                    .ConfigureAwait(false);
                foreach (var group in host.Groups.Where(group => !last.ContainsKey(group)))
                {
                    var sweep = group.Role == RaftRole.Leader && before.TryGetValue(group, out var known)
                        ? SweepAsync(group, known.Version, cancellationToken)
                        : Task.CompletedTask;
                    last[group] = (LocalGroupClient.AppliedVersionOf(group).Number, sweep);
                }
            }
        }
        finally
        {
            await Task.WhenAll(last.Values.Select(group => group.Sweep)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Ends the leases that were last kept up to a version.</summary>
    private async Task SweepAsync(RaftGroup group, long version, CancellationToken cancellationToken)
    {
        try
        {
            for (byte[] first = []; group.Role == RaftRole.Leader
                && ReadPage(group, first) is [.., var last] page; first = [.. last.Key, 0])
            {
                var unused = page.Where(lease => lease.KeptAt <= version
                    && FenceTable.Of(group)?.FindReason(ReadLeaseTable.TableName, lease.Key) is null);
                await Task.WhenAll(unused.Select(lease => EndAsync(group, lease.Key, lease.KeptAt, cancellationToken)))
                    .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
                cancellationToken.ThrowIfCancellationRequested();
            }
        }
        catch (Exception error) when (error is RaftException or ReplicationException or IOException or ObjectDisposedException)
        {
            LogDelayed(error, group.Name);
        }
    }

    private async Task EndAsync(RaftGroup group, byte[] key, long keptAt, CancellationToken cancellationToken)
    {
        for (ReadOnlyMemory<byte> ticket = default; ;)
        {
            ticket = (await group.ProposeAsync(ReadLeaseTable.End(key, keptAt, ticket), cancellationToken).ConfigureAwait(
                false)).Payload;
            if (ChangeTicket.Decode(ticket) is not { } announcement)
                return;
            await AnnouncedChange.WaitAsync(announcement, time, cancellationToken).ConfigureAwait(false);
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "The unused read leases of group {Group} will be ended later")]
    private partial void LogDelayed(Exception exception, string group);
}
