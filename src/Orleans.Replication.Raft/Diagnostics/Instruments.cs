using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace Orleans.Replication.Raft;

/// <summary>
/// The meter <c>Orleans.Replication.Raft</c>. Every measurement has the tags <c>group</c> and <c>member</c>. The groups of a set (<see cref="RaftGroupOptions.Set"/>) have the tag <c>set</c> in place of
/// <c>group</c>, and one measurement for all of them: the sum, if nothing else is stated.
/// </summary>
internal static class Instruments
{
    public const string Name = "Orleans.Replication.Raft";

    private static readonly Meter Meter = new(Name);
    private static readonly Lock Gate = new();
    private static volatile GroupMetrics[] _groups = [];

    public static readonly Counter<long> LeaderChanges = Meter.CreateCounter<long>(
        "orleans.replication.raft.leader.changes", "{change}", "How often this replica has got a new leader, or has lost its leader.");

    public static readonly Counter<long> Proposals = Meter.CreateCounter<long>(
        "orleans.replication.raft.proposals", "{proposal}", "Proposals of this member by outcome: ok, version_mismatch, rejected, unavailable, busy, unknown, cancelled.");

    public static readonly Histogram<double> ProposalDuration = Meter.CreateHistogram<double>(
        "orleans.replication.raft.proposal.duration", "s", "Time from the proposal to its result, by outcome.");

    public static readonly Histogram<long> BatchCommands = Meter.CreateHistogram<long>(
        "orleans.replication.raft.batch.commands", "{command}", "Number of commands in one log entry of the leader.");

    public static readonly Histogram<long> BatchBytes = Meter.CreateHistogram<long>("orleans.replication.raft.batch.size", "By", "Size of one log entry of the leader.");

    public static readonly Histogram<double> RoundDuration = Meter.CreateHistogram<double>(
        "orleans.replication.raft.round.duration", "s", "Time from the leader's append of an entry until a majority had the entry on disk and the leader had applied it.");

    public static readonly Histogram<double> FlushDuration = Meter.CreateHistogram<double>(
        "orleans.replication.raft.flush.duration", "s", "Time until log entries were on disk: for an append on a follower, or for a commit on the leader.");

    public static readonly Histogram<double> SnapshotDuration = Meter.CreateHistogram<double>(
        "orleans.replication.raft.snapshot.duration", "s", "Time to take a snapshot of this replica's state; tag ok.");

    public static readonly Counter<long> SnapshotTransferSize = Meter.CreateCounter<long>(
        "orleans.replication.raft.snapshot.transfer.size", "By", "Bytes of snapshots that were sent or received, counted after each part; tags peer and direction: sent, received.");

    public static readonly Counter<long> Divergences = Meter.CreateCounter<long>(
        "orleans.replication.raft.divergences", "{difference}", "Differences between the members' states that this replica has found; tag verdict: self, peer, undecided.");

