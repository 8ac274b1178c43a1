using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>
/// Waits until a learner has the vote of a removed silo. The leader promotes that learner at its next check. Until then, two
/// voters remain of three, and one more lost disk would cost the group its majority.
/// </summary>
internal sealed class FreedVote(
    ISiloTransport transport, SiteTable sites, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time)
{
    /// <summary>The leader checks once in each election timeout. A learner that still copies data may need hours, so the wait ends.</summary>
    private const int MaxChecks = 4;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(50);

    /// <summary>Returns at once if no learner can get a vote.</summary>
    public async Task WaitAsync(RaftGroup group, string removed, CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        var patience = MaxChecks * (group.Replica?.Options.MaxElectionTimeout ?? TimeSpan.Zero);
        while (IsPromotionDue(group, removed) && time.GetElapsedTime(began) < patience)
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
    }

    private bool IsPromotionDue(RaftGroup group, string removed)
    {
        // This replica may not know of the removal yet.
        var members = group.CommittedMembers.Where(member => member.Id != removed).ToList();
        var voters = members.Count(member => member.Role == RaftMemberRole.Voter);
        return options.Value.AutoAdmit && voters < options.Value.MaxVoters && members.Exists(IsSpare);
    }

    private bool IsSpare(RaftMember member) =>
        member.Role == RaftMemberRole.Learner && !sites.Current.Standbys.Contains(member.Id) && transport.Reaches(member.Id);
}
