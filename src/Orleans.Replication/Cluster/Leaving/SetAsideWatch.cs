using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>Deletes each <see cref="SetAsideFolder"/> that this silo has overtaken, and raises an alarm for the others.</summary>
internal sealed partial class SetAsideWatch(
    IReplicationHost host, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(2);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);
    private readonly Lock _checking = new();
    private volatile string? _problem;
    private bool _hasWarned;

    /// <summary>Names the folders that are kept; null if there are none.</summary>
    public string? Problem => _problem;

    /// <summary>Sets the files of a removed silo aside. Call this before the data folder is used.</summary>
    public void Open()
    {
        SetAsideFolder.CreateIfRemoved(options.Value);
        _problem = Describe([.. SetAsideFolder.FindAll(options.Value.DataDirectory)
            .Select(folder => (folder, "this silo has not caught up with that cluster"))]);
    }

    /// <summary>Runs until no folder is left, or the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        while (_problem is not null)
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            await CheckAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        if (_problem is null)
            return;
        Dictionary<string, ReplicaPosition> applied = [];
        foreach (var group in host.Groups)
        {
            if (group is { IsServing: true, Started: { } replica })
                applied[group.Name] = new(replica.Incarnation, replica.Engine.AppliedIndex);
        }

        var hasJoined = applied.Count == host.Groups.Count;
        await Platform.Current.RunBlockingAsync(() => Check(applied, hasJoined)).WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    private static string? Describe(List<(SetAsideFolder Folder, string Reason)> kept) => kept.Count == 0
        ? null
        : "This silo keeps the files that it had before its removal. They may be the last copy of some data. "
            + string.Join(' ', kept.Select(one => $"'{one.Folder.FullName}' stays, because {one.Reason}."));

    private string? Check(Dictionary<string, ReplicaPosition> applied, bool hasJoined)
    {
        lock (_checking)
        {
            List<(SetAsideFolder, string)> kept = [];
            foreach (var folder in SetAsideFolder.FindAll(options.Value.DataDirectory))
            {
                if (TryDelete(folder, applied) is { } reason)
                    kept.Add((folder, reason));
                else
                    LogDeleted(folder.FullName);
            }

            _problem = Describe(kept);
            if (_problem is { } problem && hasJoined && !_hasWarned)
            {
                _hasWarned = true;
                LogKept(problem);
            }

            return _problem;
        }
    }

    private static string? TryDelete(SetAsideFolder folder, Dictionary<string, ReplicaPosition> applied)
    {
        try
        {
            return folder.TryDelete(applied);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or RaftStorageException)
        {
            return $"it cannot be read or deleted ({error.Message})";
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "This silo has caught up beyond the files that it had before its removal, and has deleted '{Folder}'.")]
    private partial void LogDeleted(string folder);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem} See docs/repair/set-aside.md.")]
    private partial void LogKept(string problem);
}
