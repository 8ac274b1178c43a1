using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>snapshot</c>: takes a snapshot of a silo's replica, which shortens its log.</summary>
internal sealed class SnapshotCommand() : RemoteCommand("snapshot", "Takes a snapshot of a silo's replica now. The next write removes the log entries before the snapshot.")
{
    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new AdminRequest { Snapshot = new SnapshotRequest() };
        var done = (await client.AskAsync(request, cancellationToken).ConfigureAwait(false)).Done;
        report.Write(new { client.Group, done.Index }, people => people.Line($"Snapshot at log entry {done.Index}."));
        return ExitCodes.Done;
    }
}
