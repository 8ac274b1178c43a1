using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Sites;

/// <summary>Decides whether a silo with <see cref="RaftReplicationOptions.Standby"/> can be one.</summary>
internal sealed partial class StandbyRole(
    IReplicationHost host, KnownSets sets, IOptions<RaftReplicationOptions> options, ILoggerFactory loggers)
{
    private const string Option = $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Standby)}";

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);

    /// <summary>Switches the option off for a folder that <c>recover</c> has made the only voter.</summary>
    public static void EndAfterRecovery(RaftReplicationOptions value)
    {
        if (value.Standby && GroupFolder.WasRecovered(value.DataDirectory ?? string.Empty, ReplicationGroups.Default))
            (value.Standby, value.WasStandby) = (false, true);
    }

    /// <summary>Checks a silo that has caught up, or has waited for that in vain.</summary>
    /// <exception cref="ReplicationConfigurationException">The silo cannot be a standby.</exception>
    public void RequireAllowed()
    {
        if (options.Value.WasStandby)
            LogRecovered();
        if (!options.Value.Standby)
            return;
        if (options.Value.StandbyJoinsOrleans)
            LogJoinsOrleans();
        if (host.Groups.FirstOrDefault(group => !sets.IsShard(group.Name) && Votes(group)) is { } voting)
        {
            throw new ReplicationConfigurationException(
                $"{Option} is set, but this silo is a voter of group '{voting.Name}'. Remove the setting. To make this machine "
                + "a standby, run 'orleans-replication members remove' for it, and start it with an empty data folder.");
        }
    }

    private static bool Votes(RaftGroup group) => group.Role is RaftRole.Follower or RaftRole.Candidate or RaftRole.Leader;

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The cluster was recovered from this silo, so it is no longer a standby. It votes and runs grains. Remove its setting Standby.")]
    private partial void LogRecovered();

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "This standby has a share of Orleans' directory, reminders and stream queues. If its link fails, calls on the main "
        + "site fail or wait until it is declared dead. Set StandbyJoinsOrleans to false, unless it must call grains.")]
    private partial void LogJoinsOrleans();
}
