using System.Diagnostics;
using System.Diagnostics.Metrics;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Diagnostics;

/// <summary>Records the measurements of one replica, with its tags. Almost free while nobody collects them.</summary>
internal sealed class GroupMetrics(RaftGroupOptions options, string member)
{
    private readonly KeyValuePair<string, object?> _group = options.Set is { } set ? new("set", set) : new("group", options.Name);
    private readonly KeyValuePair<string, object?> _member = new("member", member);
    private readonly IBatchingTable? _batching = options.Tables.OfType<IBatchingTable>().FirstOrDefault();

    public WriteStages Stages { get; } = new();

    public void LeaderChanged() => Instruments.LeaderChanges.Add(1, _group, _member);

    /// <summary>Records a difference between states that should be equal.</summary>
    public void Diverged(string verdict) => Instruments.Divergences.Add(1, _group, _member, new("verdict", verdict));

    /// <summary>Records the end of a proposal.</summary>
    /// <param name="outcome">A <see cref="ProposalOutcome"/>.</param>
    /// <param name="elapsed">The duration of the proposal.</param>
    public void Proposed(string outcome, TimeSpan elapsed)
    {
        if (Instruments.Proposals.Enabled)
            Instruments.Proposals.Add(1, _group, _member, new("outcome", outcome));
        if (Instruments.ProposalDuration.Enabled)
            Instruments.ProposalDuration.Record(elapsed.TotalSeconds, _group, _member, new("outcome", outcome));
    }

    /// <summary>Counts a proposal that has ended. A batch counts once for each call that has ended with it.</summary>
    public void Proposed(in Command command, CommandResult? answer, string outcome, TimeSpan elapsed)
    {
        if (!Instruments.Proposals.Enabled && !Instruments.ProposalDuration.Enabled)
            return;
        var parts = command.Table == _batching?.Name ? _batching.Split(command.Payload) : 0;
        if (parts > 0 && answer is { Status: CommandStatus.Ok } batch)
        {
            foreach (var result in BatchRun.ResultsIn(batch))
                Proposed(ProposalOutcome.Of(result.Status), elapsed);
            return;
        }

        for (var left = Math.Max(parts, 1); left > 0; left--)
            Proposed(outcome, elapsed);
    }

    public void BatchAppended(int commands, int bytes)
    {
        Instruments.BatchCommands.Record(commands, _group, _member);
        Instruments.BatchBytes.Record(bytes, _group, _member);
    }

    /// <summary>Records an entry of the leader, from the timestamps at which its commands began to run, and at which it was appended.</summary>
    public void RoundEnded(long gathered, long appended)
    {
        Record(Instruments.RoundDuration, appended);
        Span<double> seconds = stackalloc double[WriteStages.Names.Count];
        if (!Stages.TryEnd(gathered, appended, Stopwatch.GetTimestamp(), seconds) || !Instruments.StageDuration.Enabled)
            return;
        for (var i = 0; i < seconds.Length; i++)
            Instruments.StageDuration.Record(seconds[i], _group, _member, new("stage", WriteStages.Names[i]));
    }

    public void Flushed(long began) => Record(Instruments.FlushDuration, began);

    public void SnapshotTaken(long began, bool ok)
    {
        if (Instruments.SnapshotDuration.Enabled)
            Instruments.SnapshotDuration.Record(Instruments.Since(began), _group, _member, new("ok", ok));
    }

    /// <summary>Records a part of a snapshot that a peer has acknowledged.</summary>
    public void SnapshotSent(string peer, int bytes) => SnapshotMoved("sent", peer, bytes);

    /// <summary>Records a part of a snapshot that was received.</summary>
    public void SnapshotReceived(string peer, int bytes) => SnapshotMoved("received", peer, bytes);

    public Measurement<long> Plain(long value) => new(value, _group, _member);

    public Measurement<long> With(long value, string tag, string what) => new(value, _group, _member, new(tag, what));

    private void SnapshotMoved(string direction, string peer, int bytes)
    {
        if (Instruments.SnapshotTransferSize.Enabled)
            Instruments.SnapshotTransferSize.Add(bytes, _group, _member, new("peer", peer), new("direction", direction));
    }

    private void Record(Histogram<double> histogram, long began)
    {
        if (histogram.Enabled)
            histogram.Record(Instruments.Since(began), _group, _member);
    }
}

/// <summary>The values of the tag <c>outcome</c>: how a proposal of this member ended.</summary>
internal static class ProposalOutcome
{
    public const string Unavailable = "unavailable";
    public const string Busy = "busy";
    public const string Unknown = "unknown";
    public const string Cancelled = "cancelled";

    public static string Of(CommandStatus status) => status switch
    {
        CommandStatus.Ok => "ok",
        CommandStatus.VersionMismatch => "version_mismatch",
        Model.Postponed.Status => "postponed",
        _ => "rejected",
    };
}
