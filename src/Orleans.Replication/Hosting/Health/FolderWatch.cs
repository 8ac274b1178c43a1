using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Raises an alarm while the data folder, or the folder of a group, no longer has the files that this silo has open. Writes to
/// open files still succeed then, so nothing else fails at first. The silo is not stopped: it may have the last copy of the data.
/// </summary>
internal sealed partial class FolderWatch(
    ILocalReplicas host, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, LifecycleLoops loops,
    ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>The time between two checks.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private const int MaxNamedGroups = 8;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.FolderWatch);
    private List<RaftGroup> _lostGroups = [];
    private volatile string? _problem;

    /// <summary>Names the folders that are gone; null if all are in place.</summary>
    public string? Problem => _problem;

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<FolderWatch>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<FolderWatch>());
    }

    /// <summary>Starts after the groups have opened, and stops before they close.</summary>
    public void Participate(ISiloLifecycle observer) =>
        loops.Subscribe(observer, nameof(FolderWatch), ReplicationStages.AfterHost, RunAsync);

    /// <summary>Checks the folders once. Calls must not overlap.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        // A disk that hangs must block neither the thread pool, nor the stop of the silo.
        var problem = await Platform.Current.RunBlockingAsync(FindProblem).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (problem is not null && problem != _problem)
            LogLost(problem);
        else if (problem is null && _problem is not null)
            LogEnded();
        _problem = problem;
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        using var meter = new Meter("Orleans.Replication");
        meter.CreateObservableGauge(
            "orleans.replication.folder.lost", () => Problem is null ? 0 : 1, "{folder}",
            "1 while the data folder of this silo, or the folder of a group, is gone, else 0.");
        using var timer = new PeriodicTimer(Interval, time);
        while (await timer.WaitForNextTickAsync(cancellationToken).ConfigureAwait(false))
            await CheckAsync(cancellationToken).ConfigureAwait(false);
    }

    private string? FindProblem()
    {
        // A replica without its folder fails sooner or later, and is closed. That must not end the alarm.
        _lostGroups = [.. host.Groups.Where(group => group.Started?.IsFolderLost() ?? _lostGroups.Contains(group))];
        var isLogLost = host.FolderLock is { } locked && GroupFolder.IsLost(locked);
        if (!isLogLost && _lostGroups.Count == 0)
            return null;

        var data = Path.GetFullPath(options.Value.DataDirectory);
        var names = string.Join(", ", _lostGroups.Take(MaxNamedGroups).Select(group => $"'{group.Name}'"));
        var more = _lostGroups.Count > MaxNamedGroups ? $" and {_lostGroups.Count - MaxNamedGroups} more" : "";
        var subject = !isLogLost ? $"The folder of group {names}{more} in '{data}'"
            : _lostGroups.Count == 0 ? $"The folder 'log' in '{data}'"
            : $"The data folder '{data}'";
        return $"{subject} was deleted, emptied, moved or replaced while this silo runs. The silo may still acknowledge writes, "
            + "but a restart will not find them there.";
    }

    [LoggerMessage(
        Level = LogLevel.Error,
        Message = "{Problem} Do not restart it before you have read docs/repair/alarms.md#the-data-folder-is-gone.")]
    private partial void LogLost(string problem);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The data folder has the files of all replicas of this silo again.")]
    private partial void LogEnded();
}
