using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Membership;

/// <summary>Transfers leadership to a voter with a higher <see cref="RaftOptions.LeaderPriority"/>. Priorities do not influence elections, so they never leave the group without a leader.</summary>
/// <remarks>
/// A leader with a wrong clock or a nearly full disk transfers leadership to any voter without such a problem
/// (<see cref="Replica.GroupReplica.LeaderPriority"/>).
/// <para>
/// A voter must have the higher priority in two checks in a row, and must have all committed entries. So leadership does not move to a voter that is unstable or behind.
/// </para>
/// </remarks>
internal sealed partial class LeaderPreference(
    RaftGroupOptions options, string localId, Func<int> priority, IConsensusEngine engine, GroupPeers peers, ILogger logger, TimeProvider time)
{
    /// <summary>A leader with this priority does not have to ask the voters for theirs.</summary>
    public const int HighestPriority = RaftOptions.HighestLeaderPriority;

    private const int CannotLead = int.MinValue;

    private string? _better;

    /// <summary>Runs until the token is cancelled. Ends at once if the checks are disabled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        if (options.LeaderPriorityCheckInterval == TimeSpan.Zero)
            return;
        while (true)
        {
            await Task.Delay(options.LeaderPriorityCheckInterval, time, cancellationToken).ConfigureAwait(false);
            var (before, leadership) = (_better, engine.Leadership);
            _better = leadership is null || priority() == HighestPriority
                ? null
                : await FindBetterAsync(cancellationToken).ConfigureAwait(false);
            if (_better is not null && _better == before)
                await HandOverAsync(leadership!, _better, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<string?> FindBetterAsync(CancellationToken cancellationToken)
    {
        // Wait until a pending change of the members is committed.
        var configuration = engine.Configuration;
        if (configuration.Index > engine.CommitIndex)
            return null;
        var answers = await Task.WhenAll(configuration.Configuration.Voters.Where(voter => voter.Id != localId && engine.HasHeardFrom(voter.Id))
            .Select(voter => AskAsync(voter.Id, cancellationToken))).ConfigureAwait(false);
        var own = priority();
        return answers.Where(answer => answer.Priority > own)
            .OrderByDescending(answer => answer.Priority).ThenBy(answer => answer.Voter, StringComparer.Ordinal)
            .Select(answer => answer.Voter).FirstOrDefault();
    }

    private async Task<(string Voter, int Priority)> AskAsync(string voter, CancellationToken cancellationToken)
    {
        if (!peers.TryGetValue(voter, out var channel))
            return (voter, CannotLead);
        try
        {
            var status = await channel.CallAsync(
                new GroupRequest { Status = new Status() }, engine.RequestTimeout, cancellationToken).ConfigureAwait(false);
            return (voter, status is { Answer: Answer.Ok, Votes: true, Admitted: true } ? status.LeaderPriority : CannotLead);
        }
        catch (PeerUnavailableException)
        {
            return (voter, CannotLead);
        }
    }

    private async Task HandOverAsync(LeaderTerm leadership, string to, CancellationToken cancellationToken)
    {
        _better = null;
        try
        {
            await engine.TransferLeadershipAsync(leadership, to, cancellationToken).ConfigureAwait(false);
            LogHandedOver(options.Name, to);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            // The voter is behind, or there is another leader already. Start again with two checks.
            LogNotHandedOver(error, options.Name, to);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Leadership of group '{Group}' is transferred to {Voter}, which has a higher priority.")]
    private partial void LogHandedOver(string group, string voter);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Leadership of group '{Group}' could not be transferred to {Voter}, which has a higher priority.")]
    private partial void LogNotHandedOver(Exception exception, string group, string voter);
}
