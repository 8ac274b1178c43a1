using CsCheck;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests the decisions about the votes of stopping members.</summary>
public sealed class HandoverPolicyTests
{
    // A member is 0: running, 1: stopping, 2: gone after its notice, 3: absent without a notice. Zone 0 is none.
    private static readonly Gen<(int State, int Zone, bool IsDisposable)> Members =
        Gen.Select(Gen.Int[0, 3], Gen.Int[0, 3], Gen.Bool);

    private static readonly Gen<MembershipFacts> Groups = Gen
        .Select(Gen.Int[0, 2].SelectMany(half => Members.Array[(2 * half) + 1]), Members.Array[0, 5], Create)
        .Where(facts => facts.Voters.Any(voter => voter.Stops)
            && facts.Voters.Count(voter => voter.IsAlive) > facts.Voters.Count / 2);

    [Fact]
    public void By_default_only_as_many_votes_move_as_the_staying_members_need_for_a_majority() => Groups.Sample(facts =>
    {
        var first = facts with { Voters = [.. facts.Voters.Select(voter => voter with { IsDisposable = false })] };
        var missing = first.MaxVoters == 1 ? 0 : Math.Max(0, (first.Voters.Count / 2) + 1 - Staying(first));
        Assert.Equal(Math.Min(missing, Spares(first)), Staying(Finish(first)) - Staying(first));
        Assert.Equal(missing > 0 && Spares(first) > 0, MembershipPolicy.MayHandOver(first));
    }, iter: 20_000);

    [Fact]
    public void A_disposable_member_keeps_its_vote_only_if_no_spare_is_left() => Groups.Sample(first =>
    {
        var last = Finish(first);
        Assert.True(Spares(last) == 0 || !last.Voters.Any(voter => voter.IsDisposable));
        Assert.True(Spares(last) == 0 || last.MaxVoters == 1 || Staying(last) > last.Voters.Count / 2);
        Assert.Equal(first.Voters.Count, last.Voters.Count);
    }, iter: 20_000);

    [Fact]
    public void The_leader_keeps_its_vote_until_it_may_step_down() => Groups.Sample(first =>
    {
        var last = Finish(first with { MayStepDown = false });
        Assert.Contains(last.Voters, voter => voter.Id == first.Leader);
        Assert.Equal(first.Voters.Count, last.Voters.Count);
    }, iter: 20_000);

    [Fact]
    public void A_disposable_spare_gets_a_vote_only_if_no_other_is_left() => Groups.Sample(facts =>
    {
        var disposable = facts.Learners.Select(learner => learner.Id).Where((_, i) => i % 2 == 0).ToList();
        var last = Finish(facts with { Disposable = disposable });
        var hasLastingSpare = last.Learners.Any(learner => learner.MayStay && !disposable.Contains(learner.Id));
        Assert.False(hasLastingSpare && last.Voters.Any(voter => disposable.Contains(voter.Id)));
        Assert.Equal(Staying(Finish(facts)), Staying(last));
    }, iter: 20_000);

    [Fact]
    public void A_stopping_voter_waits_until_the_leader_has_made_all_changes_that_it_needs() => Groups.Sample(first =>
    {
        var last = Finish(first);
        foreach (var stopping in first.Voters.Where(voter => voter.Stops).Select(voter => voter.Id))
        {
            Assert.True(last.Voters.Any(voter => voter.Id == stopping) || MembershipPolicy.MustWait(first, stopping));
            Assert.False(MembershipPolicy.MustWait(last, stopping));
        }
    }, iter: 20_000);

    [Fact]
    public void Silence_of_the_others_ends_no_wait() => Groups.Sample(facts =>
    {
        var silent = facts with
        {
            Voters = [.. facts.Voters.Select(voter => voter with { IsAlive = voter.Id == facts.Leader })],
            Learners = [.. facts.Learners.Select(learner => learner with { IsReady = false })],
        };
        Assert.True(!MembershipPolicy.MustWait(facts, facts.Leader!) || MembershipPolicy.MustWait(silent, facts.Leader!));
    }, iter: 20_000);

    [Theory]
    [InlineData("", "", "1")]
    [InlineData("", "2", "2")]
    [InlineData("", "0", "0")]
    [InlineData("3", "2", "3")]
    public void A_surplus_vote_goes_from_an_absent_voter_and_else_from_a_disposable_one(string absent, string disposable, string demoted)
    {
        var facts = Create([.. Enumerable.Range(0, 4).Select(i => ($"{i}" == absent ? 3 : 0, 0, false))], []) with
        {
            MaxVoters = 3,
            Disposable = [disposable],
        };

        Assert.Equal(new MembershipStep(MemberChange.Demote, demoted) { IsSurplus = true }, MembershipPolicy.Decide(facts));
        Assert.Null(MembershipPolicy.Decide(facts with { MayShrink = false }));
        Assert.Null(MembershipPolicy.Decide(facts with { AutoAdmit = false }));
        Assert.Null(MembershipPolicy.Decide(facts with { MaxVoters = 5 }));
    }

    /// <summary>Makes the changes while a voter has a notice, and checks that none costs a present voter.</summary>
    private static MembershipFacts Finish(MembershipFacts first)
    {
        var facts = first;
        for (var steps = 0; facts.Voters.Any(voter => voter.Stops) && MembershipPolicy.Decide(facts) is { } step; steps++)
        {
            Assert.InRange(steps, 0, 10);
            Assert.True(step.Change != MemberChange.Promote || facts.Learners.Single(learner => learner.Id == step.Id).MayStay);
            facts = step.Change == MemberChange.Promote
                ? facts with { Voters = [.. facts.Voters, new(step.Id, true, false)], Learners = [.. facts.Learners.Where(one => one.Id != step.Id)] }
                : facts with { Voters = [.. facts.Voters.Where(one => one.Id != step.Id)], Learners = [.. facts.Learners, new(step.Id, false)] };
            Assert.True(facts.Voters.Count(voter => voter.IsAlive) >= first.Voters.Count(voter => voter.IsAlive));
            Assert.True(Staying(facts) >= Staying(first));
            Assert.InRange(facts.Voters.Count, first.Voters.Count, first.Voters.Count + 1);
        }

        return facts;
    }

    private static int Staying(MembershipFacts facts) => facts.Voters.Count(voter => voter is { IsAlive: true, Stops: false });

    private static int Spares(MembershipFacts facts) => facts.Learners.Count(learner => learner.MayStay);

    private static MembershipFacts Create((int State, int Zone, bool IsDisposable)[] voters, (int State, int Zone, bool)[] learners) => new()
    {
        Voters =
        [
            .. voters.Select((one, i) => new VoterFact($"{i}", one.State < 2, IsDead: false)
            {
                Stops = one.State is 1 or 2,
                IsDisposable = one is { State: 1 or 2, IsDisposable: true },
            }),
        ],
        Learners = [.. learners.Select((one, i) => new LearnerFact($"{voters.Length + i}", one.State == 0) { MayStay = one.State == 0 })],
        Zones = new(voters.Concat(learners).Index().Where(one => one.Item.Zone > 0)
            .ToDictionary(one => $"{one.Index}", one => $"{one.Item.Zone}")),
        Leader = $"{Array.FindIndex(voters, one => one.State < 2)}",
        MaxVoters = voters.Length,
        AutoAdmit = true,
        ReplaceDeadVoters = true,
        MayStepDown = true,
        MayShrink = true,
    };
}
