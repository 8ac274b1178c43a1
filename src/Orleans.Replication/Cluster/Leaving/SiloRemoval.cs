using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Leaving;

/// <param name="AcceptsLoss">True removes a silo that is down, even if shards have no majority without it.</param>
/// <param name="AtOnce">True treats a running silo like one that is down.</param>
/// <param name="IsOwnCode">True if the application in this process asks. Then the silo's stop may wait for the call.</param>
internal readonly record struct RemovalOptions(bool AcceptsLoss, bool AtOnce, bool IsOwnCode = false);

/// <summary>
/// Removes a silo from the cluster (SAFETY 19). It moves the silo's shards away, takes its votes, and waits for its
/// <see cref="Departure"/>. Then it removes the silo from the further groups, and last from the group <c>default</c>. Each
/// step can be repeated, so another call continues an interrupted one.
/// </summary>
internal sealed partial class SiloRemoval(
    IReplicationHost host, ShardDrain drain, Departure departure, FreedVote vote, ISiloTransport transport, KnownSets sets,
    IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.AdminService);

    /// <summary>Every <see cref="RaftGroup.RemoveAsync"/> on a group that is not a shard comes here.</summary>
    /// <param name="name">The group. Only <c>default</c> removes the whole silo.</param>
    /// <param name="silo">The peer id of the silo.</param>
    /// <param name="cancellationToken">Stops waiting. The shards continue to move, and a departure continues too.</param>
    /// <inheritdoc cref="RaftGroup.RemoveAsync" path="/exception"/>
    public async Task<RemovalOutcome> RemoveAsync(
        string name, string silo, RemovalOptions how, CancellationToken cancellationToken)
    {
        // A removal stops the application, which may then ask for the removal again. Its replicas no longer answer.
        if (silo == host.PeerId && departure.IsComplete)
            return RemovalOutcome.NotAMember;
        var isOwnCall = how.IsOwnCode && silo == host.PeerId;
        if (isOwnCall)
            departure.BeginOwnCall();
        try
        {
            return await RunAsync(name, silo, how, cancellationToken).ConfigureAwait(false);
        }
        catch (RaftException) when (silo == host.PeerId && departure.OwnRemoval is { IsFaulted: false } other)
        {
            // Another call for this silo was faster, so some groups refuse this one.
            await other.WaitAsync(cancellationToken).ConfigureAwait(false);
            return RemovalOutcome.NotAMember;
        }
        finally
        {
            if (isOwnCall)
                departure.EndOwnCall();
        }
    }

    private async Task<RemovalOutcome> RunAsync(
        string name, string silo, RemovalOptions how, CancellationToken cancellationToken)
    {
        var (group, caller) = (host.GetGroup(name), silo == host.PeerId ? departure.CallingGrain : null);
        if (!group.IsMember(silo) && !PeerId.TryParse(silo, null, out _))
            throw new ArgumentException($"'{silo}' is not a peer id. 'orleans-replication members' lists them.", nameof(silo));

        // This replica may not know a new member yet.
        if (!group.IsMember(silo) && group.Role != RaftRole.Removed)
            await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        var wasMember = group.IsMember(silo);
        var groups = name == ReplicationGroups.Default
            ? await PrepareAsync(group, silo, how, cancellationToken).ConfigureAwait(false)
            : [group];
        var mayHaveGrains = name == ReplicationGroups.Default && wasMember && transport.Reaches(silo);
        var hasSaved = !mayHaveGrains;
        if (mayHaveGrains && !how.AtOnce)
            hasSaved = await DepartAndLeaveAsync(silo, groups, how, caller, cancellationToken).ConfigureAwait(false);
        else
            await LeaveAsync(silo, groups, cancellationToken).ConfigureAwait(false);
        if (!hasSaved)
            LogWithoutSaves(silo);

        // A silo that has removed itself hears no more from its groups.
        if (wasMember && silo != host.PeerId)
            await Task.WhenAll(groups.Select(one => vote.WaitAsync(one, silo, cancellationToken))).ConfigureAwait(false);
        return !wasMember ? RemovalOutcome.NotAMember : hasSaved ? RemovalOutcome.Removed : RemovalOutcome.RemovedWithoutSaves;
    }

    /// <returns>The groups that the silo must leave, in order.</returns>
    private async Task<List<RaftGroup>> PrepareAsync(
        RaftGroup cluster, string silo, RemovalOptions how, CancellationToken cancellationToken)
    {
        var further = host.Groups.Where(group => group != cluster && !sets.IsShard(group.Name)).ToList();
        if (further.Count > 0 || sets.All.Count > 0)
        {
            await cluster.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
            further.RemoveAll(group => group.Role == RaftRole.Removed);
            foreach (var group in further.Prepend(cluster))
                RequireMajorityWithout(silo, group.GetStatus());
            if (sets.All.Count > 0 && cluster.IsMember(silo))
                await drain.RunAsync(silo, how, cancellationToken).ConfigureAwait(false);
        }

        return [.. further, cluster];
    }

    /// <returns>False if the silo has not deactivated all its grains in time.</returns>
    private async Task<bool> DepartAndLeaveAsync(
        string silo, List<RaftGroup> groups, RemovalOptions how, GrainId? caller, CancellationToken cancellationToken)
    {
        // A demotion meets each refusal of a removal while the silo still serves.
        foreach (var group in groups.Where(group => group.IsMember(silo)))
            await RepeatAsync(() => group.DemoteAsync(silo, cancellationToken), cancellationToken).ConfigureAwait(false);

        // A silo that has left Orleans is of no use as a member, so it leaves even if its caller stops waiting.
        var isOwn = silo == host.PeerId;
        var leaving = new Lazy<Task>(() => LeaveAsync(silo, groups, isOwn ? CancellationToken.None : cancellationToken));
        if (isOwn)
            leaving = departure.FinishWith(leaving);

        // The caller may be a stage of the stop, and then no grain ends before it returns. Leaving now would lose
        // what the grains save at their deactivation. So the stop takes the last step, after them.
        var mayBlockStop = isOwn && how.IsOwnCode && departure.IsOrleansStopping;
        if (mayBlockStop && !departure.HaveGrainsEnded)
            return true;
        var hasSaved = mayBlockStop || await TryEndGrainsAsync(silo, caller, cancellationToken).ConfigureAwait(false);
        await leaving.Value.WaitAsync(cancellationToken).ConfigureAwait(false);
        return hasSaved;
    }

    private async Task LeaveAsync(string silo, List<RaftGroup> groups, CancellationToken cancellationToken)
    {
        foreach (var one in groups)
            await RepeatAsync(() => one.RemoveAtOnceAsync(silo, cancellationToken), cancellationToken).ConfigureAwait(false);
    }

    private async Task<bool> TryEndGrainsAsync(string silo, GrainId? caller, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(departure.Limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            if (silo == host.PeerId)
                return await departure.EndGrainsAsync(caller, either.Token).ConfigureAwait(false);
            var request = new AdminRequest { Member = new() { Change = MemberChange.Depart } };
            var answer = await transport.SendToSiloAsync(silo, request, null, either.Token).ConfigureAwait(false);
            return answer.Done?.Removal == RemovalOutcome.Removed;
        }
        catch (Exception error) when (
            error is IOException or InvalidDataException or ObjectDisposedException or OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return false;
        }
    }

    /// <summary>The silo's demotion frees a vote, so the leader may be promoting a learner just now.</summary>
    private async Task RepeatAsync(Func<Task> change, CancellationToken cancellationToken)
    {
        for (var began = time.GetTimestamp(); ; await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false))
        {
            try
            {
                await change().ConfigureAwait(false);
                return;
            }
            catch (MembershipChangeException error) when (error.Reason == MembershipChangeRefusal.NoMember)
            {
                // Another call has removed the silo meanwhile.
                return;
            }
            catch (MembershipChangeException error) when (error.Reason == MembershipChangeRefusal.ChangePending
                && time.GetElapsedTime(began) < options.Value.ProposalTimeout / 3)
            {
                // That change takes one commit.
            }
        }
    }

    /// <summary>Each group checks this again. Checking first avoids a silo that is removed from only some groups.</summary>
    private void RequireMajorityWithout(string silo, RaftGroupStatus group)
    {
        var voters = group.Members.Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id).ToList();
        if (!voters.Remove(silo) || voters.Count(transport.Reaches) > voters.Count / 2)
            return;
        throw voters.Count == 0
            ? new MembershipChangeException(
                MembershipChangeRefusal.LastVoter, $"Group '{group.Name}' would have no voters any more. Add another voter first.")
            : new MembershipChangeException(
                MembershipChangeRefusal.NoMajority,
                $"Of the {voters.Count} voters that group '{group.Name}' would have, "
                + $"{string.Join(", ", voters.Where(voter => !transport.Reaches(voter)))} cannot be reached. The others are not a majority.");
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "Silo {Silo} was removed before all its grains had ended. What they save at their deactivation may be lost.")]
    private partial void LogWithoutSaves(string silo);
}
