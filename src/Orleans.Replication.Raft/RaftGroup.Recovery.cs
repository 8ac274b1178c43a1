using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft;

/// <content>
/// Replaces a replica that has failed. A failed replica is never used again (SAFETY 9). After damage, the new replica starts with empty files, and the peers send the data (SAFETY
/// 10). After a full disk, the new replica starts as soon as the disk accepts writes, with the data that is really on disk.
/// </content>
public sealed partial class RaftGroup
{
    private readonly CancellationTokenSource _stopped;
    private readonly CancellationToken _stopping;
    private readonly Lock _recovery = new();
    private readonly ILogger _logger;
    private Task _recovering = Task.CompletedTask;
    private volatile string? _fault;
    private volatile string? _diskFault;
    private volatile IReadOnlyList<RaftMember> _votersAtFailure = [];
    private long _failedAt;
    private long _appliedBeforeFailure;

    /// <summary>How long the disk has kept the replica out of service, and its last voters. Null if it serves.</summary>
    internal (TimeSpan Length, IReadOnlyList<RaftMember> Voters)? DiskOutage =>
        _diskFault is null ? null : (_time.GetElapsedTime(Volatile.Read(ref _failedAt)), _votersAtFailure);

    /// <summary>True while a new replica lacks commands that the failed one had applied, and may have acknowledged.</summary>
    internal bool IsBehindFailedReplica =>
        Volatile.Read(ref _appliedBeforeFailure) is > 0 and var applied && _replica?.State.Position.Commands < applied;

    /// <summary>True for a shard.</summary>
    internal bool IsInSet => _options.Set is not null;

    private string Folder => GroupFolder.PathOf(_node.DataDirectory, _options.Name);

    private bool MayQuarantine => _options.OnDamage == DamagePolicy.Quarantine && _options.Voters.Any(voter => voter.Id != LocalId);

    /// <summary>Opens the replica. If its files are damaged, moves them to quarantine and opens the replica with empty files.</summary>
    private async Task OpenAsync(CancellationToken cancellationToken)
    {
        try
        {
            await OpenReplicaAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (RaftStorageException e) when (e.IsDamage && MayQuarantine)
        {
            MoveAside(e.Message, e.Code);
            await OpenReplicaAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (RaftStorageException e) when (e.IsDamage)
        {
            var advice = _options.Voters.All(voter => voter.Id == LocalId)
                ? "The group has no other voter: restore it from a backup."
                : "Move the group's folder away and start this member again: it gets the data from its peers.";
            throw RaftStorageException.Damage($"{e.Message} Nothing was changed. {advice}", e);
        }
    }

    private async Task OpenReplicaAsync(CancellationToken cancellationToken)
    {
        var replica = GroupReplica.Open(_node, _options, _logs, _connections, _heartbeats, _waiting, _loggers, _time);
        _replica = replica;
        replica.Engine.LeadershipChanged += OnLeadershipChanged;
        replica.Peers.Changed += OnPeersChanged;
        replica.MemberRemoved += OnMemberRemoved;
        OnPeersChanged();
        try
        {
            await replica.StartAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            await CloseAsync(replica).ConfigureAwait(false);
            throw;
        }

        _fault = _diskFault = null;
        replica.Health.Failed += () => Recover(replica);
        if (replica.Health.Fault is not null)
            Recover(replica);
    }

    private async Task CloseAsync(GroupReplica replica)
    {
        _replica = null;
        replica.Engine.LeadershipChanged -= OnLeadershipChanged;
        replica.Peers.Changed -= OnPeersChanged;
        replica.MemberRemoved -= OnMemberRemoved;
        await replica.DisposeAsync().ConfigureAwait(false);
    }

    private bool CanRecover(GroupReplica failed) =>
        failed.Health.Kind != FaultKind.Failure && (failed.Health.Kind != FaultKind.Damage || MayQuarantine);

    /// <summary>Replaces a failed replica by a new one, if that can help. Does not wait.</summary>
    private void Recover(GroupReplica failed)
    {
        if (!CanRecover(failed))
            return;
        lock (_recovery)
        {
            if (failed.TryGiveUp())
                _recovering = RecoverAsync(failed, _recovering);
        }
    }

    private async Task RecoverAsync(GroupReplica failed, Task before)
    {
        // Continue on another thread: closing the replica may wait for the thread that reported the failure.
        await before.ConfigureAwait(ConfigureAwaitOptions.ForceYielding | ConfigureAwaitOptions.SuppressThrowing);
        var (fault, kind) = (failed.Health.Fault!, failed.Health.Kind);
        _votersAtFailure = failed.Engine.Configuration.Configuration.Voters;
        Volatile.Write(ref _failedAt, _time.GetTimestamp());
        _fault = fault;
        _diskFault = kind == FaultKind.Disk ? fault : null;
        try
        {
            await CloseAsync(failed).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            LogCloseFailed(e, Name);
        }

        Volatile.Write(ref _appliedBeforeFailure, Math.Max(_appliedBeforeFailure, failed.State.Position.Commands));
        var isMoved = kind != FaultKind.Damage;
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                if (!isMoved)
                    MoveAside(fault, failed.Health.Damage);
                isMoved = true;
                if (kind == FaultKind.Disk)
                    await WaitForDiskAsync(_stopping).ConfigureAwait(false);
                await OpenAsync(_stopping).ConfigureAwait(false);
                LogRecovered(Name, fault);
                OnLeadershipChanged();
                return;
            }
            catch (Exception e)
            {
                if (_stopping.IsCancellationRequested)
                    return;
                LogStillOut(e, Name, _options.DiskProbeInterval);
                _fault = $"{fault} It could not be opened again: {e.Message}";
                kind = FaultKind.Disk;
            }
        }
    }

    private async Task WaitForDiskAsync(CancellationToken cancellationToken)
    {
        string? refusal;
        do
        {
            await Task.Delay(_options.DiskProbeInterval, _time, cancellationToken).ConfigureAwait(false);
            refusal = DiskProbe.Try(Folder, 2 * _options.LogSegmentBytes);
        }
        while (refusal is not null);
    }

    private void MoveAside(string reason, DamageCode code)
    {
        var target = GroupFolder.MoveAside(_node, _options, new(reason, code), _time.GetUtcNow());
        LogQuarantined(Name, target, reason);
    }

    [LoggerMessage(Level = LogLevel.Critical, Message = "The files of group '{Group}' on this member were damaged and were moved to '{Folder}': {Reason} This member does not vote or answer until its peers have restored the data.")]
    private partial void LogQuarantined(string group, string folder, string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message = "Group '{Group}' was opened again on this member after a failure: {Fault}")]
    private partial void LogRecovered(string group, string fault);

    [LoggerMessage(Level = LogLevel.Error, Message = "Group '{Group}' could not be opened again on this member. The next attempt is in {Interval}.")]
    private partial void LogStillOut(Exception exception, string group, TimeSpan interval);

    [LoggerMessage(Level = LogLevel.Debug, Message = "A failed replica of group '{Group}' was not closed cleanly.")]
    private partial void LogCloseFailed(Exception exception, string group);
}
