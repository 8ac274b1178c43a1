using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Hosting.Health;

namespace Orleans.Replication.Dashboard;

/// <summary>Everything that the page shows. Silos are named by their peer ids.</summary>
internal sealed record ClusterView(string Cluster, DateTimeOffset Time)
{
    /// <summary>The silo that serves the page; empty while it starts.</summary>
    public string Self { get; init; } = "";

    public int Version { get; init; }

    public IReadOnlyList<SiloView> Silos { get; init; } = [];

    /// <summary>Also has the silos without a replica.</summary>
    public IReadOnlyList<ShownSilo> Builds { get; init; } = [];

    public IReadOnlyList<GroupView> Groups { get; init; } = [];

    public IReadOnlyList<ShardView> Shards { get; init; } = [];

    public IReadOnlyList<MoveView> Moves { get; init; } = [];

    public IReadOnlyList<StreamView> Streams { get; init; } = [];

    public IReadOnlyList<IndexView> Indexes { get; init; } = [];

    public IReadOnlyList<TriggerView> Triggers { get; init; } = [];

    public IReadOnlyList<FeedView> Feeds { get; init; } = [];

    public IReadOnlyList<ExpiryView> Expiries { get; init; } = [];

    public IReadOnlyList<WriteView> Writes { get; init; } = [];

    public IReadOnlyList<RaisedAlarm> Alarms { get; init; } = [];

    public UsageView? Usage { get; init; }

    /// <summary>Null without scheduled backups.</summary>
    public BackupView? Backup { get; init; }
}

/// <summary>A member of the group <c>default</c>. The numbers are null if it has not answered.</summary>
internal sealed record SiloView(
    string Id, string Name, string? Address, bool IsVoter, string State, int? Replicas, int? Leads, long? Lag, long? FreeBytes);

internal sealed record GroupView(string Name, string? Leader, long Term, long Committed, long Lag);

/// <summary>A shard, and the role of each of its silos: leader, follower, arriving, leaving or silent.</summary>
internal sealed record ShardView(string Name, string State, Dictionary<string, string> Replicas);

internal sealed record MoveView(string Name, string From, string To, string Phase);

internal sealed record StreamView(string Name, double OldestSeconds, long Skipped, IReadOnlyList<string> AwaitedClasses);

/// <param name="Entries">Null until the index has been counted.</param>
/// <param name="CountAgeSeconds">The time since the entries were counted.</param>
internal sealed record IndexView(
    string Name, string GrainType, string State, string Phase, long? Entries, double? CountAgeSeconds, string Problem);

/// <param name="Due">Null while the index of the trigger is incomplete.</param>
internal sealed record TriggerView(
    string Name, string GrainType, string State, long? Due, bool IsCapped, DateTimeOffset? DueSince, string Problem);

internal sealed record FeedView(string Name, string GrainType, string State, string Phase, double KeepSeconds, string Problem);

internal sealed record ExpiryView(string GrainType, string State, double PeriodSeconds, long Deleted, long Kept, string Problem);

/// <summary>The average seconds of each stage of a write, for a group or a shard set.</summary>
internal sealed record WriteView(string Name, IReadOnlyList<double> Seconds);

internal sealed record UsageView(DateTimeOffset? Time, string? Problem, IReadOnlyList<UsageLine> Rows, long Bytes);

internal sealed record UsageLine(string GrainType, string Provider, long Entries, long Bytes);

/// <param name="PointAgeSeconds">What a recovery would lose now; null without a usable recovery point.</param>
/// <param name="TakesPoints">True if recovery points are set.</param>
internal sealed record BackupView(
    string? Name, string? Location, double AgeSeconds, long Bytes, int Kept, bool IsRunning, DateTimeOffset? Next,
    double? PointAgeSeconds = null, bool TakesPoints = false);
