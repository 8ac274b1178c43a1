using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>
/// Makes Orleans refresh its view of the cluster as soon as this silo's replica has a new version of the membership table. A silo without a replica receives changes by gossip, or when it next reads
/// the table.
/// </summary>
internal sealed partial class TableNews(
    IClusterMembershipService membership,
    IOptions<ClusterOptions> cluster,
    IOptions<RaftClusteringOptions> options,
    [SiloClock] TimeProvider time,
    LifecycleLoops loops,
    ILoggerFactory loggers,
    IReplicationHost? host = null) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.TableNews);
    private readonly MembershipKeys _keys = new(cluster.Value.ClusterId);

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle observer)
    {
        ArgumentNullException.ThrowIfNull(observer);
        if (host is not null)
            loops.Subscribe(observer, nameof(TableNews), ReplicationStages.BeforeJoin, RunAsync);
    }

    [SuppressMessage("Design", "CA1031", Justification = "The runtime also reads the table periodically. A replica that is out of service may recover.")]
    private async Task RunAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            try
            {
                await FollowAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (!cancellationToken.IsCancellationRequested)
            {
                LogInterrupted(error);
            }

            await Task.Delay(RetryDelay, time, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task FollowAsync(CancellationToken cancellationToken)
    {
        var group = host!.GetGroup(options.Value.Group);
        using var watch = group.WatchRecord(MembershipStateTable.TableName, _keys.Version);
        while (true)
        {
            // Heartbeats do not change the version.
            if (MembershipStateTable.ReadVersion(_keys, group.GetReader(MembershipStateTable.TableName)) is > 0 and var version)
                await membership.Refresh(new MembershipVersion(version), cancellationToken).ConfigureAwait(false);
            await watch.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Cannot watch the membership table. Retrying.")]
    private partial void LogInterrupted(Exception exception);
}
