using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Identity;

/// <summary>
/// This silo's copy of the <see cref="IncarnationTable"/>. It decides whether a replica may serve: the methods that
/// return a refusal are the <see cref="RaftGroupOptions.Gate"/>s of the groups, and run for every call. It also keeps
/// the alarms about identities.
/// </summary>
internal sealed partial class GroupIdentities([SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.GroupIdentities);
    private readonly ConcurrentDictionary<string, Entry> _records = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, string> _alarms = new(StringComparer.Ordinal);
    private readonly long _startedAt = time.GetTimestamp();
    private volatile string? _suspension;
    private volatile bool _knowsCluster;

    /// <summary>This silo's replica of the group <c>default</c>. Set before the groups start.</summary>
    public RaftGroup? Default { get; set; }

    /// <summary>All records, ordered by name.</summary>
    public IEnumerable<(string Group, GroupIdentity Identity)> All =>
        _records.OrderBy(record => record.Key, StringComparer.Ordinal).Select(record => (record.Key, record.Value.Identity));

    /// <summary>The current alarms, as sentences.</summary>
    public IReadOnlyList<string> Alarms => [.. _alarms.Values.Order(StringComparer.Ordinal)];

    /// <summary>Why no group of this silo serves; null if they do.</summary>
    public string? Suspension => _suspension;

    public GroupIdentity? Find(string group) => _records.GetValueOrDefault(group)?.Identity;

    /// <summary>The record of a group with its version, and the time since this silo has received it.</summary>
    public (GroupIdentity? Identity, long Version, TimeSpan Age) Read(string group) => _records.TryGetValue(group, out var entry)
        ? (entry.Identity, entry.Version, time.GetElapsedTime(entry.ReceivedAt))
        : (null, 0, default);

    public void Set(string group, GroupIdentity identity, long version) => _records[group] = new(identity, version, time.GetTimestamp());

    /// <summary>
    /// Returns the identity of a replica: its record, or else what its folder and the record of its predecessor show.
    /// Null while the replica is not a member.
    /// </summary>
    public GroupIdentity? Describe(RaftGroup group)
    {
        if (group.Started is not { Engine.IsAdmitted: true, Incarnation: { } incarnation, Members: var folder })
            return null;
        var (recorded, _, age) = Read(group.Name);
        var isDefault = group.Name == ReplicationGroups.Default;
        if (recorded?.Incarnation == incarnation)
            return isDefault ? recorded with { RunTime = recorded.RunTime + age } : recorded;

        // A member that has joined later has no trace of a restore in its folder. But only a restore keeps the records.
        var kind = folder.RecoveredAt > 0 ? OriginKind.Recovered
            : folder.Base > 0 || (isDefault && recorded is not null) ? OriginKind.Restored
            : OriginKind.Founded;
        var runTime = time.GetElapsedTime(_startedAt);
        return new GroupIdentity(incarnation, kind)
        {
            Former = folder.Origin is { Parent.Length: > 0 } origin ? [origin.Parent] : [],
            Since = folder.Origin?.At ?? (kind == OriginKind.Founded ? folder.FoundedAt : null),
            RunTime = isDefault ? runTime : default,
        }.After(recorded);
    }

    /// <summary>The gate of the group <c>default</c>, and of the further groups.</summary>
    public string? RefuseGroup(RaftGroup group)
    {
        if (_suspension is not null || group == Default)
            return _suspension;
        if (!_knowsCluster && !(_knowsCluster = Default?.Started is { Engine.IsAdmitted: true }))
            return $"Group '{group.Name}' serves on this silo when the silo has joined the group 'default'.";
        return Find(group.Name) is { } recorded && group.Started?.Incarnation is { } own && own != recorded.Incarnation
            ? DescribeOther(group.Name, own, recorded.Incarnation)
            : RefuseOlderCopy(group);
    }

    /// <summary>The gate of the shards. Their incarnations are compared with the shard map, which all releases have.</summary>
    public string? RefuseShard(RaftGroup group) => _suspension ?? RefuseOlderCopy(group);

    /// <summary>Describes a replica that has another incarnation than the cluster uses.</summary>
    public static string DescribeOther(string group, string own, string used) =>
        $"This silo has the incarnation {own} of '{group}', but the cluster uses {used}. So this copy serves no calls. "
        + $"If it is outdated, stop the silo and move its folder 'groups/{group}' away. To use it in place of {used}, "
        + $"run 'orleans-replication incarnations adopt {group} {own}'.";

    /// <summary>Stops all groups of this silo from serving, until the silo restarts.</summary>
    public void Suspend(string reason)
    {
        if (Interlocked.CompareExchange(ref _suspension, reason, null) is null)
            SetAlarm(nameof(Suspend), reason);
    }

    /// <summary>Raises or ends an alarm. Logs it when it begins or changes.</summary>
    /// <param name="key">Identifies the alarm.</param>
    /// <param name="text">Null ends the alarm.</param>
    public void SetAlarm(string key, string? text)
    {
        if (text is null)
        {
            _alarms.TryRemove(key, out _);
        }
        else if (_alarms.GetValueOrDefault(key) != text)
        {
            _alarms[key] = text;
            LogAlarm(text);
        }
    }

    /// <summary>
    /// Members detect an older copy of each other's folders by their epochs. The only voter of a group has no such
    /// witness, so its record is one. The group has committed everything in the record: no current folder lacks it.
    /// </summary>
    private string? RefuseOlderCopy(RaftGroup group)
    {
        if (group.Started is not { Engine.Configuration: { Configuration.Voters: [var voter] } members } replica
            || voter.Id != group.LocalId || Find(group.Name) is not { } recorded || recorded.Incarnation != replica.Incarnation)
        {
            return null;
        }

        var version = replica.State.Position.Commands;
        return version >= recorded.Version && members.Index >= recorded.ConfigurationIndex
            ? null
            : $"This silo's folder of '{group.Name}' is an older copy: it has version {version} and the members of log entry "
                + $"{members.Index}, but the group has had version {recorded.Version} and the members of entry "
                + $"{recorded.ConfigurationIndex}. So this copy serves no calls. Put the current folder back, or move this one away if "
                + "other silos have the group. To accept the loss of the later writes, run "
                + $"'orleans-replication incarnations adopt {group.Name} {recorded.Incarnation}'.";
    }

    [LoggerMessage(Level = LogLevel.Error, Message = "{Alarm}")]
    private partial void LogAlarm(string alarm);

    private sealed record Entry(GroupIdentity Identity, long Version, long ReceivedAt);
}
