using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>
/// Fills the data folder of a new silo from the backup in <see cref="RaftReplicationOptions.RestoreFrom"/>, or from the one
/// that the command <c>restore</c> has left. Runs before the groups open, by the <see cref="RestoreRules"/>.
/// </summary>
internal sealed partial class FoundingRestore(
    ISiloTransport transport,
    SiloDiscovery discovery,
    IOptions<RaftReplicationOptions> options,
    IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers,
    IBackupStore? store = null)
{
    private const string Fetching = "This silo fetches its backup from the store.";

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan FetchPause = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan TimeBeforeLogging = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan LoggingInterval = TimeSpan.FromMinutes(1);

    /// <summary>A silo that is not a founder counts as gone after this time without a connection or a report. The others take its share.</summary>
    private static readonly TimeSpan PresenceTimeout = TimeSpan.FromMinutes(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Restore);
    private readonly RestoreFiles _files = new(options.Value.DataDirectory);
    private readonly RpcToken _secret = options.Value.ClusterSecrets();
    private readonly RequestTimeouts<string> _timeouts = new(TimeSpan.FromSeconds(5), time);
    private readonly ConcurrentDictionary<string, (RestoreReport Report, long At)> _callers = new();

    /// <summary>What this silo has on disk. Never changed, only replaced.</summary>
    private volatile RestoreProgress? _progress;
    private volatile GivenBackup? _backup;

    /// <summary>The path or the address of the backup while a restore is due; null otherwise.</summary>
    private volatile string? _path;

    private string ClusterId => options.Value.ClusterId ?? cluster.Value.ClusterId;

    /// <remarks>The folder of a single voter is a member as soon as it is restored, but the plan may still change.</remarks>
    private RestoreReport Report => _progress is var progress && progress is { IsStarted: false }
        ? new() { Backup = _backup?.Id ?? string.Empty, Progress = progress }
        : new() { Backup = _backup?.Id ?? string.Empty, Progress = progress, Cluster = _files.ReadCluster() };

    /// <summary>Reads the data folder. Call this before the transport starts.</summary>
    /// <returns>True if <see cref="RunAsync"/> must run before the groups open.</returns>
    /// <exception cref="ReplicationConfigurationException">A restore was interrupted, and cannot go on.</exception>
    public bool Open()
    {
        if (File.Exists(_files.Unfinished))
            throw new ReplicationConfigurationException("The command 'orleans-replication restore' was interrupted on this silo. Repeat it.");
        PartialRestore.RequireAllGroups(options.Value);
        _progress = _files.ReadProgress();
        _files.Delete(_files.Download);
        var path = File.Exists(_files.Backup) ? _files.Backup
            : string.IsNullOrWhiteSpace(options.Value.RestoreFrom) ? null
            : BackupAddress.Is(options.Value.RestoreFrom) ? SettingText.Clean(options.Value.RestoreFrom)
            : TypedPath.Resolve(options.Value.RestoreFrom);
        if (_progress is { IsStarted: false })
        {
            _path = path ?? throw new ReplicationConfigurationException(
                $"The restore of this silo is not finished, and {nameof(RaftReplicationOptions.RestoreFrom)} is no longer set. Set it "
                + "again. To start without the backup, empty the data folder.");
            return true;
        }

        var incarnation = _files.ReadCluster();
        var isMember = incarnation.Length > 0;
        if (isMember && path is not null && !GivenBackup.HasFounded(incarnation, id: null, options.Value.RestoreFrom))
            LogIgnored(path);
        if (isMember)
            _files.Delete(_files.Plan);
        if (isMember || GroupFolder.FindRestored(options.Value.DataDirectory, ReplicationGroups.Default) is not null)
            _files.Delete(_files.Backup);
        else if (options.Value is { JoinAddresses.Count: 0, Standby: false })
            _path = path;
        return _path is not null;
    }

    /// <summary>Stores the report of another silo, and returns that of this one.</summary>
    public RestoreReport Exchange(string peer, RestoreReport report)
    {
        if (_path is not null)
            _callers[peer] = (report, time.GetTimestamp());
        return Report;
    }

    /// <summary>Waits until this silo has its share of the backup and may open its groups, or has found its cluster.</summary>
    /// <param name="peers">The founders. If this silo is not one of them, the list may have further silos.</param>
    /// <param name="cancellationToken">Gives up. The next start continues.</param>
    /// <exception cref="ReplicationConfigurationException">The backup cannot be used, or another cluster has this name.</exception>
    public async Task RunAsync(IReadOnlyCollection<string> peers, CancellationToken cancellationToken)
    {
        var founders = peers.Contains(transport.PeerId) ? peers.Order(StringComparer.Ordinal).ToList() : [];
        var (began, reason, loggedAt) = (time.GetTimestamp(), string.Empty, 0L);
        var (share, download) = (new Share(), new Share());
        var unfetched = BackupAddress.Is(_path!) ? Fetching : null;
        if (unfetched is not null)
        {
            download.Start(async stop =>
            {
                // Only a founder ends with a failure. The others would wait for this silo for good.
                while ((unfetched = await FetchAsync(_path!, stop).ConfigureAwait(false)) is not null)
                    await Task.Delay(FetchPause, time, stop).ConfigureAwait(false);
            });
        }

        try
        {
            for (; ; await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false))
            {
                var problem = Volatile.Read(ref unfetched) ?? await OpenBackupAsync(cancellationToken).ConfigureAwait(false);
                if (await share.IsDoneAsync().ConfigureAwait(false))
                    Save(new() { Plan = _progress!.Plan, IsDone = true });
                var facts = await AskAllAsync(peers, founders, began, cancellationToken).ConfigureAwait(false);
                var step = RestoreRules.Next(transport.PeerId, Report, facts);
                if (founders.Count > 0 && _progress is null && step.Action != RestoreAction.Found
                    && FoundingGate.FindReasonToWait(options.Value) is { } refusal)
                {
                    step = new(RestoreAction.Wait, refusal);
                }

                if (step.Action != RestoreAction.Wait)
                    await share.StopAsync().ConfigureAwait(false);
                if (Take(step, founders, problem))
                    break;
                if (_progress is { IsDone: false, Plan: var plan } && _backup is { } backup && backup.Id == plan.Backup)
                    share.Start(stop => RestoreShareAsync(backup, plan, stop));
                var text = $"{problem} {step.Reason}".Trim();
                if (text.Length > 0 && time.GetElapsedTime(began) > TimeBeforeLogging
                    && (text != reason || time.GetElapsedTime(loggedAt) > LoggingInterval))
                {
                    (reason, loggedAt) = (text, time.GetTimestamp());
                    discovery.WaitsFor = text;
                    LogWaiting(text);
                }
            }
        }
        finally
        {
            await Task.WhenAll(share.StopAsync(), download.StopAsync()).ConfigureAwait(false);
            _files.Delete(_files.Download);
        }

        _path = null;
        discovery.WaitsFor = null;
        _callers.Clear();
        _files.Delete(_files.Backup);
    }

    /// <returns>True if the groups may open.</returns>
    private bool Take(RestoreStep step, List<string> founders, string? problem)
    {
        switch (step.Action)
        {
            case RestoreAction.Plan or RestoreAction.Adopt:
                var plan = step.Plan ?? _backup!.Plan(options.Value, founders, step.Silos, time.GetUtcNow());
                GiveUpPlan();
                Save(new() { Plan = plan });
                LogPlanned(_path!, plan.Silos.Count, plan.Incarnation);
                return false;
            case RestoreAction.Start:
                Save(new() { Plan = _progress!.Plan, IsDone = true, IsStarted = true });
                return true;
            case RestoreAction.Found:
                Join(step.Cluster.Silo, step.Cluster.Incarnation);
                return true;
            case RestoreAction.Fail when problem != Fetching:
                throw new ReplicationConfigurationException($"No cluster was founded. {problem}");
            default:
                return false;
        }
    }

    private void Join(string silo, string incarnation)
    {
        if (_progress?.Plan.Incarnation != incarnation)
        {
            var isOwn = GivenBackup.HasFounded(incarnation, _backup?.Id, _path == _files.Backup ? null : options.Value.RestoreFrom);
            GiveUpPlan();
            if (!isOwn)
            {
                // Otherwise, this silo would look for that cluster after it was stopped.
                _files.Delete(_files.Plan);
                discovery.ForgetFounders();
                throw new ReplicationConfigurationException(
                    $"The backup '{_path}' was not restored, because silo {silo} has the data of a cluster with the name '{ClusterId}' "
                    + $"(incarnation {incarnation}). To replace that cluster, stop all its silos first. For a copy, use another Discovery "
                    + "or other Peers. To join it, "
                    + (_path == _files.Backup ? "delete that file." : $"remove {nameof(RaftReplicationOptions.RestoreFrom)}."));
            }

            LogJoins(_path!);
        }

        _files.Delete(_files.Plan);
        _progress = null;
    }

    private void GiveUpPlan()
    {
        if (_progress?.Plan is not { } plan)
            return;
        Save(new() { Plan = plan });
        _files.DeleteShareOf(plan);
    }

    private void Save(RestoreProgress progress)
    {
        _files.Write(progress);
        _progress = progress;
    }

    /// <returns>Why the backup cannot be used; null if it can. That is no error if the cluster exists.</returns>
    private async Task<string?> OpenBackupAsync(CancellationToken cancellationToken)
    {
        try
        {
            var file = BackupAddress.Is(_path!) ? _files.Download : _path!;
            _backup ??= await GivenBackup.OpenAsync(file, options.Value, cancellationToken).ConfigureAwait(false);
            return null;
        }
        catch (Exception error) when (error is RaftStorageException or IOException)
        {
            return error.Message;
        }
    }

    /// <remarks>
    /// It runs beside the rules, so a silo whose cluster exists joins at once, also if the backup has expired.
    /// </remarks>
    /// <returns>Why the backup was not fetched; null if it was.</returns>
    private async Task<string?> FetchAsync(string address, CancellationToken cancellationToken)
    {
        try
        {
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            await BackupAddress.FetchAsync(address, store, _files.Download, cancellationToken).ConfigureAwait(false);
            return null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return $"The backup '{address}' cannot be fetched. {error.Message}";
        }
    }

    private async Task RestoreShareAsync(GivenBackup backup, RestorePlan plan, CancellationToken cancellationToken)
    {
        // This silo must go on reporting meanwhile.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var restore = new ClusterRestore(backup.Archive, plan, options.Value.DataDirectory, transport.PeerId, ClusterId);
        GroupRestore.DeleteWorkFolders(options.Value.DataDirectory);
        var share = restore.Share.ToList();
        foreach (var (i, group) in share.Index().Where(one => !restore.IsDone(one.Item)))
        {
            _files.DeleteIfEmpty(group);
            await restore.RestoreAsync(group, cancellationToken).ConfigureAwait(false);
            LogRestored(group, i + 1, share.Count);
        }
    }

    private async Task<RestoreFacts> AskAllAsync(
        IReadOnlyCollection<string> peers, List<string> founders, long began, CancellationToken cancellationToken)
    {
        var others = peers.Where(peer => peer != transport.PeerId).ToList();
        var answers = await Task.WhenAll(others.Select(peer => AskAsync(peer, cancellationToken))).ConfigureAwait(false);

        // A founder counts only with its answer to this round: since an earlier report, it may have started.
        var reports = _callers.Where(caller => !peers.Contains(caller.Key) && transport.IsConnected(caller.Key))
            .Select(caller => (caller.Key, caller.Value.Report))
            .Concat(others.Zip(answers).Where(answer => answer.Second is not null).Select(answer => (answer.First, answer.Second!)));
        var expected = discovery.RestoringSilos.Where(transport.IsConnected)
            .Concat((_progress?.Plan.Silos ?? []).Where(IsPresent));
        return new(founders, reports.ToDictionary(), [.. expected]);

        bool IsPresent(string silo) => time.GetElapsedTime(_callers.TryGetValue(silo, out var last) ? last.At : began) < PresenceTimeout;
    }

    /// <returns>Null if the silo does not answer.</returns>
    private async Task<RestoreReport?> AskAsync(string peer, CancellationToken cancellationToken)
    {
        try
        {
            return await _timeouts.AskAsync(peer, SendAsync, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or TimeoutException)
        {
            LogSilent(error, peer);
            return null;
        }

        async Task<RestoreReport?> SendAsync(CancellationToken deadline)
        {
            var exchange = await transport.OpenAsync<RestoreReply>(peer, deadline).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
            {
                var hello = new Hello { Version = Hello.CurrentVersion, Cluster = ClusterId };
                var reply = await exchange.AskAsync(_secret, hello, new RestoreRequest { Report = Report }, deadline).ConfigureAwait(false);
                return reply.Failure is { } failure ? throw new IOException(failure.Message) : reply.Report;
            }
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "The backup '{Backup}' is restored on {Silos} silo(s), as incarnation {Incarnation}.")]
    private partial void LogPlanned(string backup, int silos, string incarnation);

    [LoggerMessage(Level = LogLevel.Information, Message = "Restored group '{Group}' ({Number} of {Count} on this silo).")]
    private partial void LogRestored(string group, int number, int count);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "The backup '{Backup}' is not restored again, because its cluster exists. This silo joins it, and gets the current data.")]
    private partial void LogJoins(string backup);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "The backup '{Backup}' is not restored, because this silo has data. To replace the data, stop all silos, and run "
            + "'orleans-replication restore --replace' on each, or give each an empty data folder.")]
    private partial void LogIgnored(string backup);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Reason}")]
    private partial void LogWaiting(string reason);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Silo {Peer} did not report about the restore.")]
    private partial void LogSilent(Exception exception, string peer);

    /// <summary>The task that restores the share of this silo, or fetches its backup.</summary>
    private sealed class Share
    {
        private (Task Task, CancellationTokenSource Stopping)? _running;

        /// <summary>Does nothing if the task runs already.</summary>
        public void Start(Func<CancellationToken, Task> restore)
        {
            if (_running is not null)
                return;
            var stopping = new CancellationTokenSource();
            _running = (restore(stopping.Token), stopping);
        }

        /// <summary>Returns true once, after the task has ended. Throws its error.</summary>
        public async Task<bool> IsDoneAsync()
        {
            if (_running is not { Task: { IsCompleted: true } task })
                return false;
            await StopAsync().ConfigureAwait(false);
            await task.ConfigureAwait(false);
            return true;
        }

        public async Task StopAsync()
        {
            if (_running is not var (task, stopping))
                return;
            _running = null;
            await stopping.CancelAsync().ConfigureAwait(false);
            await task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            stopping.Dispose();
        }
    }
}
