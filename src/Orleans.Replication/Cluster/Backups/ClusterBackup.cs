using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Backups;

/// <inheritdoc cref="IClusterBackup"/>
/// <remarks>
/// Makes a <see cref="ClusterCut"/>, and tries again if it fails. Nothing is written before it has succeeded. A recovery point
/// gets only one attempt, because each one holds writes, and the next point follows soon.
/// </remarks>
internal sealed partial class ClusterBackup(
    ILocalReplicas host,
    IServedShards shards,
    ISiloTransport transport,
    IOptions<RaftReplicationOptions> options,
    IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time,
    ILogger<IClusterBackup> logger) : IClusterBackup
{
    private const int MaxAttempts = 6;

    /// <summary>The limit of the first hold. It doubles after each hold that has ended early.</summary>
    private static readonly TimeSpan FirstLimit = TimeSpan.FromMilliseconds(800);

    private static readonly Backoff Delays = new(TimeSpan.FromMilliseconds(250), TimeSpan.FromSeconds(8));
    private static readonly TimeSpan OpenTimeout = TimeSpan.FromSeconds(3);

    /// <summary>The silos that have failed in recovery points since the last good one. These run one at a time.</summary>
    private readonly HashSet<string> _failedInPoints = [];

    private RaftGroup Default => host.GetGroup(ReplicationGroups.Default);

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<ClusterBackup>();
        services.AddSingleton<IClusterBackup>(provider => provider.GetRequiredService<ClusterBackup>());
        services.AddSingleton<RpcService, BackupService>();
    }

    public Task<ClusterBackupInfo> WriteAsync(Stream destination, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(destination);
        return destination.CanWrite
            ? WriteAsync(destination, new Attempts(), cancellationToken)
            : throw new ArgumentException("The stream cannot be written.", nameof(destination));
    }

    public async Task<ClusterBackupInfo> WriteAsync(string path, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        if (Path.Exists(path))
            throw new IOException($"'{path}' exists already, and a backup does not replace files. Choose another name.");
        var verified = await BackupFile.WriteVerifiedAsync(path, file => WriteAsync(file, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        return verified.IsWhole
            ? verified.Cluster!
            : throw new IOException($"The new backup '{path}' is damaged, and was deleted: {string.Join(' ', verified.Problems)}");
    }

    /// <summary>Sends a backup to the tool. It receives empty chunks until the cut is made.</summary>
    public async Task<ClusterBackupInfo> SendAsync(RpcCall<AdminResponse> call, CancellationToken cancellationToken)
    {
        var destination = new ChunkStream(call.SendAsync);
        await using var closing = destination.ConfigureAwait(false);
        var attempts = new Attempts { ShowLife = () => call.SendAsync(new() { Chunk = ByteString.Empty }) };
        return await WriteAsync(destination, attempts, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Writes a file of the schedule.</summary>
    /// <param name="after">The chain that a recovery point continues; null for a backup.</param>
    /// <param name="origin">For the header of a backup.</param>
    /// <param name="made">Receives the cut and the groups that have only log entries, before anything is written.</param>
    public async Task WriteAsync(
        Stream destination, PointChain? after, BackupOrigin? origin, Func<ClusterBackupInfo, HashSet<string>, Task> made,
        CancellationToken cancellationToken)
    {
        var attempts = after is null
            ? new Attempts { Made = made, Origin = origin }
            : new Attempts { Made = made, After = after, Failures = Math.Min(after.Failures, 2), FailedSilos = _failedInPoints };
        await WriteAsync(destination, attempts, cancellationToken).ConfigureAwait(false);
        _failedInPoints.Clear();
    }

    private async Task<ClusterBackupInfo> WriteAsync(
        Stream destination, Attempts attempts, CancellationToken cancellationToken)
    {
        try
        {
            var cutting = attempts.After is null
                ? CutAsync(attempts, cancellationToken)
                : AttemptAsync(attempts, cancellationToken);
            if (attempts.ShowLife is { } showLife)
                await SignsOfLife.SendWhileAsync(cutting, showLife, time).ConfigureAwait(false);
            var info = await cutting.ConfigureAwait(false);
            var cut = attempts.Cut!;
            if (attempts.Made is { } made)
                await made(info, cut.Continued).ConfigureAwait(false);
            var link = attempts.After is { } chain ? new PointLink(chain.File, chain.Id, cut.Continued) : null;
            await BackupArchive.WriteHeaderAsync(destination, info, cancellationToken, link, attempts.Origin)
                .ConfigureAwait(false);
            await cut.CopyAsync(destination, cancellationToken).ConfigureAwait(false);
            await destination.FlushAsync(cancellationToken).ConfigureAwait(false);
            if (link is null)
                LogWritten(info.Id, info.Groups.Count, info.Pause);
            return info;
        }
        finally
        {
            await attempts.DropCutAsync().ConfigureAwait(false);
        }
    }

    private async Task<ClusterBackupInfo> CutAsync(Attempts attempts, CancellationToken cancellationToken)
    {
        for (; ; attempts.Failures++)
        {
            try
            {
                return await AttemptAsync(attempts, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (
                error is ReplicationException or RaftException or IOException or TimeoutException or ObjectDisposedException)
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (attempts.Failures + 1 == MaxAttempts)
                {
                    throw new ReplicationUnavailableException(
                        $"No backup was taken in {MaxAttempts} attempts. {error.Message} For a partial backup, use --group, --set or --stale.");
                }

                LogRetry(error.Message);
            }

            await attempts.DropCutAsync().ConfigureAwait(false);
            await Task.Delay(Delays.At(attempts.Failures + 1), time, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<ClusterBackupInfo> AttemptAsync(Attempts attempts, CancellationToken cancellationToken)
    {
        var plan = await BackupPlan.ReadAsync(Default, options.Value, cancellationToken).ConfigureAwait(false);
        var cut = attempts.Cut = new(plan, attempts.FailedSilos);
        await FindSilosAsync(cut, attempts.Failures, cancellationToken).ConfigureAwait(false);
        var created = time.GetUtcNow();
        if (attempts.After is not null && plan.Groups.Count == 1)
            await cut.PinAsync(limit: TimeSpan.Zero, cancellationToken).ConfigureAwait(false);
        else
            await PinAsync(cut, attempts, cancellationToken).ConfigureAwait(false);

        // The cut lies between the two plans. So it has the same catalog.
        if (!plan.IsSame(await BackupPlan.ReadAsync(Default, options.Value, cancellationToken).ConfigureAwait(false)))
            throw new ReplicationUnavailableException("The catalog or a shard has changed during the cut.");
        return new()
        {
            Id = Convert.ToHexStringLower(Platform.Current.RandomBytes(16)),
            Cluster = options.Value.ClusterId ?? cluster.Value.ClusterId,
            Service = plan.Service ?? cluster.Value.ServiceId,
            ClusterVersion = Default.ClusterVersion,
            Created = created,
            Pause = attempts.Pause,
            Groups = await cut.SealAsync(attempts.After?.Groups ?? [], cancellationToken).ConfigureAwait(false),
            Sets = plan.Sets,
        };
    }

    /// <summary>The first attempt asks other silos only if this one lacks a group.</summary>
    private async Task FindSilosAsync(ClusterCut cut, int failures, CancellationToken cancellationToken)
    {
        await cut.AddAsync([new LocalBackupSource(host, shards, time)], cancellationToken).ConfigureAwait(false);
        if (failures > 0 || cut.Missing.Any())
        {
            var others = Default.GetStatus().Members.Where(silo => silo.Id != host.PeerId && transport.IsConnected(silo.Id))
                .Select(silo => RemoteBackupSource.TryOpenAsync(transport, silo.Id, OpenTimeout * (failures + 1), time, cancellationToken));
            await cut.AddAsync([.. (await Task.WhenAll(others).ConfigureAwait(false)).OfType<IBackupSource>()], cancellationToken)
                .ConfigureAwait(false);
        }

        if (cut.Missing.ToList() is [_, ..] missing)
        {
            throw new ReplicationUnavailableException(
                $"No silo that this one reaches serves {List(missing)}. Start the silos that are down. If a group or a set was removed "
                + "from the settings on purpose, run 'orleans-replication catalog forget group/NAME'.");
        }

        cut.Choose(preferred: failures == 0 ? host.PeerId : null);
    }

    private async Task PinAsync(ClusterCut cut, Attempts attempts, CancellationToken cancellationToken)
    {
        // A write that has waited must still have time to be committed.
        var limit = new[] { FirstLimit * (1 << attempts.EarlyEnds), options.Value.ProposalTimeout / 2, HoldTable.MaxLimit }.Min();
        var began = time.GetTimestamp();
        List<string>? early = null;
        try
        {
            early = await cut.PinAsync(limit, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            // An attempt may fail long after the groups have gone on.
            var elapsed = time.GetElapsedTime(began);
            attempts.Pause = new[] { attempts.Pause, early is [] || elapsed < limit ? elapsed : limit }.Max();
        }

        if (early.Count == 0)
            return;
        attempts.EarlyEnds++;
        throw new ReplicationUnavailableException(
            $"{List(early)} held the writes for {limit}, but other groups needed longer. Look for a slow disk or link"
            + (attempts.After is null
                ? $", or raise {nameof(RaftOptions.ProposalTimeout)}: writes wait for at most half of it."
                : "."));
    }

    private static string List(List<string> groups) =>
        string.Join(", ", groups.Take(8).Select(group => $"'{group}'")) + (groups.Count > 8 ? $" and {groups.Count - 8} more" : "");

    [LoggerMessage(Level = LogLevel.Information, Message = "Backup {Id} with {Groups} group(s) was written. Writes have waited for at most {Pause}.")]
    private partial void LogWritten(string id, int groups, TimeSpan pause);

    [LoggerMessage(Level = LogLevel.Information, Message = "An attempt to take a backup has failed, and is repeated: {Reason}")]
    private partial void LogRetry(string reason);

    /// <summary>The current attempt of one backup, and what the earlier ones have found.</summary>
    private sealed class Attempts
    {
        /// <summary>The chain that a recovery point continues; null for a backup.</summary>
        public PointChain? After { get; init; }

        public BackupOrigin? Origin { get; init; }

        /// <summary>Is called regularly until the cut is made.</summary>
        public Func<ValueTask>? ShowLife { get; init; }

        public Func<ClusterBackupInfo, HashSet<string>, Task>? Made { get; init; }

        public ClusterCut? Cut { get; set; }

        public int Failures { get; set; }

        public int EarlyEnds { get; set; }

        public TimeSpan Pause { get; set; }

        public HashSet<string> FailedSilos { get; init; } = [];

        public ValueTask DropCutAsync()
        {
            (var dropped, Cut) = (Cut, null);
            return dropped?.DisposeAsync() ?? default;
        }
    }
}
