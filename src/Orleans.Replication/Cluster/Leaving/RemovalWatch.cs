using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>
/// Stops the application when its silo was removed from the group <c>default</c>. The silo can neither read nor write any
/// more, but Orleans would still send calls to it.
/// </summary>
internal sealed partial class RemovalWatch(
    IReplicationHost host, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers,
    IHostApplicationLifetime? application = null)
{
    /// <summary>Also the time in which the silo answers the request that has removed it.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A silo that starts as a removed one may have been added again. The leader gets this time to contact it.</summary>
    private static readonly TimeSpan ShortestTimeToReturn = TimeSpan.FromSeconds(30);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);

    /// <summary>Runs until the silo is removed, or until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var group = host.GetGroup(ReplicationGroups.Default);
        var limit = options.Value.CatchUpTimeout > ShortestTimeToReturn ? options.Value.CatchUpTimeout : ShortestTimeToReturn;
        var (memberAt, applied) = (time.GetTimestamp(), 0L);
        long now;
        do
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);

            // One reading for the whole round, so that a pause of this thread does not count as time outside of the group.
            now = time.GetTimestamp();
            var engine = group.Started?.Engine;

            // A silo that was added again passes its earlier removal while it catches up.
            if (engine is not { IsAdmitted: true } || !group.HasLeft || engine.AppliedIndex != applied)
                (memberAt, applied) = (now, engine?.AppliedIndex ?? 0);
            if (engine is { Staleness: not null, Leader: not null } && group.IsServing && engine.AppliedIndex == engine.CommitIndex)
                limit = Interval;
        }
        while (time.GetElapsedTime(memberAt, now) <= limit);
        LogRemoved(host.PeerId);
        application?.StopApplication();
    }

    [LoggerMessage(Level = LogLevel.Error, Message =
        "This silo ({PeerId}) was removed from the cluster, so its application stops. To use the machine again, start it with an "
        + "empty data folder.")]
    private partial void LogRemoved(string peerId);
}
