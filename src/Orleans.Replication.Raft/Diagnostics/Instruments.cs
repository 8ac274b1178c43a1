using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace Orleans.Replication.Raft.Diagnostics;

/// <summary>
/// The meter <c>Orleans.Replication.Raft</c>. Every measurement has the tags <c>group</c> and <c>member</c>. The groups of a set (<see cref="RaftGroupOptions.Set"/>) have the tag <c>set</c> in place of
/// <c>group</c>, and one measurement for all of them: the sum, if nothing else is stated.
/// </summary>
internal static class Instruments
{
    public const string Name = "Orleans.Replication.Raft";

    public static readonly Meter Meter = new(Name);

    public static readonly Counter<long> LeaderChanges = Meter.CreateCounter<long>(
        "orleans.replication.raft.leader.changes", "{change}", "How often this replica has got a new leader, or has lost its leader.");

    public static readonly Counter<long> Proposals = Meter.CreateCounter<long>(
        "orleans.replication.raft.proposals", "{proposal}", "Proposals of this member by outcome: "
        + "ok, version_mismatch, rejected, postponed, unavailable, busy, unknown, cancelled.");

    public static readonly Histogram<double> ProposalDuration = CreateDuration(
        "orleans.replication.raft.proposal.duration", "Time from the proposal to its result, by outcome.");

    public static readonly Histogram<long> BatchCommands = Meter.CreateHistogram<long>(
        "orleans.replication.raft.batch.commands", "{command}", "Number of commands in one log entry of the leader.",
        advice: new() { HistogramBucketBoundaries = [1, 2, 4, 8, 16, 32, 64, 128, 256, 1024, 4096, 16384] });

    public static readonly Histogram<long> BatchBytes = Meter.CreateHistogram<long>(
        "orleans.replication.raft.batch.size", "By", "Size of one log entry of the leader.",
        advice: new() { HistogramBucketBoundaries = [64, 256, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, 16 << 20] });

    public static readonly Histogram<double> RoundDuration = CreateDuration(
        "orleans.replication.raft.round.duration",
        "Time from the leader's append of an entry until a majority had the entry on disk and the leader had applied it.");

    public static readonly Histogram<double> FlushDuration = CreateDuration(
        "orleans.replication.raft.flush.duration",
        "Time until log entries were on disk: for an append on a follower, or for a commit on the leader.");

    public static readonly Histogram<double> StageDuration = CreateDuration(
        "orleans.replication.raft.stage.duration", "Time of one log entry on the leader; tag stage: queue, operation, flush, network, apply.");

    public static readonly Histogram<double> SnapshotDuration = CreateDuration(
        "orleans.replication.raft.snapshot.duration", "Time to take a snapshot of this replica's state; tag ok.");

    public static readonly Counter<long> SnapshotTransferSize = Meter.CreateCounter<long>(
        "orleans.replication.raft.snapshot.transfer.size", "By", "Bytes of snapshots that were sent or received, counted after each part; tags peer and direction: sent, received.");

    public static readonly Counter<long> Divergences = Meter.CreateCounter<long>(
        "orleans.replication.raft.divergences", "{difference}", "Differences between the members' states that this replica has found; tag verdict: self, peer, undecided.");

    /// <summary>Returns the seconds since a timestamp of <see cref="Stopwatch"/>.</summary>
    public static double Since(long timestamp) => Stopwatch.GetElapsedTime(timestamp).TotalSeconds;

    private static Histogram<double> CreateDuration(string name, string description) => Meter.CreateHistogram<double>(
        name, "s", description, advice: new()
        {
            HistogramBucketBoundaries = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 120],
        });
}

/// <summary>
/// Traces proposals, under the activity source <c>Orleans.Replication.Raft</c>. Each proposal is one activity, from the call to the result, and a child of the caller's activity.
/// Its events show the progress: sent (to which leader), appended (if this member is the leader), applied on this member.
/// </summary>
internal static class Tracing
{
    private static readonly ActivitySource Source = new(Instruments.Name);

    public static bool IsOn => Source.HasListeners();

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
