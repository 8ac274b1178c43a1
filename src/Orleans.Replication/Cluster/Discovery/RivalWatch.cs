using System.Collections.Concurrent;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// Finds other clusters with the name and the secret of this one, among the silos of the discovery. Both raise an
/// alarm. A silo stops serving only if its own settings lead to the other cluster (<see cref="RivalRules"/>). So a
/// cluster with correct settings cannot be stopped from outside, whatever the ages and the clocks are.
/// </summary>
internal sealed class RivalWatch(SiloDiscovery discovery, GroupIdentities identities, [SiloClock] TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(15);

    /// <summary>The interval while another cluster is known. It may be about to elect a leader.</summary>
    private static readonly TimeSpan ShortInterval = TimeSpan.FromSeconds(1);

    /// <summary>The alarm about a cluster ends after this time without a report from it.</summary>
    private static readonly TimeSpan AlarmTime = TimeSpan.FromMinutes(1);

    /// <summary>When each other cluster has last reported, by its incarnation.</summary>
    private readonly ConcurrentDictionary<string, long> _seenAt = new(StringComparer.Ordinal);

    /// <summary>When each member has last refused the secret of this silo.</summary>
    private readonly ConcurrentDictionary<string, long> _refusedAt = new(StringComparer.Ordinal);

    /// <summary>
    /// The text of an alarm; null if all members accept the secret. Members know each other by their keys, so nothing else fails
    /// until a silo has a new address or a new disk.
    /// </summary>
    public string? OtherSecrets => _refusedAt.IsEmpty
        ? null
        : $"These members refuse the ClusterSecret of this silo: {string.Join(", ", _refusedAt.Keys.Order(StringComparer.Ordinal))}. "
            + "Give all silos the same one. Until then, they cannot find each other at new addresses.";

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        (discovery.DescribeCluster, discovery.Met) = (Describe, OnMet);
        discovery.JudgedSecret = OnJudgedSecret;
        for (long? lookedAt = null; ; await Task.Delay(ShortInterval, time, cancellationToken).ConfigureAwait(false))
        {
            foreach (var gone in _seenAt.Where(seen => time.GetElapsedTime(seen.Value) > AlarmTime))
            {
                if (_seenAt.TryRemove(gone))
                    identities.SetAlarm($"cluster {gone.Key}", null);
            }

            foreach (var silent in _refusedAt.Where(refused => time.GetElapsedTime(refused.Value) > AlarmTime))
                _refusedAt.TryRemove(silent);

            var isUrgent = !_seenAt.IsEmpty && identities.Suspension is null;
            if (Describe() is null || (lookedAt is { } at && !isUrgent && time.GetElapsedTime(at) < Interval))
                continue;
            lookedAt = time.GetTimestamp();
            await discovery.AskOthersAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private ClusterReport? Describe() => identities.Default is { } group && identities.Describe(group) is { } own
        ? new()
        {
            Incarnation = own.Incarnation,
            Former = { own.Former },
            Founded = own.Kind == OriginKind.Founded,
            SinceTicks = own.Since?.UtcTicks ?? 0,
            NowTicks = time.GetUtcNow().UtcTicks,
            RunTicks = own.RunTime.Ticks,
            Serves = group.IsServing && group.Started?.Engine.Leader is not null,
        }
        : null;

    private void OnJudgedSecret(string peer, bool isAccepted)
    {
        if (!isAccepted && identities.Default?.IsMember(peer) == true)
            _refusedAt[peer] = time.GetTimestamp();
        else
            _refusedAt.TryRemove(peer, out _);
    }

    private void OnMet(string peer, ClusterReport other, bool isNamed)
    {
        if (Describe() is not { } own || own.Incarnation == other.Incarnation)
            return;
        if (!_seenAt.TryAdd(other.Incarnation, time.GetTimestamp()))
        {
            _seenAt[other.Incarnation] = time.GetTimestamp();
        }
        else
        {
            identities.SetAlarm(
                $"cluster {other.Incarnation}",
                $"Two clusters have the same ClusterId and ClusterSecret: this silo has the incarnation {own.Incarnation}, and silo {peer} "
                + $"has {other.Incarnation}. Their data is separate. Stop one of them, or give it a Discovery and a ClusterSecret of its own.");
        }

        if (isNamed && RivalRules.MustStop(own, other))
        {
            identities.Suspend(
                $"This silo has stopped serving. Its Discovery leads to silo {peer} of another running cluster with the same ClusterId "
                + $"and ClusterSecret. That cluster ({other.Incarnation}) is older than this one ({own.Incarnation}). To keep this "
                + "cluster, stop the other one or correct Discovery, and restart this silo. Delete nothing: after a recovery or a "
                + "restore, only this cluster has the writes since then. To give them up and join the other one, move this data folder away.");
        }
    }
}