    static Instruments()
    {
        Gauge("orleans.replication.raft.term", "{term}", "The current term; of a set, the highest one.", status => status.Engine.Term, Enumerable.Max);
        Gauge(
            "orleans.replication.raft.cluster.version", "{version}", "The cluster version; of a set, the lowest one.",
            replica => replica.Versions.Table.Current, Enumerable.Min);
        Observe("orleans.replication.raft.role", "{replica}", "Always 1; of a set, the number of replicas with the role. The tag role contains the replica's role.", group => [group.With(1, "role", group.Replica.Engine.Role.ToString().ToLowerInvariant())]);
        Gauge("orleans.replication.raft.leader.known", "{replica}", "1 while this replica knows a leader, else 0; of a set, 1 while all replicas do.", replica => replica.Engine.Leader is null ? 0 : 1, Enumerable.Min);
        Gauge("orleans.replication.raft.fault", "{replica}", "1 while this replica is out of service, else 0.", replica => replica.Health.Fault is null ? 0 : 1);
        Gauge("orleans.replication.raft.disk.alarm", "{replica}", "1 while there is a disk problem, else 0. The disk of this replica or the disks of its group are full or nearly full, or no snapshot can be taken.", replica => replica.DiskAlarm is null ? 0 : 1);
        Gauge("orleans.replication.raft.disk.free", "By", "Free space on the disk of this replica, minus the data that is not written yet; of a set, the lowest value.", replica => replica.Disk.FreeBytes, Enumerable.Min);
        Gauge("orleans.replication.raft.divergence", "{replica}", "1 while the members' states differ and no majority of them is equal, else 0.", replica => replica.Divergence is null ? 0 : 1);
        Gauge("orleans.replication.raft.log.commit_index", "{entry}", "The last log entry that is known to be committed.", replica => replica.Engine.CommitIndex);
        Gauge("orleans.replication.raft.log.applied_index", "{entry}", "The last log entry that is applied on this replica.", replica => replica.Engine.AppliedIndex);
        Gauge("orleans.replication.raft.log.apply_lag", "{entry}", "Number of committed entries that are not applied on this replica yet.", replica => Math.Max(0, replica.Engine.CommitIndex - replica.Engine.AppliedIndex));
        Gauge("orleans.replication.raft.log.last_index", "{entry}", "The last entry of the log.", replica => replica.Engine.LastIndex);
        Gauge("orleans.replication.raft.snapshot.index", "{entry}", "The entry of the newest snapshot; 0 without one.", replica => replica.Snapshots.Current?.Index ?? 0);
        Gauge("orleans.replication.raft.queue.proposals", "{proposal}", "Number of this member's proposals that have no result yet.", replica => replica.Proposer.Waiting.Commands);
        Gauge("orleans.replication.raft.queue.size", "By", "Bytes of this member's proposals that have no result yet.", replica => replica.Proposer.Waiting.Bytes);
        Gauge("orleans.replication.raft.leader_queue.proposals", "{proposal}", "On the leader: number of proposals that wait for the next log entry.", replica => replica.Queue.Waiting.Commands);
        Gauge("orleans.replication.raft.leader_queue.size", "By", "On the leader: bytes of the proposals that wait for the next log entry.", replica => replica.Queue.Waiting.Bytes);
        Observe("orleans.replication.raft.peer.lag", "{entry}", "On the leader: number of entries that a peer has not acknowledged yet; tag peer.", group => group.PeerLags());
        Observe("orleans.replication.raft.disk.size", "By", "Disk space that the group uses; tag part: log, state, snapshots.", group => group.DiskUse());
    }

    /// <summary>Starts to report the measurements of a replica.</summary>
    public static void Add(GroupMetrics group)
    {
        lock (Gate)
            _groups = [.. _groups, group];
    }

    /// <summary>Stops reporting the measurements of a replica.</summary>
    public static void Remove(GroupMetrics group)
    {
        lock (Gate)
            _groups = [.. _groups.Where(other => other != group)];
    }

    /// <summary>Returns the seconds since a timestamp of <see cref="Stopwatch"/>.</summary>
    public static double Since(long timestamp) => Stopwatch.GetElapsedTime(timestamp).TotalSeconds;

    private static void Gauge(string name, string unit, string description, Func<GroupReplica, long> read, Func<IEnumerable<long>, long>? combine = null) =>
        Observe(name, unit, description, group => [group.Plain(read(group.Replica))], combine);

    private static void Observe(string name, string unit, string description, Func<GroupMetrics, IEnumerable<Measurement<long>>> read, Func<IEnumerable<long>, long>? combine = null) =>
        Meter.CreateObservableGauge(
            name,
            () => _groups.SelectMany(group => group.Read(read))
                .GroupBy(measurement => string.Join(',', measurement.Tags.ToArray()), measurement => measurement, StringComparer.Ordinal)
                .Select(same => new Measurement<long>((combine ?? Enumerable.Sum)(same.Select(measurement => measurement.Value)), same.First().Tags)),
            unit,
            description);
}

/// <summary>
/// Traces proposals, under the activity source <c>Orleans.Replication.Raft</c>. Each proposal is one activity, from the call to the result, and a child of the caller's activity.
/// Its events show the progress: sent (to which leader), appended (if this member is the leader), applied on this member.
/// </summary>
internal static class Tracing
{
    private static readonly ActivitySource Source = new(Instruments.Name);

    /// <summary>Returns null if nobody listens. This check is very cheap.</summary>
    public static Activity? StartProposal(string group, in Command command)
    {
        if (!Source.HasListeners())
            return null;
        return Source.StartActivity("raft.propose", ActivityKind.Internal)?
            .SetTag("raft.group", group).SetTag("raft.table", command.Table).SetTag("raft.payload.size", command.Payload.Length);
    }

    public static void Sent(Activity? activity, string leader) => activity?.AddEvent(new ActivityEvent("raft.sent", tags: new() { { "raft.leader", leader } }));

    public static void Appended(Activity? activity) => activity?.AddEvent(new ActivityEvent("raft.appended"));

    public static void Applied(Activity? activity, in CommandResult result) =>
        activity?.AddEvent(new ActivityEvent("raft.applied", tags: new() { { "raft.status", result.Status.ToString() }, { "raft.version", result.Version } }));

    public static void Fail(Activity? activity, Exception error) => activity?.SetStatus(ActivityStatusCode.Error, error.Message);
}
