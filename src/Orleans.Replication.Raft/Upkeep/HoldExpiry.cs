using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Proposals;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Ends the holds whose limit has passed, so that a lost caller cannot stop the group. Each replica measures the time
/// since it has applied a hold, so a new leader does not start again. No wall clock is used.
/// </summary>
internal sealed partial class HoldExpiry(RaftGroupOptions options, IConsensusEngine engine, Proposer proposer, ILogger logger, TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(25);

    /// <summary>Runs until the token is cancelled. Has no timer while there is no hold.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        Dictionary<string, long> since = [];
        while (HoldTable.Of(options) is { } table)
        {
            await table.WaitForHoldAsync(cancellationToken).ConfigureAwait(false);
            var holds = table.Current;
            since = holds.Keys.ToDictionary(id => id, id => since.GetValueOrDefault(id, time.GetTimestamp()));
            if (engine.Role == RaftRole.Leader)
            {
                var expired = holds.Where(hold => time.GetElapsedTime(since[hold.Key]) >= hold.Value);
                await Task.WhenAll(expired.Select(hold => EndAsync(hold.Key, hold.Value, cancellationToken))).ConfigureAwait(false);
            }

            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task EndAsync(string id, TimeSpan limit, CancellationToken cancellationToken)
    {
        try
        {
            if ((await proposer.ProposeAsync(HoldTable.End(id), cancellationToken).ConfigureAwait(false)).Status == CommandStatus.Ok)
                LogExpired(options.Name, limit);
        }
        catch (RaftException)
        {
            // The next round tries again, here or on the next leader.
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}' has held its writes for a backup for {Limit}, and goes on without it.")]
    private partial void LogExpired(string group, TimeSpan limit);
}
