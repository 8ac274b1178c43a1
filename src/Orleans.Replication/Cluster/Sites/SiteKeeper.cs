using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Sites;

/// <summary>Writes the record of this silo to the <see cref="SiteTable"/>. The leader deletes those of removed silos.</summary>
internal sealed partial class SiteKeeper(
    IReplicationHost host, SiteTable table, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time,
    ILoggerFactory loggers, ILocalSiloDetails? silo = null)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);

    /// <summary>True while the planners would take this silo for another kind than it is.</summary>
    public bool IsPending => table.Current.All.GetValueOrDefault(host.PeerId) != Own;

    private Site Own => new(
        options.Value.ZoneName,
        options.Value.Standby,
        options.Value.StaysOutOfOrleans ? silo?.Name : null);

    private RaftGroup Cluster => host.GetGroup(ReplicationGroups.Default);

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<SiteTable>().AddSingleton<ISpareSilos>(provider => provider.GetRequiredService<SiteTable>());
        services.AddKeyedSingleton<IReplicatedTable>(
            ReplicationGroups.Default, (provider, _) => provider.GetRequiredService<SiteTable>());
        services.AddSingleton<SiteKeeper>();
        services.AddSingleton<SiteAlarms>();
        services.AddSingleton<StandbyRole>();
        services.AddOptions<GrainTypeOptions>().PostConfigure<IOptions<RaftReplicationOptions>, GrainClasses>((types, own, classes) =>
        {
            // Outside Orleans, no grain can be placed here. Its calls should fail with that reason, not for a missing class.
            if (own.Value is { Standby: true, StandbyJoinsOrleans: true })
                classes.Hide(types);
        });
    }

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            await RecordAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Brings the records up to date. Leaves failures to the next call.</summary>
    public async Task RecordAsync(CancellationToken cancellationToken)
    {
        if (Cluster is not { IsServing: true, Started.Engine.Leader: not null } cluster)
            return;
        try
        {
            // The start of a standby with a vote is refused. Its record would make it give up its shards.
            if (IsPending && cluster.IsMember(host.PeerId) && !(Own.IsStandby && cluster.Role != RaftRole.Learner))
                await cluster.ProposeAsync(SiteTable.Write(host.PeerId, Own), cancellationToken).ConfigureAwait(false);
            if (cluster.Leadership is not { } leadership || cluster.LedMembers is not { } members)
                return;
            foreach (var removed in table.Current.All.Keys.Except(members.Select(member => member.Id)))
            {
                await cluster.ProposeAsLeaderAsync(leadership, SiteTable.Write(removed, default), cancellationToken)
                    .ConfigureAwait(false);
            }
        }
        catch (RaftException error)
        {
            LogNotRecorded(error);
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "The zone of a silo could not be recorded. Trying again.")]
    private partial void LogNotRecorded(Exception exception);
}
