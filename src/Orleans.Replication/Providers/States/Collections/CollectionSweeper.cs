using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>
/// Frees the space of expired, cleared and trimmed items in the groups that this silo leads. Each command deletes only a few records,
/// so other writes pass between them. A group without such items gets no command.
/// </summary>
internal sealed partial class CollectionSweeper(
    IReplicationHost host, LifecycleLoops loops, [SiloClock] TimeProvider time, ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    private const int MaxKeyBytesInCommand = 16 << 10;
    private const int CommandsAtOnce = 16;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>The delay after a refusal, for example by a fence.</summary>
    private static readonly TimeSpan RefusedDelay = TimeSpan.FromSeconds(30);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Collections);

    /// <summary>Creates the command that frees space in a collection.</summary>
    public static Command Sweep(byte[] header, int maxCommandBytes) => CollectionClient.ToCommand(
        header, origin: [], CollectionClient.Begin(CollectionRequest.Sweep).Int64(Math.Min(MaxKeyBytesInCommand, maxCommandBytes / 4)));

    public void Participate(ISiloLifecycle lifecycle) => loops.Subscribe(lifecycle, "sweep of collections", ServiceLifecycleStage.Active, RunAsync);

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        // Each group has a task of its own, so that a slow group does not delay the others.
        var sweeps = new Dictionary<RaftGroup, Task>();
        try
        {
            while (true)
            {
                await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
                foreach (var (group, ended) in sweeps.Where(sweep => sweep.Value.IsCompleted).ToList())
                {
                    sweeps.Remove(group);
                    await ended.ConfigureAwait(false);
                }

                foreach (var group in host.Groups.Where(group => group.Role == RaftRole.Leader && !sweeps.ContainsKey(group)))
                {
                    if (group.Tables.OfType<CollectionsTable>().FirstOrDefault()?.Due is { } due && due.HasWork(Now(group)))
                        sweeps.Add(group, SweepAsync(group, due, cancellationToken));
                }
            }
        }
        finally
        {
            await Task.WhenAll(sweeps.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task SweepAsync(RaftGroup group, DueCollections due, CancellationToken cancellationToken)
    {
        try
        {
            // A collection that has more to delete is due at once. All others wait for the next round.
            due.Search(group.GetReader(ICollectionsTable.TableName), Now(group));
            for (var headers = due.Take(Now(group)); headers.Count > 0; headers = due.Take(Now(group) - Interval.Ticks))
            {
                var results = new List<bool>();
                foreach (var some in headers.Chunk(CommandsAtOnce))
                    results.AddRange(await Task.WhenAll(some.Select(header => SweepAsync(group, due, header, cancellationToken)))
                        .ConfigureAwait(false));
                if (!results.Contains(true))
                    return;
            }
        }
        catch (Exception error) when (error is RaftException or ObjectDisposedException)
        {
            LogDelayed(error, group.Name);
        }
    }

    /// <returns>True if the collection has more to delete now.</returns>
    private async Task<bool> SweepAsync(RaftGroup group, DueCollections due, byte[] header, CancellationToken cancellationToken)
    {
        var next = SweepTime.AtOnce;
        try
        {
            if (group.Role != RaftRole.Leader)
                return false;
            var result = await group.ProposeAsync(Sweep(header, group.Settings.MaxCommandBytes), cancellationToken).ConfigureAwait(false);
            next = result.Status == CommandStatus.Ok ? FieldReader.Body(result.Payload).Int64() : throw Rejection.Decode(result.Payload);
            return next == SweepTime.AtOnce;
        }
        catch (Exception error) when (error is RaftException or ReplicationException or ArgumentException or ObjectDisposedException)
        {
            LogDelayed(error, group.Name);
            next = Now(group) + (error is GroupUnavailableException or OutcomeUnknownException ? Interval : RefusedDelay).Ticks;
            return false;
        }
        finally
        {
            due.Add(header, next, Now(group));
        }
    }

    /// <summary>The group's time stands still between commands, so this silo's clock decides when to ask.</summary>
    private long Now(RaftGroup group) => Math.Max(time.GetUtcNow().UtcTicks, group.Replica?.State.Position.Time.UtcTicks ?? 0);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The space of removed items in group {Group} will be freed later")]
    private partial void LogDelayed(Exception exception, string group);
}
