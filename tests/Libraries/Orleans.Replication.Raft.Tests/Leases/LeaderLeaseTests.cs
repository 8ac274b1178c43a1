using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Leases;

/// <summary>Tests the phases of a leader's lease (SAFETY S9).</summary>
public sealed class LeaderLeaseTests
{
    private const long Term = 3;

    private static readonly RaftGroupOptions Options = new() { Voters = [], Tables = [] };
    private static readonly GroupConfiguration Three = Voters("me", "b", "c");

    private readonly FakeTimeProvider _clock = new();
    private readonly LeaderTerm _leadership = new(Term, firstIndex: 1);
    private readonly LeaderLease _lease;
    private readonly LeaderLease.Voter _voter;

    public LeaderLeaseTests()
    {
        _lease = new LeaderLease(Options, "me", _clock);
        _voter = _lease.Add("b");
    }

    private bool IsHeld => _lease.IsHeld(_leadership, Three);

    [Fact]
    public void A_lease_needs_a_majority_and_ends_with_its_promises()
    {
        Assert.False(IsHeld);
        Confirm();
        Assert.True(IsHeld);
        _clock.Advance(Options.MinElectionTimeout);
        Assert.False(IsHeld);
    }

    [Fact]
    public void Repetitions_of_a_shared_heartbeat_extend_the_lease_but_confirm_no_read()
    {
        var series = new HeartbeatSeries(_clock);
        _voter.Confirm(Term, series, Options.MinElectionTimeout);
        _clock.Advance(Options.MinElectionTimeout);
        Assert.True(series.TryExtend(series.Now));
        Assert.True(IsHeld);
        Assert.False(_lease.IsConfirmedAfter(_leadership, 0, Three));
    }

    [Fact]
    public void Only_a_later_message_confirms_a_read_also_if_the_clock_stands_still()
    {
        var underWay = _voter.BeginSending(_clock.GetTimestamp());
        var sent = _lease.Sent;
        _voter.Confirm(Term, underWay, Options.MinElectionTimeout);
        Assert.False(_lease.IsConfirmedAfter(_leadership, sent, Three));

        Confirm();
        Assert.True(_lease.IsConfirmedAfter(_leadership, sent, Three));
    }

    [Fact]
    public void The_lease_ends_with_its_leadership()
    {
        Confirm();
        Assert.True(IsHeld);

        _leadership.Revoke();
        Confirm();
        Assert.False(IsHeld);
    }

    [Fact]
    public void The_only_voter_has_no_lease_after_its_leadership()
    {
        Assert.True(_lease.IsHeld(_leadership, Voters("me")));
        _leadership.Revoke();
        Assert.False(_lease.IsHeld(_leadership, Voters("me")));
    }

    [Fact]
    public void A_lease_that_was_given_up_does_not_start_again_in_its_term()
    {
        _lease.GiveUp(_leadership);
        Confirm();
        Assert.False(IsHeld);
        Assert.True(_lease.IsPossible(new(Term + 1, firstIndex: 2)));
    }

    [Fact]
    public void A_late_answer_of_a_removed_voter_does_not_count_after_it_was_added_again()
    {
        _lease.Remove("b");
        _lease.Add("b");
        Confirm();
        Assert.False(IsHeld);
    }

    internal static GroupConfiguration Voters(params string[] ids) => GroupConfiguration.Of([.. ids.Select(TestMember.Peer)]);

    private void Confirm() => _voter.Confirm(Term, _voter.BeginSending(_clock.GetTimestamp()), Options.MinElectionTimeout);
}
